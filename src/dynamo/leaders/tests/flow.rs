//! What a leader sends to a follower that has failed, or that has too much in flight.

use super::voters::settled_voters;
use crate::leaders::candidate::Candidate;
use crate::leaders::leader::{Leader, Link, Receipt};
use crate::leaders::log::{Entry, PartitionLog};

/// A leader of three replicas, whose log has five entries. The tests watch its follower `b`.
struct Leading {
    leader: Leader,
    log: PartitionLog,
}

/// A message, with the index before its entries and their number.
struct Sent(Receipt, (u64, usize));

impl Leading {
    fn new() -> Self {
        let mut log = PartitionLog::default();
        let mut candidate = Candidate::begin(&mut log, 1, settled_voters(3), 0);
        candidate.stored(candidate.ballot());
        candidate.granted(&mut log, 1, None);
        let leader = Leader::elected(candidate, &mut log);
        let mut leading = Self { leader, log };
        (0..4).for_each(|_| leading.propose());
        leading
    }

    fn propose(&mut self) {
        self.leader.propose(&mut self.log, Entry::empty(self.leader.ballot()));
    }

    fn send_after_tick(&mut self) -> Option<Sent> {
        self.leader.tick(&self.log);
        let due = self.leader.appends(&self.log).find(|due| due.follower.as_str() == "b")?;
        Some(Sent(due.receipt, (due.append.previous.index, due.append.entries.len())))
    }

    #[track_caller]
    fn expect(&mut self, previous: u64, entries: usize) -> Receipt {
        let Sent(receipt, content) = self.send_after_tick().expect("a message is due");
        assert_eq!(content, (previous, entries));
        receipt
    }

    fn acknowledge(&mut self, receipt: Receipt, stored: u64) {
        self.leader.acknowledged(&mut self.log, receipt, stored, 0);
    }
}

#[test]
fn entries_that_have_timed_out_are_not_sent_again_if_they_have_arrived() {
    let mut leading = Leading::new();
    let first = leading.expect(0, 5);
    leading.leader.timed_out(first);
    leading.propose();
    let probe = leading.expect(5, 0);
    assert!(leading.send_after_tick().is_none(), "nothing follows a probe");
    leading.acknowledge(probe, 5);
    leading.expect(5, 1);
}

#[test]
fn entries_that_have_timed_out_are_sent_again_once_the_follower_says_that_it_lacks_them() {
    let mut leading = Leading::new();
    let first = leading.expect(0, 5);
    leading.leader.timed_out(first);
    let probe = leading.expect(5, 0);
    leading.leader.failed(probe, Link::Open);
    let one = leading.expect(0, 1);
    leading.acknowledge(one, 1);
    leading.expect(1, 4);
}

#[test]
fn a_follower_that_refuses_entries_gets_one_at_a_time() {
    let mut leading = Leading::new();
    let mut last = leading.expect(0, 5);
    for _ in 0..3 {
        leading.leader.failed(last, Link::Busy);
        last = leading.expect(0, 1);
        assert!(leading.send_after_tick().is_none(), "nothing follows a probe");
    }
    leading.acknowledge(last, 1);
    leading.expect(1, 4);
}

#[test]
fn a_follower_that_is_held_back_gets_news_but_no_entries() {
    let mut leading = Leading::new();
    leading.leader.hold_back(|node| node.as_str() == "b");
    leading.expect(0, 0);
    assert!(leading.leader.has_majority_without(|node| node.as_str() == "b"));
    assert!(!leading.leader.has_majority_without(|_| true));
    leading.leader.hold_back(|_| false);
    leading.expect(0, 5);
}
