//! A restart is never called a double, whatever is late, and of two processes that live at the same
//! time one stays, the same at every member.

use proptest::prelude::*;

use super::*;

fn node() -> NodeId {
    NodeId::new("c").unwrap()
}

const fn at(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn knock_of(generation: u64, held_ms: u64, now: Duration) -> Knock {
    let claim = Claim { generation, held_ms, port: 7402, link: 0 };
    Knock { claim, address: format!("life {generation}"), born_by: now, alive_at: now }
}

fn knocks(lives: &mut Lives, generation: u64, held_ms: u64, now: Duration) -> Verdict {
    let verdict = lives.knock(&node(), &knock_of(generation, held_ms, now), now);
    if verdict == Verdict::Enters {
        for gone in lives.enter(&node(), generation, now) {
            lives.leave(&node(), gone);
        }
    }
    verdict
}

fn twice(other: u64) -> Verdict {
    Verdict::Twice { other: format!("life {other}") }
}

/// One member tells another.
fn tell(from: &Lives, to: &mut Lives, now: Duration) -> Vec<u64> {
    let gone: Vec<u64> = to.hear(from.sightings(now), now, now).into_iter().map(|(_, generation)| generation).collect();
    gone.iter().for_each(|generation| to.leave(&node(), *generation));
    gone
}

#[test]
fn a_copy_waits_until_the_original_has_answered_and_is_refused_then() {
    let mut lives = Lives::default();
    assert_eq!(knocks(&mut lives, 7, 0, at(0)), Verdict::Enters);
    lives.answered(&node(), 7, at(99_000));
    assert_eq!(knocks(&mut lives, 8, 0, at(100_000)), Verdict::Waits { other: "life 7".to_owned() });
    assert!(lives.doubles(at(100_000)).is_empty(), "it may be a restart");
    lives.answered(&node(), 7, at(100_001));
    assert_eq!(knocks(&mut lives, 8, 0, at(100_050)), twice(7));
    let double = Double { node: node(), stays: "life 7".to_owned(), refused: "life 8".to_owned(), ago_ms: 950 };
    assert_eq!(lives.doubles(at(101_000)), [double]);
    assert_eq!(lives.doubles(at(100_050) + REPORTED_FOR), []);
}

#[test]
fn after_a_power_cut_the_next_life_waits_for_the_silence_of_the_last_one() {
    let mut lives = Lives::default();
    knocks(&mut lives, 7, 0, at(0));
    lives.answered(&node(), 7, at(60_000));
    assert!(matches!(knocks(&mut lives, 8, 0, at(60_900)), Verdict::Waits { .. }));
    assert!(matches!(knocks(&mut lives, 8, 0, at(62_300)), Verdict::Waits { .. }));
    assert_eq!(knocks(&mut lives, 8, 0, at(62_400)), Verdict::Enters);
    assert!(lives.doubles(at(62_400)).is_empty());
}

/// The one may have ended and the other begun within what a clock can tell apart.
#[test]
fn two_lives_that_only_touch_are_no_double() {
    let mut lives = Lives::default();
    knocks(&mut lives, 7, 0, at(0));
    lives.answered(&node(), 7, at(60_000));
    assert_eq!(knocks(&mut lives, 8, 0, at(60_000)), Verdict::Waits { other: "life 7".to_owned() });
    assert_eq!(knocks(&mut lives, 8, 0, at(61_500)), Verdict::Enters);
    assert!(lives.doubles(at(61_500)).is_empty());
}

#[test]
fn a_life_that_hung_returns_unless_another_one_has_its_place() {
    let mut lives = Lives::default();
    knocks(&mut lives, 7, 0, at(0));
    lives.leave(&node(), 7);
    assert_eq!(knocks(&mut lives, 7, 0, at(10_000)), Verdict::Enters, "nobody has taken it");
    lives.leave(&node(), 7);
    assert_eq!(knocks(&mut lives, 8, 0, at(20_000)), Verdict::Enters);
    lives.answered(&node(), 8, at(30_000));
    // What was acknowledged meanwhile is with the copy. The original has lost all its links, and so
    // its place.
    assert_eq!(knocks(&mut lives, 7, 0, at(30_000)), twice(8));
}

#[test]
fn a_life_that_one_member_lost_sight_of_gets_its_place_back_from_a_copy() {
    let mut lives = Lives::default();
    assert_eq!(knocks(&mut lives, 8, 0, at(100_000)), Verdict::Enters, "the only one that this member knows");
    lives.answered(&node(), 8, at(101_000));
    assert_eq!(
        knocks(&mut lives, 7, 90_000, at(101_000)),
        Verdict::Enters,
        "others have taken it for the node all the time"
    );
    lives.answered(&node(), 7, at(101_100));
    assert_eq!(knocks(&mut lives, 8, 0, at(101_200)), twice(7));
}

#[test]
fn a_copy_that_meets_only_one_member_is_refused_once_another_has_told_of_the_original() {
    let (mut one, mut other) = (Lives::default(), Lives::default());
    knocks(&mut one, 7, 0, at(0));
    assert_eq!(knocks(&mut other, 8, 0, at(50_000)), Verdict::Enters);
    one.answered(&node(), 7, at(50_500));
    assert_eq!(tell(&one, &mut other, at(50_600)), [8]);
    assert_eq!(knocks(&mut other, 8, 0, at(50_700)), twice(7));
    assert!(tell(&other, &mut one, at(50_800)).is_empty(), "the original stays");
    one.learn(other.doubles(at(51_000)), at(51_000));
    assert_eq!(one.doubles(at(51_000)), other.doubles(at(51_000)), "and this member hears of the copy");
}

#[test]
fn a_copy_that_is_started_again_and_again_fills_no_memory() {
    let mut lives = Lives::default();
    knocks(&mut lives, 7, 0, at(0));
    for life in 0..1_000 {
        lives.answered(&node(), 7, at(10_001 + life));
        let _ = knocks(&mut lives, 100 + life, 0, at(10_000 + life));
    }
    assert!(lives.lives[&node()].len() <= LIVES_MAX);
    assert!(lives.is_connected(&node()));
    assert!(lives.doubles.len() <= DOUBLES_MAX);
    lives.leave(&node(), 7);
    lives.forget(at(10_000_000));
    assert!(lives.lives.is_empty() && lives.doubles.is_empty());
}

proptest! {
    /// Lives of one node after each other, as two members see them. What a life says may arrive
    /// late, and when it is over; what members tell each other arrives late, too.
    #[test]
    fn a_restart_is_never_called_a_double(
        lengths in prop::collection::vec((1..20_000_u64, 1..5_000_u64), 2..8),
        generations in prop::collection::vec(1..1_000_u64, 8),
        late in prop::collection::vec((0..2_usize, 0..100_u64, 0..30_000_u64, 0..4_u8), 1..80),
    ) {
        let mut spans = Vec::new();
        let mut begin = 1_000;
        for (length, gap) in &lengths {
            spans.push((begin, begin + length));
            begin += length + gap;
        }
        // Each event happens at an instant of a life and is noticed later.
        let mut events: Vec<(u64, u64, usize, usize, u8)> = late.iter().map(|(member, share, delay, kind)| {
            let life = usize::try_from(share % spans.len() as u64).unwrap();
            let (from, until) = spans[life];
            let happens = from + (until - from) * share / 100;
            (happens + delay, happens, life, *member, *kind)
        }).collect();
        events.sort_unstable();
        let mut members = [Lives::default(), Lives::default()];
        for (noticed, happened, life, member, kind) in events {
            let generation = generations[life] * 10 + life as u64;
            let now = at(noticed);
            match kind {
                0 | 1 => {
                    // It has answered the greeting, which was sent before it did.
                    let knock = Knock { born_by: now, alive_at: at(happened), ..knock_of(generation, 0, now) };
                    let verdict = members[member].knock(&node(), &knock, now);
                    prop_assert!(!matches!(verdict, Verdict::Twice { .. }), "{verdict:?} at {noticed}");
                    if verdict == Verdict::Enters { members[member].enter(&node(), generation, now); }
                }
                2 => members[member].answered(&node(), generation, at(happened)),
                _ => {
                    let told = members[1 - member].sightings(now);
                    // Asked at once, and answered at any time until now.
                    let gone = members[member].hear(told, now, now + at(happened % 700));
                    prop_assert!(gone.is_empty(), "{gone:?} at {noticed}");
                }
            }
            prop_assert!(members.iter().all(|lives| lives.doubles.is_empty()));
        }
    }

    /// Two lives that go on at the same time, of which each member meets one or both, in any order.
    #[test]
    fn of_two_lives_one_stays_and_it_is_the_same_everywhere(
        starts in [0..20_000_u64, 0..20_000_u64],
        generations in (1..1_000_u64, 1..1_000_u64).prop_filter("two generations", |(one, other)| one != other),
        reach in prop::sample::select(vec![[true, true, true, true], [true, false, true, true], [true, false, false, true], [false, true, true, true]]),
    ) {
        let generations = [generations.0, generations.1];
        let mut members = [Lives::default(), Lives::default()];
        // Since when each life has been taken by a member without a gap, and whether it has ended.
        let (mut held, mut ended) = ([None::<u64>; 2], [false; 2]);
        for now_ms in (0..60_000).step_by(100) {
            let now = at(now_ms);
            for life in (0..2).filter(|life| starts[*life] <= now_ms) {
                let takes = |lives: &Lives| {
                    let known = lives.lives.get(&node()).into_iter().flatten();
                    known.into_iter().any(|known| known.generation == generations[life] && known.connections > 0)
                };
                held[life] = held[life].filter(|_| members.iter().any(takes));
                for member in (0..2).filter(|member| reach[2 * member + life]) {
                    if ended[life] { continue; }
                    let lives = &mut members[member];
                    let is_in = lives.lives.get(&node()).is_some_and(|lives| {
                        lives.iter().any(|known| known.generation == generations[life] && known.connections > 0)
                    });
                    if is_in {
                        lives.answered(&node(), generations[life], now);
                        continue;
                    }
                    let held_ms = held[life].map_or(0, |since| (now_ms - since).max(1));
                    match knocks(lives, generations[life], held_ms, now) {
                        Verdict::Enters => { held[life].get_or_insert(now_ms); }
                        Verdict::Waits { .. } => {}
                        Verdict::Twice { .. } => {
                            ended[life] = true;
                            members.iter_mut().for_each(|lives| lives.leave(&node(), generations[life]));
                        }
                    }
                }
            }
            if now_ms % 1_000 == 0 {
                let [one, other] = &mut members;
                tell(one, other, now);
                tell(other, one, now);
            }
        }
        prop_assert_eq!(ended.iter().filter(|ended| **ended).count(), 1, "{:?} {:?}", held, members);
        if starts[0].abs_diff(starts[1]) > 6_000 {
            let first = usize::from(starts[1] < starts[0]);
            prop_assert!(!ended[first], "the one that came first stays");
        }
    }
}
