//! Detects a node that runs twice. It tracks which processes claim to be the node and when each was
//! provably alive, and decides which of two stays.
//!
//! ```text
//!   original  born_by ├───────────────────────────┤ alive_at
//!   copy                      born_by ├───────┤ alive_at       the spans overlap: two processes
//!
//!   before a restart  ├──────────┤
//!   after it                         ├────────────┤            they do not: one after the other
//! ```
//!
//! A life is one start of a data directory, identified by its generation. Its span is proven, not
//! estimated: the life began before `born_by`, and it replied to a request at `alive_at` or later.
//! So a reply delayed by a slow network or a hung machine never makes a restart look like a
//! duplicate. The life that members accept as the node holds the node's *place*. A connected life
//! that does not reply in time only loses its place, and gets it back unless another life has taken
//! it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use slipring_util::calendar::millis;

use super::watermark::Watermark;
use crate::feature_level::FeatureLevel;
use crate::node_id::NodeId;

/// A connected life that has been silent for this long gives way to the next one.
pub const PATIENCE: Duration = Duration::from_millis(1_500);

/// If two lives took the place within this time of each other, their generations decide. Members
/// measure the time at different instants, but must reach the same verdict.
const NEAR_MS: i64 = 5_000;

/// How long another member's report of a life stays valid.
const SIGHTING_VALID_FOR: Duration = Duration::from_secs(10);

/// A life that is neither connected nor reported is forgotten after this time.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

/// The maximum number of lives kept per node. A copy in a restart loop adds one each time.
const LIVES_MAX: usize = 16;

/// How long a duplicate node is reported after one of its processes was last refused.
const REPORTED_FOR: Duration = Duration::from_secs(600);

/// The maximum number of duplicates kept.
const DOUBLES_MAX: usize = 64;

/// What a process states about itself, in addition to its name and data directory. The handshake
/// sends it with field names, so an unset field needs no placeholder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The generation of its data directory, which differs for each start.
    #[serde(rename = "epoch")]
    pub generation: u64,
    /// How long other members have accepted it as the node without interruption.
    pub held_ms: u64,
    /// The TCP port on which it listens for other nodes.
    pub port: u16,
    /// The number of this link. A process has at most one link per number to each member.
    pub link: u32,
    /// Whether its version has leader tables. Version 0.3.0 has only this, and no `level`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub knows_leader_tables: bool,
    #[serde(default, skip_serializing_if = "FeatureLevel::is_base")]
    pub level: FeatureLevel,
    /// The watermark that it found on its disk when it started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watermark: Option<Watermark>,
}

impl Claim {
    /// Returns a claim that states only what this version understands.
    pub fn of_this_version() -> Self {
        Self { knows_leader_tables: true, level: FeatureLevel::CURRENT, ..Self::default() }
    }

    pub fn feature_level(&self) -> FeatureLevel {
        if self.knows_leader_tables { self.level.max(FeatureLevel::LEADER_TABLES) } else { self.level }
    }
}

/// A life's request to be accepted as a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Knock {
    pub claim: Claim,
    /// The address of the process.
    pub address: String,
    /// The life had started by this time.
    pub born_by: Duration,
    /// The life was still alive at this time.
    pub alive_at: Duration,
}

/// The decision on a [`Knock`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The life is accepted as the node.
    Enters,
    /// Another life may be alive. It must first reply, or stay silent for [`PATIENCE`].
    Waits {
        /// The address of the other life.
        other: String,
    },
    /// Another life is alive as well, and stays.
    Twice {
        /// The address of the other life.
        other: String,
    },
}

/// One member's report of a life to another member. All times count back from the report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    pub node: NodeId,
    /// The generation of its data directory.
    #[serde(rename = "epoch")]
    pub generation: u64,
    /// For how long it has held its place, in ms.
    pub held_ms: u64,
    /// It began at least this long ago.
    pub born_ms: u64,
    /// It was alive at most this long ago.
    pub alive_ms: u64,
    /// The address of the process.
    pub address: String,
}

/// Two processes of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Double {
    pub node: NodeId,
    /// The address of the process that is accepted as the node.
    pub stays: String,
    /// The address of the refused process.
    pub refused: String,
    /// The time since the last refusal.
    pub ago_ms: u64,
}

/// A life as it is known here.
#[derive(Clone, Debug)]
struct Life {
    generation: u64,
    /// When it took the place, in ms since this process started (negative if earlier). `None` while
    /// no member accepts it as the node.
    held_since_ms: Option<i64>,
    born_by: Duration,
    alive_at: Duration,
    address: String,
    connections: usize,
    /// When another member last reported it.
    told_at: Option<Duration>,
    noted_at: Duration,
}

