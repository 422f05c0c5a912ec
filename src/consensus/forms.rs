//! Our own types for what members of a log send and store, and their conversions to and from the
//! types of the `raft` crate.

use bytes::Bytes;
use raft::eraftpb;
use serde::{Deserialize, Serialize};

/// The type of a message. The local message types of `raft` have no variant here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// The leader sends entries to append.
    Append,
    /// The entries were appended, or do not match the follower's log.
    AppendReply,
    /// A candidate requests a vote.
    Vote,
    VoteReply,
    /// The leader sends its state, because the entries that led to it have been compacted.
    Snapshot,
    /// The leader shows that it is alive.
    Heartbeat,
    /// A follower acknowledges a heartbeat.
    HeartbeatReply,
    /// Asks whether the receiver would grant a vote, without starting a new term.
    PreVote,
    PreVoteReply,
}

/// Maps each kind to its message type in `raft`.
const KINDS: [(Kind, eraftpb::MessageType); 9] = [
    (Kind::Append, eraftpb::MessageType::MsgAppend),
    (Kind::AppendReply, eraftpb::MessageType::MsgAppendResponse),
    (Kind::Vote, eraftpb::MessageType::MsgRequestVote),
    (Kind::VoteReply, eraftpb::MessageType::MsgRequestVoteResponse),
    (Kind::Snapshot, eraftpb::MessageType::MsgSnapshot),
    (Kind::Heartbeat, eraftpb::MessageType::MsgHeartbeat),
    (Kind::HeartbeatReply, eraftpb::MessageType::MsgHeartbeatResponse),
    (Kind::PreVote, eraftpb::MessageType::MsgRequestPreVote),
    (Kind::PreVoteReply, eraftpb::MessageType::MsgRequestPreVoteResponse),
];

impl Kind {
    fn to_raft(self) -> eraftpb::MessageType {
        KINDS.iter().find(|(kind, _)| *kind == self).map_or(eraftpb::MessageType::MsgHup, |(_, theirs)| *theirs)
    }

    fn from_raft(theirs: eraftpb::MessageType) -> Option<Self> {
        KINDS.iter().find(|(_, known)| *known == theirs).map(|(kind, _)| *kind)
    }
}

/// The role of a member in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rank {
    /// It counts toward majorities, and may lead.
    Voter,
    /// It receives entries but does not vote.
    Learner,
    /// It takes no part.
    None,
}

/// Changes the rank of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberChange {
    /// The member's id in the log.
    pub member: u64,
    /// The new rank.
    pub rank: Rank,
}

impl MemberChange {
    pub(super) fn to_raft(self) -> eraftpb::ConfChange {
        let mut change = eraftpb::ConfChange { node_id: self.member, ..Default::default() };
        change.set_change_type(match self.rank {
            Rank::Voter => eraftpb::ConfChangeType::AddNode,
            Rank::Learner => eraftpb::ConfChangeType::AddLearnerNode,
            Rank::None => eraftpb::ConfChangeType::RemoveNode,
        });
        change
    }

    /// Encodes the change for a log entry.
    pub(super) fn to_bytes(self) -> Vec<u8> {
        rmp_serde::to_vec(&self).expect("a change of members is plain data")
    }
}

/// The members of a log, by rank. Both lists are sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Electorate {
    /// Members that count toward majorities.
    pub voters: Vec<u64>,
    /// Members that only receive entries.
    pub learners: Vec<u64>,
}

impl Electorate {
    /// The rank of a member.
    pub fn rank(&self, member: u64) -> Rank {
        match (self.voters.contains(&member), self.learners.contains(&member)) {
            (true, _) => Rank::Voter,
            (false, true) => Rank::Learner,
            (false, false) => Rank::None,
        }
    }

    /// Returns all voters and learners.
    pub fn members(&self) -> impl Iterator<Item = u64> + use<'_> {
        self.voters.iter().chain(&self.learners).copied()
    }

    /// Returns the electorate that a change would lead to.
    pub fn after(&self, MemberChange { member, rank }: MemberChange) -> Self {
        let changed = |ids: &[u64], their_rank: Rank| {
            let mut ids: Vec<u64> = ids.iter().copied().filter(|id| *id != member).collect();
            ids.extend((rank == their_rank).then_some(member));
            ids.sort_unstable();
            ids
        };
        Self { voters: changed(&self.voters, Rank::Voter), learners: changed(&self.learners, Rank::Learner) }
    }

    pub(super) fn to_raft(&self) -> eraftpb::ConfState {
        eraftpb::ConfState::from((self.voters.clone(), self.learners.clone()))
    }

    pub(super) fn from_raft(state: &eraftpb::ConfState) -> Self {
        let sorted = |members: &[u64]| {
            let mut members = members.to_vec();
            members.sort_unstable();
            members
        };
        Self { voters: sorted(state.get_voters()), learners: sorted(state.get_learners()) }
    }
}

/// The payload of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// The empty entry with which a leader begins its term.
    Nothing,
    /// A command for the state machine.
    Command(Bytes),
    /// A change of one member's rank.
    Membership(MemberChange),
}

/// One entry of a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub index: u64,
    /// The term of the leader that created the entry.
    pub term: u64,
    pub content: Content,
}

