//! An overload ends when its cause ends, and the cluster works meanwhile.

use super::seed;
use crate::{Overload, run_overload};

#[test]
fn an_overload_phase_repeats_itself() {
    let overload: Overload = "processors-leader-modest-x2".parse().unwrap();
    let hash = || run_overload(seed(), overload).unwrap().trace_hash;
    assert_eq!(hash(), hash());
}