impl Life {
    fn overlaps(&self, other: &Self) -> bool {
        self.alive_at > other.born_by && other.alive_at > self.born_by
    }

    /// The process that has held the place longer wins, because it has the writes that were
    /// acknowledged in that time.
    fn outranks(&self, other: &Self) -> bool {
        match (self.held_since_ms, other.held_since_ms) {
            (None, _) => false,
            (Some(_), None) => true,
            (Some(own), Some(others)) if (others - own).abs() < NEAR_MS => self.generation < other.generation,
            (Some(own), Some(others)) => own < others,
        }
    }

    fn is_told(&self, now: Duration) -> bool {
        self.told_at.is_some_and(|at| now < at + SIGHTING_VALID_FOR)
    }
}

/// The lives of all other members that this process has met or heard of.
#[derive(Clone, Debug, Default)]
pub struct Lives {
    lives: BTreeMap<NodeId, Vec<Life>>,
    /// Maps a node and the refused address to the accepted address and the time of the last
    /// refusal.
    doubles: BTreeMap<(NodeId, String), (String, Duration)>,
}

impl Lives {
    /// Decides on a life that has just shown that it is alive.
    pub fn knock(&mut self, node: &NodeId, knock: &Knock, now: Duration) -> Verdict {
        self.note(node, knock, now);
        let lives = self.lives.get(node).map(Vec::as_slice).unwrap_or_default();
        let Some(newcomer) = lives.iter().find(|life| life.generation == knock.claim.generation) else {
            return Verdict::Enters;
        };
        let mut waits_for = None;
        let rivals = lives.iter().filter(|life| life.generation != newcomer.generation && !newcomer.outranks(life));
        for rival in rivals.filter(|life| life.connections > 0 || life.is_told(now)) {
            let other = rival.address.clone();
            if rival.overlaps(newcomer) {
                self.report(node, &other, &knock.address, now);
                return Verdict::Twice { other };
            }
            // Reports about an ended life arrive late, so only a connected rival delays a start.
            if rival.connections > 0 && now < rival.alive_at.max(newcomer.born_by) + PATIENCE {
                waits_for = Some(other);
            }
        }
        waits_for.map_or(Verdict::Enters, |other| Verdict::Waits { other })
    }

    fn note(&mut self, node: &NodeId, Knock { claim, address, born_by, alive_at }: &Knock, now: Duration) {
        let held_ms = i64::try_from(claim.held_ms).unwrap_or(i64::MAX / 2);
        let life = self.entry(node, claim.generation, now);
        if held_ms > 0 || life.connections == 0 {
            life.held_since_ms = (held_ms > 0).then_some(whole_ms(now) - held_ms);
        }
        life.born_by = life.born_by.min(*born_by);
        life.alive_at = life.alive_at.max(*alive_at);
        life.address.clone_from(address);
        life.noted_at = now;
    }

    fn entry(&mut self, node: &NodeId, generation: u64, now: Duration) -> &mut Life {
        let lives = self.lives.entry(node.clone()).or_default();
        let at = lives.iter().position(|life| life.generation == generation).unwrap_or_else(|| {
            if lives.len() >= LIVES_MAX
                && let Some(oldest) =
                    (0..lives.len()).filter(|at| lives[*at].connections == 0).min_by_key(|at| lives[*at].noted_at)
            {
                lives.remove(oldest);
            }
            lives.push(Life {
                generation,
                held_since_ms: None,
                born_by: Duration::MAX,
                alive_at: Duration::ZERO,
                address: String::new(),
                connections: 0,
                told_at: None,
                noted_at: now,
            });
            lives.len() - 1
        });
        &mut lives[at]
    }

    /// Counts a new connection of an accepted life. Returns the generations of the lives that it
    /// displaces, which must be disconnected.
    pub fn enter(&mut self, node: &NodeId, generation: u64, now: Duration) -> Vec<u64> {
        let life = self.entry(node, generation, now);
        life.connections += 1;
        life.held_since_ms.get_or_insert(whole_ms(now));
        let lives = self.lives.get(node).map(Vec::as_slice).unwrap_or_default();
        lives
            .iter()
            .filter(|life| life.generation != generation && life.connections > 0)
            .map(|life| life.generation)
            .collect()
    }

    /// Counts a closed connection. With its last connection a life loses its place on this node.
    pub fn leave(&mut self, node: &NodeId, generation: u64) {
        let Some(lives) = self.lives.get_mut(node) else { return };
        if let Some(life) = lives.iter_mut().find(|life| life.generation == generation) {
            life.connections = life.connections.saturating_sub(1);
        }
    }

