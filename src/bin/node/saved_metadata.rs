//! Keeps a copy of the metadata beside the engine. If damage takes the metadata log, a node still
//! knows whether it has peers, and a single one still has its tables.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use slipring_messages::batched::{Answers, Batched};
use slipring_messages::cluster::View;
use slipring_messages::metadata::{FetchMetadata, FetchedMetadata};
use slipring_metadata::Metadata;
use slipring_storage::{Space, StateFile, atomic_write, frame};
use tokio::sync::watch;
use tracing::warn;

/// The file is written at most this often, because it has all tables.
const PAUSE: Duration = Duration::from_millis(200);

pub struct SavedMetadata {
    pub metadata: Metadata,
    /// It includes at least the entries of the log up to this one.
    pub index: u64,
}

impl SavedMetadata {
    /// Returns `None` if the file is missing or damaged. A running node then writes it again.
    pub fn read(root: &Path) -> Option<Self> {
        let framed = StateFile::Metadata.peek(root).ok()??;
        let payload = frame::open(Space::Meta, &[], &framed.into()).ok()?;
        let FetchedMetadata { index, state } = rmp_serde::from_slice(&payload).ok()?;
        Some(Self { metadata: Metadata::from_bytes(&state)?, index })
    }
}

/// Saves each newer revision, for as long as the node runs.
pub async fn keep_current(
    root: PathBuf,
    log: Recipient<Batched<FetchMetadata>>,
    mut views: watch::Receiver<Arc<View>>,
) {
    let mut known = SavedMetadata::read(&root).map_or(0, |saved| saved.metadata.revision());
    loop {
        let (answers, answer) = Answers::to_one();
        log.do_send(Batched { requests: vec![FetchMetadata { known }], answers });
        if let Ok(Ok(Some(fetched))) = answer.await {
            let path = StateFile::Metadata.path_in(&root);
            match tokio::task::spawn_blocking(move || save(&path, &fetched)).await {
                Ok(Ok(revision)) => known = revision,
                Ok(Err(error)) => warn!(%error, "the copy of the metadata could not be saved"),
                Err(_) => return,
            }
            tokio::time::sleep(PAUSE).await;
        }
        if views.changed().await.is_err() {
            return;
        }
    }
}

/// Returns the revision that it has saved.
fn save(path: &Path, fetched: &FetchedMetadata) -> std::io::Result<u64> {
    let payload = rmp_serde::to_vec(fetched).expect("the metadata is plain data");
    atomic_write(path, &frame::seal(Space::Meta, &[], &payload))?;
    Ok(Metadata::from_bytes(&fetched.state).map_or(0, |saved| saved.revision()))
}
