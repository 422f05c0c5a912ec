//! Feeds a watch with measurements of two seconds each.

use std::time::Duration;

use proptest::prelude::*;

use super::{Fates, Measurement, Share, Trouble, TroubleWatch};

fn requests(served: u64, failed: u64) -> Measurement {
    Measurement { measured_ms: 2_000, fates: Fates { served, failed, throttled: 0 }, ..Measurement::default() }
}

/// Returns the trouble after the last measurement.
fn keep(watch: &mut TroubleWatch, measurement: Measurement, seconds: u64) -> Trouble {
    (0..seconds / 2).map(|_| watch.add(measurement)).last().unwrap()
}

proptest! {
    #[test]
    fn a_tenth_that_has_failed_for_half_a_minute_is_a_trouble_whatever_came_before(
        before in prop::collection::vec((0..100_000_u64, 0..3_u64), 0..40),
        during in prop::collection::vec((1..50_u64, 0..=9_u64), 14..40),
    ) {
        let mut watch = TroubleWatch::default();
        for (served, failed) in before {
            watch.add(requests(served, failed));
        }
        let troubles = during.into_iter().map(|(failed, times)| watch.add(requests(failed * times, failed)));
        let troubles: Vec<Trouble> = troubles.collect();
        prop_assert!(troubles[13..].iter().all(|trouble| trouble.failing.is_some()));
    }

    #[test]
    fn failures_that_recur_are_one_trouble_however_rare_they_are(period in 1..=15_u64) {
        let mut watch = TroubleWatch::default();
        for step in 0..100 {
            let trouble = watch.add(if step % period == 0 { requests(0, 10) } else { requests(6, 0) });
            prop_assert!(step < 15 || trouble.failing.is_some(), "{step}");
        }
    }

    #[test]
    fn a_hiccup_is_no_trouble(served in 0..1_000_u64, hiccup in prop::collection::vec(0..100_000_u64, 1..=5)) {
        let mut watch = TroubleWatch::default();
        let calm = || std::iter::repeat_n(requests(served, 0), 40);
        let failures = hiccup.into_iter().map(|failed| Measurement { slow: failed, ..requests(0, failed) });
        for measurement in calm().chain(failures).chain(calm()) {
            prop_assert_eq!(watch.add(measurement), Trouble::default());
        }
    }
}

#[test]
fn a_steady_trouble_ends_ten_seconds_after_its_last_failure() {
    let mut watch = TroubleWatch::default();
    assert_eq!(keep(&mut watch, requests(30, 10), 120).failing, Some(Share { part: 150, all: 600 }));
    assert!(keep(&mut watch, requests(40, 0), 8).failing.is_some());
    assert_eq!(watch.add(requests(40, 0)), Trouble::default());
}

#[test]
fn a_small_share_of_failures_is_no_trouble() {
    assert_eq!(keep(&mut TroubleWatch::default(), requests(99, 1), 120), Trouble::default());
}

#[test]
fn throttles_are_failures_that_name_overload() {
    let trouble = |failed, throttled| {
        let measurement = Measurement { fates: Fates { served: 50, failed, throttled }, ..requests(0, 0) };
        let trouble = keep(&mut TroubleWatch::default(), measurement, 30);
        (trouble.failing.map(Share::percent), trouble.is_overloaded)
    };
    assert_eq!([trouble(0, 50), trouble(49, 1)], [(Some(50), true), (Some(50), false)]);
}

#[test]
fn slow_requests_are_a_trouble_unless_they_are_few_or_fail() {
    let slow_percent = |slow, measurement| {
        keep(&mut TroubleWatch::default(), Measurement { slow, ..measurement }, 30).slow.map(Share::percent)
    };
    assert_eq!(slow_percent(20, requests(100, 0)), Some(20));
    assert_eq!([slow_percent(5, requests(100, 0)), slow_percent(20, requests(80, 20))], [None, None]);
}

#[test]
fn busy_processors_matter_only_while_requests_suffer() {
    let is_busy = |busy_ms, failed| {
        keep(&mut TroubleWatch::default(), Measurement { busy_ms, ..requests(10, failed) }, 30).is_busy
    };
    assert_eq!([is_busy(1_950, 10), is_busy(1_950, 0), is_busy(1_000, 10)], [true, false, false]);
}

#[test]
fn a_slow_disk_is_a_trouble_for_a_few_seconds_longer() {
    let mut watch = TroubleWatch::default();
    let delayed = |delay_ms| Measurement { disk_delay: Duration::from_millis(delay_ms), ..requests(0, 0) };
    let delays = [400, 900, 0, 0, 0].map(|delay_ms| watch.add(delayed(delay_ms)).disk_delay_ms);
    assert_eq!(delays, [None, Some(900), Some(900), Some(900), None]);
}
