//! What goes wrong in a run with an operator, and what the operator does about it.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use slipring_config::Config;
use slipring_dynamo::ring::topology::Phase;
use slipring_metadata::{Alteration, QuorumChoice, RingChange, StagedChange, TableChange};
use tokio::time::sleep;

use super::application::TABLES;
use super::procedures::{COPYING_MAX, Operator, Progress, REACTION_MAX, ensure, table_name, within};
use crate::world::defect::Defect;

/// The least N of the application's tables.
const N: usize = 3;

/// A larger cluster does not grow.
const GROWING_MEMBERS_MAX: usize = 5;

#[derive(Clone, Copy, Debug)]
enum Incident {
    Growth,
    CancelledGrowth,
    LostJoiner,
    LostMemberDuringGrowth,
    LostNodes,
    LostDisk,
    RolledBackDisk,
    RestoredDisks,
    FullDisks,
    CutLinks,
    OtherN,
}

impl Incident {
    /// Returns the incidents that a cluster of this size survives. The frequent ones come twice.
    fn possible_with(members: usize) -> Vec<Self> {
        let mut possible = vec![Self::FullDisks, Self::OtherN, Self::RestoredDisks, Self::RestoredDisks];
        if members <= GROWING_MEMBERS_MAX {
            possible.extend([Self::Growth, Self::CancelledGrowth, Self::LostJoiner]);
        }
        if members > 1 {
            possible.push(Self::LostNodes);
        }
        if members < N {
            possible.extend([Self::Growth, Self::CancelledGrowth]);
        } else {
            possible.extend([Self::LostMemberDuringGrowth, Self::LostNodes, Self::LostDisk, Self::RolledBackDisk]);
            possible.extend([Self::CutLinks; 2]);
        }
        possible
    }
}

