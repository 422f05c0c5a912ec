//! The `raft` crate panics when it is used against its rules. No disk behaviour, message or timing
//! may cause that.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;

use crate::{
    Change, Content, Effect, Electorate, Entry, Kind, LogGroup, LogRole, MemberChange, Message, ProposeRefusal, Rank,
    Snapshot, StepRefusal, Stored,
};

/// The member that is tested; 2 and 3 are the others.
const SELF: u64 = 1;

/// What happens to a member.
#[derive(Clone, Debug)]
enum Event {
    Tick(u8),
    /// The oldest pending write becomes durable.
    Written,
    Heard(Box<Message>),
    Proposed,
    ChangeProposed(MemberChange),
    Resigned,
    Compacted,
    Restarted,
    NotReached(u64, Kind),
    SnapshotArrived(u64),
    /// The others vote for the member, in whatever term it campaigns.
    Elected,
    /// Another member acknowledges all entries of this one.
    Acknowledged(u64),
}

/// A member with a slow disk.
struct Subject {
    group: LogGroup,
    disk: Stored,
    unwritten: Vec<(Vec<Change>, Option<u64>)>,
    sent: Vec<Message>,
}

fn begun(voters: &[u64]) -> Stored {
    LogGroup::genesis(Electorate { voters: voters.to_vec(), learners: Vec::new() }, Bytes::new())
}

impl Subject {
    fn new(disk: Stored) -> Self {
        let group = LogGroup::recover(SELF, disk.clone(), 7).expect("a log");
        let mut subject = Self { group, disk, unwritten: Vec::new(), sent: Vec::new() };
        subject.settle();
        subject
    }

    fn settle(&mut self) {
        let effects = self.group.take_effects();
        self.run_effects(effects);
    }

    fn run_effects(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Persist { changes, then } => self.unwritten.push((changes, then)),
                Effect::Send(message) => self.sent.push(message),
                Effect::Apply { .. } | Effect::Restore { .. } => {}
            }
        }
    }

    fn write(&mut self) {
        if self.unwritten.is_empty() {
            return;
        }
        let (changes, then) = self.unwritten.remove(0);
        changes.into_iter().for_each(|change| super::group::write(&mut self.disk, change));
        if let Some(number) = then {
            let effects = self.group.persisted(number);
            self.run_effects(effects);
        }
    }

    fn hear(&mut self, message: &Message) {
        let _ = self.group.step(message);
        self.settle();
    }

    fn happen(&mut self, event: &Event) {
        match event {
            Event::Tick(count) => (0..*count).for_each(|_| {
                self.group.tick();
                self.settle();
            }),
            Event::Written => self.write(),
            Event::Heard(message) => self.hear(message),
            Event::Proposed => drop(self.group.propose(b"command".to_vec())),
            Event::ChangeProposed(change) => drop(self.group.propose_change(*change)),
            Event::Resigned => self.group.resign(),
            Event::Compacted => {
                let effect = self.group.compact(Bytes::new());
                self.run_effects(effect.into_iter().collect());
            }
            Event::Restarted => *self = Self::new(self.disk.clone()),
            Event::NotReached(member, kind) => self.group.unreachable(*member, *kind),
            Event::SnapshotArrived(member) => self.group.snapshot_arrived(*member),
            Event::Elected => self.elect(),
            Event::Acknowledged(member) => {
                let (term, index) = (self.group.term(), self.group.last());
                self.hear(&Message { index, ..said(Kind::AppendReply, *member, term) });
            }
        }
        self.settle();
    }

    fn elect(&mut self) {
        for (kind, ahead) in [(Kind::PreVoteReply, 1), (Kind::VoteReply, 0)] {
            for voter in [2, 3] {
                self.hear(&said(kind, voter, self.group.term() + ahead));
            }
        }
    }
}

/// A message to the member that is tested.
fn said(kind: Kind, from: u64, term: u64) -> Message {
    super::group::message(kind, from, SELF, term)
}