    /// Records that a life has replied to a request sent at `asked_at`.
    pub fn answered(&mut self, node: &NodeId, generation: u64, asked_at: Duration) {
        let lives = self.lives.get_mut(node).map(Vec::as_mut_slice).unwrap_or_default();
        if let Some(life) = lives.iter_mut().find(|life| life.generation == generation) {
            life.alive_at = life.alive_at.max(asked_at);
        }
    }

    /// Whether a life of this node is connected.
    pub fn is_connected(&self, node: &NodeId) -> bool {
        self.lives.get(node).is_some_and(|lives| lives.iter().any(|life| life.connections > 0))
    }

    /// Returns the connected lives, as reports for other members.
    pub fn sightings(&self, now: Duration) -> Vec<Sighting> {
        let all = self.lives.iter().flat_map(|(node, lives)| lives.iter().map(move |life| (node, life)));
        let connected = all.filter(|(_, life)| life.connections > 0);
        let sighting = |(node, life): (&NodeId, &Life)| Sighting {
            node: node.clone(),
            generation: life.generation,
            // A connected life holds the place, so report at least 1 ms.
            held_ms: life.held_since_ms.map_or(1, |since| u64::try_from(whole_ms(now) - since).unwrap_or(1).max(1)),
            born_ms: millis(now.saturating_sub(life.born_by)),
            // Rounded up: it must not seem alive later than it was.
            alive_ms: millis(now.saturating_sub(life.alive_at)).saturating_add(1),
            address: life.address.clone(),
        };
        connected.map(sighting).collect()
    }

    /// Merges another member's reply to a request sent at `asked_at`. Returns the lives that lose
    /// their place here to a life connected to that member.
    pub fn hear(&mut self, sightings: Vec<Sighting>, asked_at: Duration, now: Duration) -> Vec<(NodeId, u64)> {
        let mut gone = Vec::new();
        for told in sightings {
            // The reply was made between the request and now. Each end of the span uses the instant
            // that makes the span shorter.
            let Some(alive_at) = asked_at.checked_sub(Duration::from_millis(told.alive_ms)) else { continue };
            let born_by = now.saturating_sub(Duration::from_millis(told.born_ms));
            let claim =
                Claim { generation: told.generation, held_ms: told.held_ms, port: 0, link: 0, ..Claim::default() };
            let life = self.entry(&told.node, told.generation, now);
            if life.connections > 0 {
                life.alive_at = life.alive_at.max(alive_at);
                continue;
            }
            life.told_at = Some(now);
            self.note(&told.node, &Knock { claim, address: told.address, born_by, alive_at }, now);
            gone.extend(
                self.outranked(&told.node, told.generation, now)
                    .into_iter()
                    .map(|generation| (told.node.clone(), generation)),
            );
        }
        gone
    }

    /// The connected lives that run at the same time as this one, and have held the place for a
    /// shorter time.
    fn outranked(&mut self, node: &NodeId, generation: u64, now: Duration) -> Vec<u64> {
        let lives = self.lives.get(node).cloned().unwrap_or_default();
        let Some(told) = lives.iter().find(|life| life.generation == generation) else { return Vec::new() };
        let lose = |life: &&Life| life.connections > 0 && told.overlaps(life) && told.outranks(life);
        let losers: Vec<&Life> = lives.iter().filter(lose).collect();
        losers.iter().for_each(|life| self.report(node, &told.address, &life.address, now));
        losers.iter().map(|life| life.generation).collect()
    }

    /// Remembers that a process was refused because another one of its node is alive.
    pub fn report(&mut self, node: &NodeId, stays: &str, refused: &str, at: Duration) {
        self.doubles.insert((node.clone(), refused.to_owned()), (stays.to_owned(), at));
        while self.doubles.len() > DOUBLES_MAX
            && let Some(oldest) = self.doubles.iter().min_by_key(|(_, (_, at))| *at).map(|(key, _)| key.clone())
        {
            self.doubles.remove(&oldest);
        }
    }

    /// The nodes that run twice, or did so lately.
    pub fn doubles(&self, now: Duration) -> Vec<Double> {
        let lately = self.doubles.iter().filter(|(_, (_, at))| now < *at + REPORTED_FOR);
        let double = |((node, refused), (stays, at)): (&(NodeId, String), &(String, Duration))| Double {
            node: node.clone(),
            stays: stays.clone(),
            refused: refused.clone(),
            ago_ms: millis(now.saturating_sub(*at)),
        };
        lately.map(double).collect()
    }

