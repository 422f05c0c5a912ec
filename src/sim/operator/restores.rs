//! The operator takes any set of disks back to their snapshots.

use std::time::Duration;

use rand::RngExt as _;
use slipring_metadata::TableChange;
use tokio::time::sleep;

use super::procedures::{Operator, Progress, REACTION_MAX, ensure, table_name, within};

/// A table that no snapshot knows, and its N.
const NEWER: &str = "newer";
const NEWER_N: u8 = 5;

impl Operator<'_> {
    /// Restores some disks, and then some of those once more.
    pub(super) async fn restore_twice(&mut self, members: &[usize]) -> Progress {
        let first = &members[..self.rng.random_range(1..=members.len())];
        let second = &first[self.rng.random_range(0..first.len())..];
        self.take_snapshots(first).await;
        for restored in [first, second] {
            let mut stopped = self.pick(usize::MAX);
            stopped.retain(|node| restored.contains(node) || self.rng.random_bool(0.7));
            let pause = Duration::from_secs(if self.rng.random() { 0 } else { self.rng.random_range(1..10) });
            self.restore(restored, &stopped, pause).await?;
        }
        self.application.set_at_risk(false);
        Ok(())
    }

    /// The snapshots differ in age. A restart after each one makes their rings differ too.
    pub(super) async fn take_snapshots(&mut self, nodes: &[usize]) {
        self.application.set_at_risk(nodes.len() > 1 || self.stage.roster.serving().len() == 1);
        self.rest().await;
        for &node in nodes {
            self.cluster.copy_disk(node);
            self.cluster.crash(&[node], false).await;
            sleep(Duration::from_millis(self.rng.random_range(0..2_000))).await;
            self.cluster.start(node);
            sleep(Duration::from_secs(2)).await;
        }
    }

    /// Stops some nodes, and starts them in this order. Whatever an intact one has must survive.
    pub(super) async fn restore(&mut self, restored: &[usize], stopped: &[usize], pause: Duration) -> Progress {
        let members = self.pick(usize::MAX);
        let application = self.application;
        self.create_table(NEWER, NEWER_N).await?;
        within(REACTION_MAX, async || application.put(members[0], NEWER, "kept").await).await?;
        self.rest().await;
        self.check_stream().await?;

        self.tell(&format!("restores {restored:?}, and starts {stopped:?}"));
        self.cluster.crash(stopped, false).await;
        for &node in stopped {
            if restored.contains(&node) {
                self.cluster.start_restored(node);
            } else {
                self.cluster.start(node);
            }
            sleep(pause).await;
        }
        for &node in restored {
            self.wait_until_refilled(node).await?;
        }
        if restored.len() == members.len() {
            return Ok(());
        }
        let found = within(REACTION_MAX, async || application.get(restored[0], NEWER, "kept", true).await).await;
        let is_kept = found.map_err(|error| format!("the table of an intact node is gone: {error}"))?;
        ensure(is_kept || restored.len() >= usize::from(NEWER_N), "the item of an intact node is gone")?;
        self.change_tables(TableChange::Drop { table: table_name(NEWER) }).await
    }
}