impl Entry {
    pub(super) fn to_raft(&self) -> eraftpb::Entry {
        let mut entry = eraftpb::Entry { index: self.index, term: self.term, ..Default::default() };
        match &self.content {
            Content::Nothing => {}
            Content::Command(command) => entry.data = command.clone(),
            // `raft` reads the change from `data` only when it is proposed. After that only this
            // module interprets it.
            Content::Membership(change) => {
                entry.set_entry_type(eraftpb::EntryType::EntryConfChange);
                entry.context = Bytes::from(change.to_bytes());
            }
        }
        entry
    }

    pub(super) fn from_raft(entry: &eraftpb::Entry) -> Self {
        let content = match entry.get_entry_type() {
            eraftpb::EntryType::EntryNormal if entry.data.is_empty() => Content::Nothing,
            eraftpb::EntryType::EntryNormal => Content::Command(entry.data.clone()),
            _ => rmp_serde::from_slice(&entry.context).map_or(Content::Nothing, Content::Membership),
        };
        Self { index: entry.index, term: entry.term, content }
    }
}

/// The state after applying all entries up to `index`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last entry that the snapshot covers.
    pub index: u64,
    /// That entry's term.
    pub term: u64,
    /// The members at that entry.
    pub electorate: Electorate,
    /// The state, as serialized by the user of the log.
    pub state: Bytes,
}

impl Snapshot {
    pub(super) fn to_raft(&self) -> eraftpb::Snapshot {
        let mut metadata =
            eraftpb::SnapshotMetadata { index: self.index, term: self.term, ..eraftpb::SnapshotMetadata::default() };
        metadata.set_conf_state(self.electorate.to_raft());
        let mut snapshot = eraftpb::Snapshot::default();
        snapshot.set_metadata(metadata);
        snapshot.data = self.state.clone();
        snapshot
    }

    pub(super) fn from_raft(snapshot: &eraftpb::Snapshot) -> Self {
        let metadata = snapshot.get_metadata();
        Self {
            index: metadata.index,
            term: metadata.term,
            electorate: Electorate::from_raft(metadata.get_conf_state()),
            state: snapshot.data.clone(),
        }
    }
}

/// The Raft state that must survive a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HardState {
    /// The latest term that the member has seen.
    pub term: u64,
    /// The member that it has voted for in that term; 0 for none.
    pub vote: u64,
    /// The highest index known to be committed.
    pub commit: u64,
}

impl HardState {
    pub(super) fn to_raft(self) -> eraftpb::HardState {
        eraftpb::HardState { term: self.term, vote: self.vote, commit: self.commit, ..Default::default() }
    }

    pub(super) fn from_raft(state: &eraftpb::HardState) -> Self {
        Self { term: state.term, vote: state.vote, commit: state.commit }
    }
}

/// A message between two members of a log. Messages may be lost, duplicated or reordered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub kind: Kind,
    pub from: u64,
    pub to: u64,
    /// The sender's term.
    pub term: u64,
    /// The term of the entry at `index`.
    pub log_term: u64,
    /// The entry that precedes the entries, or the last one of the sender.
    pub index: u64,
    /// The entries of an append.
    pub entries: Vec<Entry>,
    /// The highest index that the sender knows to be committed.
    pub commit: u64,
    /// The term of the entry at `commit`. Used in elections.
    pub commit_term: u64,
    /// Set for [`Kind::Snapshot`].
    pub snapshot: Option<Snapshot>,
    /// The receiver is asked for a snapshot of at least this entry; 0 for none.
    pub request_snapshot: u64,
    /// In a reply: the request was rejected.
    pub reject: bool,
    /// In a rejected append: the index at which the sender's log may match.
    pub reject_hint: u64,
    /// Echoed in the reply.
    pub context: Bytes,
}

impl Message {
    pub(super) fn to_raft(&self) -> eraftpb::Message {
        let mut message = eraftpb::Message {
            from: self.from,
            to: self.to,
            term: self.term,
            log_term: self.log_term,
            index: self.index,
            commit: self.commit,
            commit_term: self.commit_term,
            request_snapshot: self.request_snapshot,
            reject: self.reject,
            reject_hint: self.reject_hint,
            context: self.context.clone(),
            ..Default::default()
        };
        message.set_msg_type(self.kind.to_raft());
        message.set_entries(self.entries.iter().map(Entry::to_raft).collect::<Vec<_>>().into());
        if let Some(snapshot) = &self.snapshot {
            message.set_snapshot(snapshot.to_raft());
        }
        message
    }

    /// Returns `None` for the local message types of `raft`.
    pub(super) fn from_raft(message: &eraftpb::Message) -> Option<Self> {
        let kind = Kind::from_raft(message.get_msg_type())?;
        Some(Self {
            kind,
            from: message.from,
            to: message.to,
            term: message.term,
            log_term: message.log_term,
            index: message.index,
            entries: message.get_entries().iter().map(Entry::from_raft).collect(),
            commit: message.commit,
            commit_term: message.commit_term,
            snapshot: (kind == Kind::Snapshot).then(|| Snapshot::from_raft(message.get_snapshot())),
            request_snapshot: message.request_snapshot,
            reject: message.reject,
            reject_hint: message.reject_hint,
            context: message.context.clone(),
        })
    }
}
