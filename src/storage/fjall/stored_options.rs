//! Gives keyspaces that exist the options of today.
//!
//! fjall stores a keyspace's options when the keyspace is created, and goes by what it has stored
//! ever after. They lie in a tree of its own, `keyspaces/0` (fjall 3.1, `src/meta_keyspace.rs`):
//!
//! ```text
//! 'n' keyspace u64              the keyspace's name
//! 'c' keyspace u64 option name  the option's value
//! ```
//!
//! All numbers of keys are big endian. The options changed here say how tables are written and
//! which of their blocks stay in memory. So tables that exist stay readable as they are, and
//! compaction brings the rest.

use std::collections::BTreeMap;
use std::path::Path;

use fjall::{AbstractTree, Keyspace, UserKey, UserValue};
use lsm_tree::{Guard as _, SeqNo, SequenceNumberCounter};

use super::options::{KEEP_ALL, NEVER, TABLE_BYTES};
use super::reclaim::REWRITTEN_PART;
use crate::storage::Space;

/// Each option that a release has changed, as fjall encodes it: policies by level as a length and
/// an entry a byte. The last one has a meaning only where values are kept apart from their keys.
fn wanted() -> [(&'static str, Vec<u8>); 6] {
    [
        ("filter_block_partitioning_policy", vec![1, u8::from(NEVER)]),
        ("filter_block_pinning_policy", vec![1, u8::from(KEEP_ALL)]),
        ("index_block_partitioning_policy", vec![1, u8::from(NEVER)]),
        ("index_block_pinning_policy", vec![1, u8::from(KEEP_ALL)]),
        ("leveled_target_size", TABLE_BYTES.to_le_bytes().to_vec()),
        ("blob_age_cutoff", REWRITTEN_PART.to_le_bytes().to_vec()),
    ]
}

/// Whether all keyspaces go by the options of today.
pub(crate) fn are_current(keyspaces: &[Keyspace]) -> bool {
    keyspaces.iter().all(|keyspace| {
        let config = &keyspace.config;
        let keeps = [&config.filter_block_pinning_policy, &config.index_block_pinning_policy];
        let parts = [&config.filter_block_partitioning_policy, &config.index_block_partitioning_policy];
        let target =
            config.compaction_strategy.get_config().into_iter().find(|(name, _)| **name == *b"leveled_target_size");
        keeps.iter().all(|policy| policy.iter().all(|keep| *keep == KEEP_ALL))
            && parts.iter().all(|policy| policy.iter().all(|part| *part == NEVER))
            && target.is_some_and(|(_, bytes)| *bytes == TABLE_BYTES.to_le_bytes())
            && config.kv_separation_opts.as_ref().is_none_or(|values| values.age_cutoff == REWRITTEN_PART)
    })
}

/// Stores the options of today for all keyspaces of the engine, which must be closed. Where that
/// fails, for want of room say, the engine works on as it is, only slower: so it is logged, and
/// tried at the next start.
pub(crate) fn renew(engine: &Path) {
    match store(engine) {
        Ok(changed) => tracing::info!(changed, "updated the storage engine's options for this release"),
        Err(error) => {
            tracing::warn!(%error, "the engine keeps its old options until the next start: reads may be slow")
        }
    }
}

fn store(engine: &Path) -> lsm_tree::Result<usize> {
    let seqno = SequenceNumberCounter::default();
    let folder = engine.join("keyspaces").join("0");
    let tree = lsm_tree::Config::new(folder, seqno.clone(), SequenceNumberCounter::default()).open()?;
    // What is written now must be newer than what is there.
    seqno.fetch_max(tree.get_highest_seqno().map_or(0, |highest| highest + 1));
    let mut changes = BTreeMap::<UserKey, UserValue>::new();
    for entry in tree.prefix("n", SeqNo::MAX, None) {
        let (key, name) = entry.into_inner()?;
        if !Space::ALL.iter().any(|space| space.name().as_bytes() == &*name) {
            continue;
        }
        for (option, value) in wanted() {
            let key = [b"c", &key[1..], option.as_bytes()].concat();
            if tree.get(&key, SeqNo::MAX)?.is_none_or(|stored| *stored != *value) {
                changes.insert(key.into(), value.into());
            }
        }
    }
    let changed = changes.len();
    let mut ingestion = tree.ingestion()?;
    for (key, value) in changes {
        ingestion.write(key, value)?;
    }
    ingestion.finish()?;
    Ok(changed)
}
