//! The ids of members in the metadata log.
//!
//! A node's first id is that of its data directory. Its later ones keep the lower half, because a
//! member may change its address only if the cluster recognizes its directory.

const DIRECTORY_BITS: u64 = u32::MAX as u64;

/// Returns another id for the directory to which `id` belongs.
pub fn next_log_id(id: u64, random: u64) -> u64 {
    (id & DIRECTORY_BITS) | (random & !DIRECTORY_BITS)
}

pub fn is_log_id_of(directory: u64, id: u64) -> bool {
    directory & DIRECTORY_BITS == id & DIRECTORY_BITS
}
