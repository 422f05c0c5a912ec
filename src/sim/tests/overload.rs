//! An overload ends when its cause ends, and the cluster works meanwhile.

use super::seed;
use crate::{Overload, OverloadFigures, run_overload};

fn assert_endures(name: &str) {
    let report = run_overload(seed(), name.parse().unwrap()).unwrap();
    assert!(report.violations.is_empty(), "{}", report.explain());
}

#[test]
fn leaders_recover_from_saturated_links() {
    assert_endures("links-leader");
}

#[test]
fn a_leaderless_table_recovers_from_saturated_disks_beside_retries() {
    assert_endures("disks-leaderless-retries");
}

#[test]
fn saturated_processors_recover_beside_a_modest_key() {
    assert_endures("processors-leader-modest");
}

#[test]
fn a_flood_of_reads_does_not_starve_leaderless_writes() {
    assert_endures("processors-leaderless-reads-retries");
}

/// The limit of reads first falls to a few requests, whose times must not pass for idle times.
#[test]
fn a_tenfold_flood_of_reads_does_not_starve_leaderless_writes() {
    assert_endures("processors-leaderless-reads-x10-nodes4-workers2");
}

#[test]
#[ignore = "slow"]
fn every_variant_of_the_matrix_recovers() {
    println!("{}", OverloadFigures::heading());
    let mut violations = Vec::new();
    for overload in Overload::matrix() {
        let report = run_overload(seed(), overload).unwrap();
        println!("{}", report.overload.unwrap());
        violations.extend(report.violations.iter().map(|violation| format!("{overload}: {}", violation.what)));
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn an_overload_phase_repeats_itself() {
    let overload: Overload = "processors-leader-modest-x2".parse().unwrap();
    let hash = || run_overload(seed(), overload).unwrap().trace_hash;
    assert_eq!(hash(), hash());
}
