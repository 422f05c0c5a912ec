//! The replicated log of a leader table. Each partition of each such table has one.
//!
//! ```text
//!   records ◀── applied ──┐
//!            base       applied   committed      last
//!   ──────────┼─────────────┼─────────┼────────────┤
//!    trimmed     a majority may still     undecided
//!                have to apply these
//! ```
//!
//! The metadata log appoints the leader: it is the partition's sequencer. An entry holds a key and
//! its whole new version, so applying it is the ordinary merge, and applying it twice does no harm.
//! Only committed entries become records. So hints, read repair, anti-entropy, moves and backups
//! may copy any record, and the log needs no snapshots of its own.
//!
//! # The rules
//!
//! 1. **Takeover.** The leader asks the replicas to promise a *ballot* above all earlier ones. A
//!    replica grants a ballot once, on disk, and refuses lower ones from then on. The leader adopts
//!    the most recent log of a majority, and appends an empty entry.
//! 2. **Append.** A follower accepts entries only behind a matching predecessor, cuts off what
//!    conflicts with them, and acknowledges once they are on its disk.
//! 3. **Commit.** An entry of the leader's own ballot is committed once a majority has stored it,
//!    and with it all earlier ones. Copies of entries of older ballots are never counted.
//! 4. **Trim.** An entry is deleted once a majority has applied it. A follower that still lacks it
//!    gets a hint, and skips ahead to the base. An entry with changes for a stream also waits until
//!    the stream has them.
//! 5. **Read.** A consistent read asks a majority. Each replica first waits until the entries for
//!    that key that it holds are applied or discarded. A change that writes nothing, such as a
//!    failed condition, is confirmed by committing an empty entry.
//!
//! # Why this is linearizable
//!
//! A ballot has one writer, who writes each index once. The majority that committed an entry shares
//! a replica with every later majority of promises. That replica accepted before it promised, so
//! every later leader has the entry, or a base beyond it. A leader therefore decides on top of all
//! committed writes, and a deposed leader commits nothing, not even an empty entry.
//!
//! The same majority shares a replica with every read, and that replica waits for the entry. So a
//! read sees every write that was acknowledged, or read, before it began. It sees only records, so
//! nothing that it returns is ever undone. No step reads a clock.
//!
//! A replica stops waiting for an entry if, after the read has begun, the leader that wrote it says
//! that it is uncommitted, and the replica has promised no higher ballot. It was then in no
//! majority that committed the entry before the read. So a write that cannot commit blocks no read.
//! Nor does a broken link: a replica that hears nothing asks its leader through each other node.
//!
//! A long read needs the records of only one replica. It first asks a majority where their logs
//! end. The most recent of those logs has every entry that was committed before. So any complete
//! replica may answer, once it has applied an entry with that index, or one of a higher ballot.
//!
//! # Complete replicas
//!
//! Because of skips, holding a log does not mean holding its data. So each replica stores one fact
//! in the same batch as its records: they are *complete through* its applied entry, or they are
//! not. Applying an entry keeps that true, and a skip makes it false. A new or lost disk has an
//! empty log, which is complete through nothing, and must skip. A rolled-back disk counts as lost.
//!
//! There is one way back: to fetch the records of a majority, with no skip in between. A majority
//! had applied every skipped entry, and the two share a replica. Hints and repair make that fetch
//! short, but prove nothing. Whatever relies on one replica's records relies on this fact:
//!
//! - A leader builds a write on its own record only if it is complete. Otherwise it reads a
//!   majority.
//! - A replica answers a read alone only if it is complete through a recent entry (`freshness`).
//! - A move ends only after each replica that the next majorities depend on has made the same
//!   fetch: the new ones, and all of them if the replicas get fewer. `ring::transfer` does that for
//!   all tables of the partition at once, and the metadata log records it.
//!
//! Records that no log has brought must be on all replicas before the table relies on this. A
//! conversion and a restore see to that.
//!
//! # When the replicas change
//!
//! A ballot begins with the partition's fence, so each step of a move takes a new one. While the
//! partition moves, every majority is one of the old replicas and one of the new ones. The copying
//! ends only after such a majority has committed an entry, which carries the log to the new
//! replicas. A replica that has lost its disk votes again once it has copied the most recent log,
//! and the highest promise, of all the others.

pub mod backlog;
pub mod candidate;
pub mod feed;
pub mod freshness;
pub(crate) mod freshness_lease;
pub mod handover;
pub mod leader;
pub mod log;
pub mod packed_change;
pub mod progress_board;
pub mod progress_journal;
pub mod substitutes;
#[cfg(test)]
mod tests;
pub mod voters;