    /// Merges the duplicates that another member reports.
    pub fn learn(&mut self, doubles: Vec<Double>, now: Duration) {
        for Double { node, stays, refused, ago_ms } in doubles {
            let Some(at) = now.checked_sub(Duration::from_millis(ago_ms)) else { continue };
            let known = self.doubles.get(&(node.clone(), refused.clone())).map(|(_, at)| *at);
            if known.is_none_or(|known| known < at) {
                self.report(&node, &stays, &refused, at);
            }
        }
    }

    /// Drops expired lives and duplicates.
    pub fn forget(&mut self, now: Duration) {
        for lives in self.lives.values_mut() {
            lives.retain(|life| life.connections > 0 || now < life.noted_at + REMEMBERED_FOR);
        }
        self.lives.retain(|_, lives| !lives.is_empty());
        self.doubles.retain(|_, (_, at)| now < *at + REPORTED_FOR);
    }
}

fn whole_ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX / 2)
}

/// A restart is never taken for a duplicate, whatever is delayed. Of two concurrent processes,
/// every member keeps the same one.
#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    fn node() -> NodeId {
        NodeId::new("c").unwrap()
    }

    const fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn knock_of(generation: u64, held_ms: u64, now: Duration) -> Knock {
        let claim = Claim { generation, held_ms, port: 7402, ..Claim::of_this_version() };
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

    /// Passes one member's sightings to another.
    fn tell(from: &Lives, to: &mut Lives, now: Duration) -> Vec<u64> {
        let gone: Vec<u64> =
            to.hear(from.sightings(now), now, now).into_iter().map(|(_, generation)| generation).collect();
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
        assert_matches!(knocks(&mut lives, 8, 0, at(60_900)), Verdict::Waits { .. });
        assert_matches!(knocks(&mut lives, 8, 0, at(62_300)), Verdict::Waits { .. });
        assert_eq!(knocks(&mut lives, 8, 0, at(62_400)), Verdict::Enters);
        assert!(lives.doubles(at(62_400)).is_empty());
    }

    /// One life may have ended and the other begun within the clock's resolution.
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
        // The copy has the writes acknowledged meanwhile. The original has lost all its links, and
        // so its place.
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
        /// Two members observe consecutive lives of one node. A life's messages may arrive late,
        /// even after it has ended, and so may the reports between the members.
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
                        // The life has replied to a greeting that was sent earlier.
                        let knock = Knock { born_by: now, alive_at: at(happened), ..knock_of(generation, 0, now) };
                        let verdict = members[member].knock(&node(), &knock, now);
                        prop_assert!(!matches!(verdict, Verdict::Twice { .. }), "{verdict:?} at {noticed}");
                        if verdict == Verdict::Enters { members[member].enter(&node(), generation, now); }
                    }
                    2 => members[member].answered(&node(), generation, at(happened)),
                    _ => {
                        let told = members[1 - member].sightings(now);
                        // The request is sent now, and the reply arrives after a delay.
                        let gone = members[member].hear(told, now, now + at(happened % 700));
                        prop_assert!(gone.is_empty(), "{gone:?} at {noticed}");
                    }
                }
                prop_assert!(members.iter().all(|lives| lives.doubles.is_empty()));
            }
        }

        /// Two lives run concurrently, and each member meets one or both, in any order.
        #[test]
        fn of_two_lives_one_stays_and_it_is_the_same_everywhere(
            starts in [0..20_000_u64, 0..20_000_u64],
            generations in (1..1_000_u64, 1..1_000_u64).prop_filter("two generations", |(one, other)| one != other),
            reach in prop::sample::select(vec![[true, true, true, true], [true, false, true, true], [true, false, false, true], [false, true, true, true]]),
        ) {
            let generations = [generations.0, generations.1];
            let mut members = [Lives::default(), Lives::default()];
            // Since when some member has continuously accepted each life, and whether it has ended.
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

    #[test]
    fn a_claim_round_trips_with_any_of_its_optional_fields() {
        for knows_leader_tables in [false, true] {
            for level in [FeatureLevel::BASE, FeatureLevel::CURRENT] {
                for watermark in [None, Some(Watermark::first_of(7))] {
                    let claim =
                        Claim { generation: 1, held_ms: 2, port: 3, link: 4, knows_leader_tables, level, watermark };
                    let bytes = rmp_serde::to_vec_named(&claim).unwrap();
                    assert_eq!(rmp_serde::from_slice::<Claim>(&bytes).unwrap(), claim);
                }
            }
        }
    }
}