fn kinds() -> impl Strategy<Value = Kind> {
    prop::sample::select(vec![
        Kind::Append,
        Kind::Append,
        Kind::AppendReply,
        Kind::Vote,
        Kind::VoteReply,
        Kind::Snapshot,
        Kind::Heartbeat,
        Kind::HeartbeatReply,
        Kind::PreVote,
        Kind::PreVoteReply,
    ])
}

fn contents() -> impl Strategy<Value = Content> {
    prop_oneof![
        2 => Just(Content::Nothing),
        2 => Just(Content::Command(Bytes::from_static(b"command"))),
        1 => changes().prop_map(Content::Membership),
    ]
}

fn changes() -> impl Strategy<Value = MemberChange> {
    let ranks = prop::sample::select(vec![Rank::Voter, Rank::Learner, Rank::None]);
    (0_u64..5, ranks).prop_map(|(member, rank)| MemberChange { member, rank })
}

/// Mostly small numbers, which often match the member's log, and occasionally a huge one.
fn numbers() -> impl Strategy<Value = u64> {
    prop_oneof![30 => 0_u64..9, 1 => Just(u64::MAX), 1 => Just(u64::MAX / 4 - 1)]
}

/// Entries that are mostly consecutive.
fn entries(after: u64, term: u64) -> impl Strategy<Value = Vec<Entry>> {
    vec((contents(), 0_u64..30), 0..4).prop_map(move |made| {
        let place = |(at, (content, odd)): (usize, (Content, u64))| {
            let index = after.saturating_add(1 + at as u64 + u64::from(odd == 1));
            Entry { index, term: if odd == 2 { odd } else { term }, content }
        };
        made.into_iter().enumerate().map(place).collect()
    })
}

fn snapshots() -> impl Strategy<Value = Option<Snapshot>> {
    let electorate = (vec(0_u64..4, 0..4), vec(0_u64..5, 0..2));
    let whole = Electorate { voters: vec![1, 2, 3], learners: Vec::new() };
    let electorate = prop_oneof![
        3 => Just(whole),
        1 => electorate.prop_map(|(voters, learners)| Electorate { voters, learners }),
    ];
    let snapshot = (numbers(), numbers(), electorate);
    let snapshot =
        snapshot.prop_map(|(index, term, electorate)| Snapshot { index, term, electorate, state: Bytes::new() });
    prop_oneof![1 => Just(None), 9 => snapshot.prop_map(Some)]
}

fn messages() -> impl Strategy<Value = Message> {
    let head = (kinds(), 0_u64..5, numbers(), numbers(), numbers());
    (head, numbers(), numbers(), numbers(), any::<bool>(), snapshots()).prop_flat_map(
        |((kind, from, term, log_term, index), commit, commit_term, reject_hint, reject, snapshot)| {
            let numbers = Message { log_term, index, commit, commit_term, reject_hint, ..said(kind, from, term) };
            let message = Message { reject, snapshot, ..numbers };
            entries(index, term).prop_map(move |entries| Message { entries, ..message.clone() })
        },
    )
}

fn events() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (1_u8..60).prop_map(Event::Tick),
        6 => Just(Event::Written),
        10 => messages().prop_map(|message| Event::Heard(Box::new(message))),
        2 => Just(Event::Proposed),
        1 => changes().prop_map(Event::ChangeProposed),
        1 => Just(Event::Resigned),
        1 => Just(Event::Compacted),
        1 => Just(Event::Restarted),
        1 => (0_u64..5, kinds()).prop_map(|(member, kind)| Event::NotReached(member, kind)),
        1 => (0_u64..5).prop_map(Event::SnapshotArrived),
        3 => Just(Event::Elected),
        3 => (2_u64..4).prop_map(Event::Acknowledged),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn no_message_or_event_causes_a_panic(
        voters in prop::sample::select(vec![vec![1], vec![1, 2], vec![1, 2, 3], vec![2, 3]]),
        events in vec(events(), 1..60),
    ) {
        let mut subject = Subject::new(begun(&voters));
        events.iter().for_each(|event| subject.happen(event));
    }
}