impl Operator<'_> {
    pub(super) async fn handle_an_incident(&mut self) -> Progress {
        let members = self.pick(usize::MAX);
        let incident = *Incident::possible_with(members.len()).choose(&mut self.rng).expect("some are always possible");
        self.tell(&format!("{incident:?} among {members:?}"));
        let first_new = self.next_spare;
        let handled = match incident {
            Incident::Growth => self.grow().await.map(drop),
            Incident::CancelledGrowth => self.cancel_growth(&members).await,
            Incident::LostJoiner => self.lose_joiner().await,
            Incident::LostMemberDuringGrowth => self.lose_during_growth(members[0]).await,
            Incident::LostNodes => self.lose_nodes(&members).await,
            Incident::LostDisk => self.replace_disk(members[0]).await,
            Incident::RolledBackDisk => self.roll_back(members[0], members[1]).await,
            Incident::RestoredDisks => self.restore_twice(&members).await,
            Incident::FullDisks => self.fill_disks(&members).await,
            Incident::CutLinks => self.cut_links(members[0], &members[1..]).await,
            Incident::OtherN => self.change_n().await,
        };
        handled.map_err(|stuck| format!("{incident:?}: {stuck}"))?;
        // The new nodes may be in the middle of a move, and go on with it at full speed.
        self.restart(first_new..self.next_spare).await;
        self.finish_move().await.map_err(|stuck| format!("{incident:?}: {stuck}"))
    }

    async fn restart(&mut self, nodes: Range<usize>) {
        for node in nodes {
            self.cluster.crash(&[node], false).await;
            self.cluster.start(node);
        }
    }

    /// Sets `anti_entropy.records_per_s` for the nodes that start from now on.
    fn set_repair_rate(&mut self, records_per_s: u64) {
        self.cluster.configure(|config| config.anti_entropy.records_per_s = records_per_s);
    }

    /// Joins one or two nodes, and returns one of them once the move has made some progress.
    async fn grow(&mut self) -> Progress<usize> {
        let joiners = if self.rng.random_bool(0.6) { 2 } else { 1 };
        let percent = self.rng.random_range(0..=75);
        self.grow_by(joiners, percent).await
    }

    /// Joins nodes, and returns the first of them once this share of the partitions is copied.
    pub(super) async fn grow_by(&mut self, joiners: usize, percent: usize) -> Progress<usize> {
        // The joiners copy so slowly that the move can be interrupted, however few the items are.
        // But they must outrun a stream, whose records all go to one partition.
        let has_stream = self.stage.roster.newest().tables().iter().any(|table| table.stream().is_some());
        let seconds = if has_stream { 2 } else { 10 };
        let records_per_s = self.application.tally().acknowledged as u64 / seconds + 1;
        self.set_repair_rate(records_per_s);
        let first = self.next_spare;
        for _ in 0..joiners {
            self.stage_spare(None).await?;
        }
        self.set_repair_rate(Config::default().anti_entropy.records_per_s);
        self.commit().await?;
        let roster = &self.stage.roster;
        let copying = || roster.newest().topology().transition().map_or(0, |moving| moving.count(Phase::Copying));
        let left = copying() - copying() * percent / 100;
        within(COPYING_MAX, async || ensure(copying() <= left, "no partition moves")).await?;
        Ok(first)
    }

    /// Cancels the move, if it is still running forward.
    async fn cancel(&mut self) -> Progress {
        let known = self.stage.roster.newest();
        let Some(moving) = known.topology().transition() else { return Ok(()) };
        self.change_move(RingChange::Cancel { began: moving.began() }).await
    }

    async fn cancel_growth(&mut self, old_members: &[usize]) -> Progress {
        self.grow().await?;
        self.cancel_during_an_outage(old_members).await
    }

    /// An old member is down meanwhile, so that only the new ones have some writes.
    pub(super) async fn cancel_during_an_outage(&mut self, old_members: &[usize]) -> Progress {
        self.cluster.crash(&old_members[..1], false).await;
        self.rest().await;
        // This fails if the metadata log needs the old member's vote.
        let is_cancelled = self.cancel().await.is_ok();
        if is_cancelled && self.plan.defect == Some(Defect::SurvivorDoesNotCopy) && old_members.len() == 1 {
            self.claim_copies(old_members[0]).await?;
        }
        self.cluster.start(old_members[0]);
        // A node that has just started may not know of the move yet.
        self.change_tables(TableChange::barrier()).await?;
        self.cancel().await
    }

    /// Injects a defect: hands all partitions over to this node, as if it had copied them.
    async fn claim_copies(&mut self, node: usize) -> Progress {
        let roster = &self.stage.roster;
        let epoch = || roster.newest().topology().ring().epoch();
        let partitions: Vec<_> = roster.newest().topology().ring().partition_ids().collect();
        let node = roster.name(node);
        self.change_move(RingChange::Arrived { node, ring_epoch: epoch(), partitions: partitions.clone() }).await?;
        self.change_move(RingChange::Release { ring_epoch: epoch(), partitions }).await
    }

    async fn lose_joiner(&mut self) -> Progress {
        let joiner = self.grow().await?;
        self.lose(&[joiner]).await?;
        self.change_move(RingChange::DeclareLost { nodes: self.names(&[joiner]) }).await?;
        self.cancel().await?;
        self.replace_or_remove(&[joiner]).await
    }

    async fn lose_during_growth(&mut self, member: usize) -> Progress {
        self.grow().await?;
        self.lose_during_move(member).await
    }

    async fn lose_during_move(&mut self, member: usize) -> Progress {
        self.lose(&[member]).await?;
        self.change_move(RingChange::DeclareLost { nodes: self.names(&[member]) }).await?;
        self.replace_or_remove(&[member]).await
    }

    /// Two nodes may have the only copies of the latest writes, so only older ones are checked
    /// then.
    async fn lose_nodes(&mut self, members: &[usize]) -> Progress {
        let lost = &members[..self.rng.random_range(1..members.len().min(N))];
        if lost.len() > 1 {
            self.application.set_at_risk(true);
            self.rest().await;
        }
        self.lose(lost).await?;
        self.application.set_at_risk(false);
        let replacement = self.next_spare;
        self.replace_or_remove(lost).await?;
        if replacement < self.next_spare && self.rng.random_bool(0.4) {
            self.lose_during_move(replacement).await?;
        }
        Ok(())
    }

    /// Ends the membership of the lost nodes that the running move has left as members.
    pub(super) async fn replace_or_remove(&mut self, lost: &[usize]) -> Progress {
        self.finish_move().await?;
        let members: Vec<usize> = lost.iter().copied().filter(|node| self.stage.roster.is_member(*node)).collect();
        for dead in self.names::<Vec<_>>(&members) {
            if self.rng.random() {
                self.stage_spare(Some(dead)).await?;
            } else {
                self.change_ring(RingChange::Stage(StagedChange::Remove { dead })).await?;
            }
        }
        if members.is_empty() { Ok(()) } else { self.commit().await }
    }

    /// The rolled-back node and the one that is behind would be a majority without the latest
    /// writes.
    async fn roll_back(&mut self, node: usize, behind: usize) -> Progress {
        self.cluster.copy_disk(node);
        self.cluster.crash(&[behind], false).await;
        self.rest().await;
        self.cluster.crash(&[node], false).await;
        self.cluster.set_back(node);
        self.cluster.start(behind);
        self.cluster.start(node);
        within(REACTION_MAX, async || ensure(self.cluster.has_failed(node), "a rolled-back node still runs")).await?;
        self.replace_disk(node).await
    }

    /// While disks are full, every item must stay readable, and tables can be backed up or dropped.
    async fn fill_disks(&mut self, members: &[usize]) -> Progress {
        self.create_table("ballast", 3).await?;
        let full = &members[..self.rng.random_range(1..=members.len())];
        for node in full {
            self.cluster.disk(*node).storage.set_full(true);
        }
        self.write_probes_through(members[0]).await;
        sleep(Duration::from_secs(self.rng.random_range(0..10))).await;
        self.expect_reads_through(members[0]).await?;
        self.back_up_through(members[0]).await?;
        self.change_tables(TableChange::Drop { table: table_name("ballast") }).await?;
        for node in full {
            self.cluster.disk(*node).storage.set_full(false);
        }
        Ok(())
    }

    /// Cuts the links between two zones, or just one link. The `hub` still reaches all nodes, so
    /// every partition has a connected majority.
    async fn cut_links(&mut self, hub: usize, others: &[usize]) -> Progress {
        let others = if self.rng.random_bool(0.3) { &others[..2] } else { others };
        let (west, east) = others.split_at(others.len() / 2);
        self.cut_zones(hub, west, east).await
    }

    pub(super) async fn cut_zones(&mut self, hub: usize, west: &[usize], east: &[usize]) -> Progress {
        // The followers have not heard yet that these writes are committed.
        self.write_probes_through(hub).await;
        let addresses = &self.stage.addresses;
        for one in west {
            for other in east {
                self.stage.network.cut(&addresses[*one], &addresses[*other]);
                self.stage.network.cut(&addresses[*other], &addresses[*one]);
            }
        }
        self.tell(&format!("{west:?} are cut off from {east:?}"));
        self.rest().await;
        self.expect_progress_through(hub).await?;
        if let (&[one], &[other]) = (west, east) {
            // Five replicas have a quorum of three. Among three nodes, only the hub reaches it.
            let needs_all = self.has_wide_table() && self.stage.roster.serving().len() == N;
            let readers = if needs_all { vec![hub] } else { vec![one, other, hub] };
            for node in readers {
                self.expect_reads_through(node).await?;
                self.archive_through(node).await?;
                self.back_up_through(node).await?;
            }
        }
        self.rest().await;
        self.stage.network.heal_all();
        Ok(())
    }

    fn has_wide_table(&self) -> bool {
        self.stage.table(TABLES[1]).is_some_and(|table| table.n == Some(5))
    }

    async fn change_n(&mut self) -> Progress {
        let n = QuorumChoice::Exactly(if self.has_wide_table() { 3 } else { 5 });
        let alteration = Alteration { table: table_name(TABLES[1]), n, r: QuorumChoice::Keep, w: QuorumChoice::Keep };
        self.change_tables(TableChange::Alter(alteration)).await
    }
}
