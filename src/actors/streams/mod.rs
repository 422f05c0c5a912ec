//! Writes and reads the streams of leader tables. `dynamo::streams` has the rules.

mod lead_shard;
mod stored_shard;
pub(super) mod stream_reader;
pub(super) mod stream_writer;