/// Returns the snapshot message of a leader that has compacted the entries this member lacks.
fn snapshot_of(index: u64) -> Message {
    let electorate = Electorate { voters: vec![1, 2, 3], learners: Vec::new() };
    let snapshot = Some(Snapshot { index, term: 2, electorate, state: Bytes::new() });
    Message { snapshot, ..said(Kind::Snapshot, 2, 2) }
}

#[test]
fn a_snapshot_waits_for_a_full_disk_while_the_leader_is_gone() {
    let mut subject = Subject::new(begun(&[1, 2, 3]));
    subject.hear(&snapshot_of(500));
    assert_eq!(subject.group.role(), LogRole::Follower { leader: 2 });
    subject.happen(&Event::Tick(200));
    assert_eq!(subject.group.role(), LogRole::Leaderless, "it notices that the leader is gone");
    (0..9).for_each(|_| subject.write());
    subject.happen(&Event::Tick(1));
    subject.elect();
    (0..9).for_each(|_| subject.write());
    subject.elect();
    assert_eq!(subject.group.role(), LogRole::Leader, "it stands once the disk has room");
}

#[test]
fn a_message_that_contradicts_committed_entries_reveals_a_rollback() {
    let mut subject = Subject::new(begun(&[1, 2, 3]));
    let entry = |index, term| Entry { index, term, content: Content::Nothing };
    let append = Message { index: 1, log_term: 1, commit: 3, ..said(Kind::Append, 2, 2) };
    subject.hear(&Message { entries: vec![entry(2, 2), entry(3, 2)], ..append.clone() });
    let is_set_back = |subject: &mut Subject, message: &Message| {
        matches!(subject.group.step(message), Err(StepRefusal::SetBack { .. }))
    };
    let other = Message { index: 3, log_term: 3, term: 3, ..append.clone() };
    assert!(is_set_back(&mut subject, &other), "another entry precedes what the leader has");
    let snapshot = snapshot_of(3).snapshot.map(|snapshot| Snapshot { term: 3, ..snapshot });
    assert!(is_set_back(&mut subject, &Message { snapshot, ..said(Kind::Snapshot, 3, 3) }), "another state");
    assert!(!is_set_back(&mut subject, &Message { index: 3, log_term: 2, term: 3, ..append }));
}

#[test]
fn a_leader_does_not_believe_a_follower_that_has_more_than_it_has() {
    let mut subject = Subject::new(begun(&[1, 2, 3]));
    subject.happen(&Event::Tick(60));
    (0..9).for_each(|_| subject.write());
    subject.elect();
    (0..9).for_each(|_| subject.write());
    subject.elect();
    assert_eq!(subject.group.role(), LogRole::Leader);
    let ahead = Message { index: 900, ..said(Kind::AppendReply, 2, subject.group.term()) };
    assert_eq!(subject.group.step(&ahead), Err(StepRefusal::Unexpected));
}

#[test]
fn answers_do_not_pile_up_while_the_disk_is_full() {
    let mut subject = Subject::new(begun(&[1, 2, 3]));
    subject.hear(&snapshot_of(500));
    let append = Message { index: 500, log_term: 2, ..said(Kind::Append, 2, 2) };
    (0..1_000).for_each(|_| subject.hear(&append));
    (0..9).for_each(|_| subject.write());
    let answers = subject.sent.iter().filter(|sent| sent.kind == Kind::AppendReply).count();
    assert!((1..5).contains(&answers), "{answers} answers to one leader");
}

#[test]
fn a_follower_with_a_full_disk_answers_heartbeats_but_acknowledges_no_entry() {
    let mut subject = Subject::new(begun(&[1, 2, 3]));
    let entries = vec![Entry { index: 2, term: 2, content: Content::Nothing }];
    subject.hear(&Message { index: 1, log_term: 1, entries, ..said(Kind::Append, 2, 2) });
    subject.hear(&Message { context: Bytes::from_static(b"a read"), ..said(Kind::Heartbeat, 2, 2) });
    let sent: Vec<(Kind, &[u8])> = subject.sent.iter().map(|sent| (sent.kind, &sent.context[..])).collect();
    assert_eq!(sent, [(Kind::HeartbeatReply, &b"a read"[..])]);
    subject.write();
    assert_eq!(subject.sent.last().map(|sent| (sent.kind, sent.index)), Some((Kind::AppendReply, 2)));
}

