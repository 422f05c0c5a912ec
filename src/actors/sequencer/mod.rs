//! Writes in turn: all of the DynamoDB API, and others that depend on what an item is.
//!
//! The sequencer of a partition is the first replica of its walk that the log of metadata does not
//! call sidelined. Each change of a sequencer begins a *tenure* and raises the partition's fence.
//! Five rules keep a former sequencer from undoing what the new one decides:
//!
//! - Reads and writes of a turn count only the key's own replicas, and ask max(R, N - W + 1) of
//!   them. So a read meets every acknowledged write.
//! - A replica that answers such a read promises on its disk to refuse requests that assume an
//!   older epoch.
//! - A write goes on in a newer ring only if its node has been the sequencer ever since the write
//!   was decided.
//! - Only the sequencer gives such a write its dot. By another clock, which may be ahead, an
//!   attempt that failed could win over what the sequencer writes afterwards. Its own clock never
//!   goes back behind a dot that has left the node, not even over a restart.
//! - Where one version stays, a later tenure wins over a later time.
//!
//! One gap is left: a read may show a change that its sequencer was writing when it was lost, and
//! that is undone.

pub(super) mod modify_in_turn;
pub(super) mod pass_on_modify;
pub mod sideliner;
pub mod write_sequencer;
