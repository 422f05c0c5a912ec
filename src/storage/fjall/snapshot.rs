//! A snapshot that costs the same however much is written after it.
//!
//! lsm-tree keeps a list of *versions* of each tree. A version names the write buffers and files
//! that the tree had at one time. A `fjall::Snapshot` stops that list from being shortened, so
//! every write buffer that is filled later stays in memory, and every later file on the disk.
//!
//! [`Snapshot`] holds on to one version of each tree instead, and lets the list move on. It keeps
//! the write buffers and files of that version and nothing else.

use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use fjall::{AbstractTree as _, AnyTree, Keyspace};
use lsm_tree::{Config, IterGuardImpl, SeqNo, SequenceNumberCounter, Tree};

use crate::Space;
use crate::traits::KeyBounds;

/// All keyspaces as they were at one time.
pub(crate) struct Snapshot {
    /// Writes with a smaller sequence number are visible.
    seqno: SeqNo,
    records: PinnedTree,
    hints: PinnedTree,
    meta: PinnedTree,
    indexes: PinnedTree,
}

/// One version of a keyspace's tree.
struct PinnedTree {
    live: AnyTree,
    /// Makes the version the current one of another tree. The closure owns the version, because
    /// lsm-tree does not export its type.
    install_version: Box<dyn Fn(&Tree) + Send + Sync>,
    /// Opened by the first scan, because writes are paused while a snapshot is taken.
    reader: OnceLock<AnyTree>,
}

impl Snapshot {
    /// `guard` keeps the versions in their lists until they are pinned.
    pub(crate) fn take<'a>(guard: &fjall::Snapshot, keyspace: impl Fn(Space) -> &'a Keyspace) -> Self {
        let seqno = guard.seqno();
        let pin = |space| PinnedTree::new(&keyspace(space).tree, seqno);
        Self {
            seqno,
            records: pin(Space::Records),
            hints: pin(Space::Hints),
            meta: pin(Space::Meta),
            indexes: pin(Space::Indexes),
        }
    }

    /// The entries within `bounds`. The first call for a keyspace briefly creates a folder in
    /// `scratch`.
    pub(crate) fn range(
        &self,
        space: Space,
        bounds: KeyBounds,
        scratch: &Path,
    ) -> lsm_tree::Result<impl DoubleEndedIterator<Item = IterGuardImpl> + use<>> {
        let pinned = match space {
            Space::Records => &self.records,
            Space::Hints => &self.hints,
            Space::Meta => &self.meta,
            Space::Indexes => &self.indexes,
        };
        Ok(pinned.reader(scratch)?.range(bounds, self.seqno, None))
    }
}

impl PinnedTree {
    fn new(live: &AnyTree, seqno: SeqNo) -> Self {
        let version = live.get_version_history_lock().get_version_for_snapshot(seqno);
        let install_version =
            move |tree: &Tree| tree.get_version_history_lock().replace_latest_version(version.clone());
        Self { live: live.clone(), install_version: Box::new(install_version), reader: OnceLock::new() }
    }

    /// A tree whose only version is the pinned one. lsm-tree reads separated values only through a
    /// tree.
    fn reader(&self, scratch: &Path) -> lsm_tree::Result<&AnyTree> {
        if let Some(reader) = self.reader.get() {
            return Ok(reader);
        }
        // A backup must be possible when the data disk is full.
        let index = self.empty_twin(scratch).or_else(|_| self.empty_twin(&std::env::temp_dir()))?;
        (self.install_version)(&index);
        let mut reader = self.live.clone();
        match &mut reader {
            AnyTree::Standard(tree) => *tree = index,
            AnyTree::Blob(tree) => tree.index = index,
        }
        Ok(self.reader.get_or_init(|| reader))
    }

    /// An empty tree with the live tree's cache and id. Open files are cached under that id, so
    /// with another one they would stay open after they are deleted. The tree is never written to,
    /// and its folder is removed at once.
    fn empty_twin(&self, scratch: &Path) -> lsm_tree::Result<Tree> {
        let folder = tempfile::Builder::new().prefix(".snapshot-").tempdir_in(scratch)?;
        let config = Config::new(folder.path(), SequenceNumberCounter::default(), SequenceNumberCounter::default());
        let opened = config.use_cache(Arc::clone(&self.live.tree_config().cache)).open()?;
        let (AnyTree::Standard(mut tree) | AnyTree::Blob(lsm_tree::BlobTree { index: mut tree, .. })) = opened;
        Arc::get_mut(&mut tree.0).ok_or_else(|| io::Error::other("a new tree is shared already"))?.id = self.live.id();
        Ok(tree)
    }
}