#[test]
fn a_leader_whose_entry_is_stuck_serves_reads_but_takes_no_more_proposals() {
    let mut subject = Subject::new(begun(&[1, 2, 3]));
    subject.happen(&Event::Tick(60));
    for _ in 0..2 {
        (0..9).for_each(|_| subject.write());
        subject.elect();
    }
    subject.happen(&Event::Acknowledged(2));
    subject.happen(&Event::Proposed);
    (0..9).for_each(|_| subject.write());
    let term = subject.group.term();
    for _ in 0..100 {
        subject.happen(&Event::Tick(1));
        subject.hear(&said(Kind::HeartbeatReply, 2, term));
    }
    assert_eq!(subject.group.propose(b"late".to_vec()), Err(ProposeRefusal::Busy));
    assert_eq!(subject.group.begin_read(1), Ok(()));
    subject.happen(&Event::Acknowledged(2));
    assert_eq!(subject.group.propose(b"in time".to_vec()), Ok(()));
}

#[test]
fn a_leader_that_a_former_one_has_removed_leads_no_longer() {
    let mut subject = Subject::new(begun(&[1, 2, 3]));
    let removed = Content::Membership(MemberChange { member: SELF, rank: Rank::None });
    let entries = vec![Entry { index: 2, term: 2, content: removed }];
    subject.hear(&Message { index: 1, log_term: 1, entries, commit: 1, ..said(Kind::Append, 2, 2) });
    subject.write();
    subject.happen(&Event::Tick(60));
    subject.write();
    subject.elect();
    subject.write();
    subject.elect();
    assert_eq!(subject.group.role(), LogRole::Leader);
    (0..3).for_each(|_| subject.write());
    subject.happen(&Event::Acknowledged(2));
    assert!(!subject.group.takes_part(), "the change is agreed on");
    subject.happen(&Event::Acknowledged(3));
    assert_ne!(subject.group.role(), LogRole::Leader);
}

#[test]
fn a_single_voter_leads_at_once_but_not_before_its_disk_has_what_it_proposed() {
    let mut subject = Subject::new(begun(&[1]));
    subject.happen(&Event::Tick(1));
    assert_eq!(subject.group.role(), LogRole::Leader);
    subject.happen(&Event::Resigned);
    subject.happen(&Event::Tick(60));
    assert_ne!(subject.group.role(), LogRole::Leader, "the entry that began its term waits for the disk");
    (0..9).for_each(|_| subject.write());
    subject.happen(&Event::Tick(1));
    assert_eq!(subject.group.role(), LogRole::Leader);
}

#[test]
fn a_read_waits_for_a_heartbeat_that_was_sent_after_it_began() {
    let mut subject = Subject::new(begun(&[1, 2, 3]));
    assert_eq!(subject.group.begin_read(1), Err(ProposeRefusal::NotLeader));
    subject.happen(&Event::Tick(60));
    for _ in 0..2 {
        (0..9).for_each(|_| subject.write());
        subject.elect();
    }
    (0..9).for_each(|_| subject.write());
    assert_eq!(subject.group.begin_read(2), Err(ProposeRefusal::Busy), "it may not know all that is committed");
    let (term, last) = (subject.group.term(), subject.group.last());
    subject.hear(&Message { index: last, ..said(Kind::AppendReply, 2, term) });

    assert_eq!(subject.group.begin_read(3), Ok(()));
    subject.hear(&said(Kind::HeartbeatReply, 2, term));
    assert!(subject.group.take_reads().is_empty());
    let heartbeat = subject.sent.iter().rfind(|sent| sent.kind == Kind::Heartbeat).expect("the read sends one");
    subject.hear(&Message { context: heartbeat.context.clone(), ..said(Kind::HeartbeatReply, 2, term) });
    assert_eq!(subject.group.take_reads(), [3]);
    assert_eq!(subject.group.last(), last, "a read writes nothing");
}
