//! The file format of a segment: a magic line, the compressed heading and changes, and the SHA-256
//! of both.

use std::io::{self, Read as _, Write as _};

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use slipring_dynamo::node_id::NodeId;
use slipring_item::{TableDefinition, TableSchema, VectorIndex};
use slipring_messages::archive::LoggedChange;

use super::timeline::Timeline;

/// The first bytes of a segment, which name its format.
const MARK: &[u8] = b"slipring changes 1\n";

/// The maximum size of a segment, compressed or not.
pub(super) const MAX_SEGMENT_BYTES: u64 = 256 * 1024 * 1024;

/// A SHA-256.
pub(super) type Hash = [u8; 32];

/// The state of the archive. Every segment repeats it, so a writer needs only the last segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heading {
    pub cluster: String,
    /// The table, whose settings name the archive.
    pub table: TableSchema,
    /// The node that has written the segment.
    pub writer: NodeId,
    /// When the table was found to be dropped.
    pub dropped_ms: Option<u64>,
    /// What the archive holds.
    pub timeline: Timeline,
    /// The table's vector indexes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vector_indexes: Vec<VectorIndex>,
}

impl Heading {
    pub fn new(cluster: String, table: TableDefinition, writer: NodeId, timeline: Timeline) -> Self {
        let TableDefinition { schema, vector_indexes } = table;
        Self { cluster, table: schema, writer, dropped_ms: None, timeline, vector_indexes }
    }

    /// The table as it was defined when the segment was written.
    pub fn definition(&self) -> TableDefinition {
        TableDefinition { schema: self.table.clone(), vector_indexes: self.vector_indexes.clone() }
    }

    /// The times that can be restored. The timeline runs on after a drop until it has the last
    /// changes, but the table did not exist then.
    pub fn spans(&self) -> Vec<[u64; 2]> {
        let end_ms = self.dropped_ms.unwrap_or(u64::MAX);
        self.timeline.spans().into_iter().map(|[from, until]| [from, until.min(end_ms).max(from)]).collect()
    }

    /// The time up to which a restore of `at_ms` replays changes. The time of the drop gets all of
    /// them, because a member's clock may have stamped the last ones later.
    pub fn replayed_until(&self, at_ms: u64) -> u64 {
        let last_ms = self.timeline.latest_ms().filter(|_| self.dropped_ms == Some(at_ms));
        last_ms.map_or(at_ms, |last_ms| last_ms.max(at_ms))
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Segment {
    pub(super) before: Hash,
    pub(super) heading: Heading,
    pub(super) changes: Vec<LoggedChange>,
}

impl Segment {
    pub(super) fn to_file(&self) -> io::Result<(Vec<u8>, Hash)> {
        let body = rmp_serde::to_vec(self).map_err(io::Error::other)?;
        if body.len() as u64 > MAX_SEGMENT_BYTES / 8 * 7 {
            return Err(io::Error::other(format!("{} bytes of changes are too many for a segment", body.len())));
        }
        let mut packer = DeflateEncoder::new(MARK.to_vec(), Compression::fast());
        packer.write_all(&body)?;
        let mut file = packer.finish()?;
        let hash = Sha256::digest(&file).into();
        file.extend(hash);
        Ok((file, hash))
    }

    /// Verifies the hash before it decompresses anything.
    pub(super) fn from_file(file: &[u8]) -> Result<(Self, Hash), String> {
        let signed = file.split_last_chunk().filter(|(body, hash)| Hash::from(Sha256::digest(body)) == **hash);
        let (body, hash) = signed.ok_or("it was cut or changed after it was written")?;
        let packed = body.strip_prefix(MARK).ok_or("it has a format that this version does not read")?;
        let mut unpacked = Vec::new();
        let read = DeflateDecoder::new(packed).take(MAX_SEGMENT_BYTES + 1).read_to_end(&mut unpacked);
        if read.map_err(|error| error.to_string())? as u64 > MAX_SEGMENT_BYTES {
            return Err(format!("it unpacks to more than {MAX_SEGMENT_BYTES} bytes, and no segment does"));
        }
        Ok((rmp_serde::from_slice(&unpacked).map_err(|error| error.to_string())?, *hash))
    }
}
