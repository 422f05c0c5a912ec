//! Whole clusters in virtual time: some seeds hold every invariant, and a seed repeats itself
//! exactly.
//!
//! `SLIPRING_SIM_FIRST_SEED` chooses the seeds that are otherwise drawn from the date.
//! `SLIPRING_TEST_SEEDS` sets the length of both sweeps.

use std::ops::{ControlFlow, Range};
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use slipring::sim::{Plan, Report, TableMode, play, run, run_plan, sweep, sweep_with};

/// How many seeds each sweep runs by default. One seed takes about five seconds of processor time.
const SEEDS: u64 = 8;

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

fn seeds_per_sweep() -> u64 {
    std::env::var("SLIPRING_TEST_SEEDS").map_or(SEEDS, |count| count.parse().expect("SLIPRING_TEST_SEEDS is a number"))
}

fn first_fresh_seed() -> u64 {
    let chosen = std::env::var("SLIPRING_SIM_FIRST_SEED").ok();
    let today = || SystemTime::now().duration_since(UNIX_EPOCH).expect("a date").as_secs() / SECONDS_PER_DAY;
    chosen.map_or_else(|| today() * 1_000, |seed| seed.parse().expect("SLIPRING_SIM_FIRST_SEED is a number"))
}

fn all_hold(seeds: Range<u64>) {
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let (mut acknowledged, mut simulated_ms) = (0, 0);
    let swept = sweep(seeds.clone(), threads, None, |_, report| {
        assert_eq!(report.violations, [], "{}", report.explain());
        acknowledged += report.acknowledged;
        simulated_ms += report.simulated_ms;
        ControlFlow::Continue(())
    });
    swept.expect("every run can be made");
    let seeds = seeds.end - seeds.start;
    assert!(acknowledged as u64 > seeds * 100, "only {acknowledged} writes were acknowledged: the runs prove little");
    assert!(simulated_ms > seeds * 270_000, "only {simulated_ms} ms were simulated");
}

#[test]
fn every_invariant_holds_for_the_fixed_seeds() {
    all_hold(0..seeds_per_sweep());
}

#[test]
fn every_invariant_holds_for_the_seeds_of_the_day() {
    let first = first_fresh_seed();
    println!("the first seed is {first}: SLIPRING_SIM_FIRST_SEED={first} runs them again");
    all_hold(first..first + seeds_per_sweep());
}

#[test]
fn replaying_a_stream_gives_its_table() {
    let (threads, mut records, mut children) = (thread::available_parallelism().map_or(1, usize::from), 0, 0);
    let swept = sweep_with(
        0..seeds_per_sweep(),
        threads,
        |seed| run_plan(seed, &Plan::of_streams(seed)),
        |_, report| {
            assert_eq!(report.violations, [], "{}", report.explain());
            let counts = report
                .lines
                .iter()
                .filter_map(|line| line.to_string().split_once("replayed records: ")?.1.parse::<u64>().ok());
            records += counts.sum::<u64>();
            children += report.lines.iter().filter(|line| line.to_string().contains("the child of")).count();
            ControlFlow::Continue(())
        },
    );
    swept.expect("every run can be made");
    assert!(records > seeds_per_sweep() * 100, "only {records} records were replayed: the runs prove little");
    assert!(children > 0, "no reader has gone from a closed shard to its child");
}

#[test]
fn an_operator_recovers_from_every_incident() {
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let swept = sweep_with(
        0..seeds_per_sweep(),
        threads,
        |seed| run_plan(seed, &Plan::of_operator(seed)),
        |_, report| {
            assert_eq!(report.violations, [], "{}", report.explain());
            assert!(report.acknowledged > 100, "seed {} proves little", report.seed);
            ControlFlow::Continue(())
        },
    );
    swept.expect("every run can be made");
}

/// Each pool admits about one request at a time, so requests wait and are throttled under faults.
#[test]
fn nodes_that_are_short_of_memory_lose_nothing() {
    let mut acknowledged = 0;
    for seed in 0..3 {
        let report = run_plan(seed, &Plan { memory_bytes: 16 << 20, ..Plan::drawn_from(seed) }).expect("a run");
        assert_eq!(report.violations, [], "{}", report.explain());
        acknowledged += report.acknowledged;
    }
    assert!(acknowledged > 100, "these seeds prove little");
}

/// A full disk refuses to delete the mark of a dropped index, and the index is created anew.
#[test]
fn an_index_that_comes_back_on_a_full_disk_does_not_count_as_built() {
    let report = run_plan(841, &Plan::drawn_from(841).without_leaders()).expect("a run");
    assert_eq!(report.violations, [], "{}", report.explain());
}

#[test]
fn a_seed_repeats_itself_also_on_another_thread() {
    let hashes = |seed| {
        let report = run(seed, None).expect("a run");
        (report.trace_hash, report.events, report.lines)
    };
    let traces = [7, 20].map(|seed| {
        let other = thread::spawn(move || hashes(seed));
        let here = hashes(seed);
        assert!(here == other.join().expect("a run"), "seed {seed} did not repeat itself");
        here.0
    });
    assert_ne!(traces[0], traces[1]);
}

#[test]
fn a_run_without_faults_acknowledges_everything() {
    let calm = Plan { faults: Vec::new(), n: 3, r: 2, w: 2, other_n: None, ..Plan::drawn_from(1).without_moves() };
    for table_mode in [TableMode::Leaderless, TableMode::Leader, TableMode::Converted { after_ms: 60_000 }] {
        let report = run_plan(1, &Plan { table_mode, ..calm.clone() }).expect("a run");
        assert_eq!(report.violations, [], "{}", report.explain());
        assert_eq!(report.writes, report.acknowledged, "{table_mode:?}");
        assert!(linearizable_operations(&report) > 500, "the API's clients have hardly been served: {table_mode:?}");
        let has_strict_items = report.lines.iter().any(|line| line.what.contains("native Put"));
        assert_eq!(has_strict_items, table_mode != TableMode::Leaderless, "{table_mode:?}");
    }
}

/// How many operations of the DynamoDB API were checked.
fn linearizable_operations(report: &Report) -> usize {
    let counts = report.lines.iter().filter_map(|line| line.what.strip_prefix("linearizable operations: "));
    counts.map(|count| count.parse::<usize>().expect("a number")).sum()
}

#[test]
fn thirty_nodes_take_one_in_and_let_one_go() {
    let plan = Plan {
        nodes: 29,
        spares: 1,
        partitions: 128,
        workers: 1,
        n: 3,
        r: 2,
        w: 2,
        sloppy: false,
        faults: Vec::new(),
        clients: 3,
        keys: 30,
        think_max_ms: 2_000,
        ..Plan::drawn_from(1)
    };
    let ending = play(&plan, async |scene| {
        scene.employ();
        assert!(scene.join(29).await, "n29 is joined");
        assert_eq!(scene.members().len(), 30);
        assert!(scene.leave(3).await, "n3 leaves");
        assert_eq!(scene.members().len(), 29);
        scene.settle().await;
    });
    let ending = ending.expect("a run");
    let lines: Vec<String> = ending.lines.iter().map(ToString::to_string).collect();
    assert_eq!(ending.violations, [], "{}", lines.join("\n"));
    assert!(lines.len() > 200, "clients have worked");
}
