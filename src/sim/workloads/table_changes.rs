//! Creates, alters and drops tables through random nodes during faults, and checks that the nodes
//! keep to their replies.
//!
//! ```text
//!   acknowledged change   stays in effect until the next change, unless a disk was rolled back
//!   refused change        never takes effect
//!   one revision          has the same content on every node, at every time
//!   everything healed     all nodes agree soon, and tables can be changed through each of
//!                         them, unless a disk was rolled back
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use slipring_client::CallError;
use slipring_item::{TableName, TableSchema};
use slipring_messages::client::ListTables;
use slipring_messages::metadata::{ChangeError, ChangeTables, DescribeMetadata};
use slipring_metadata::{Alteration, QuorumChoice, TableChange};
use slipring_wire::operation::BridgeRequest;
use tokio::time::{Instant, sleep};

use super::stage::Stage;
use crate::world::fault::Fault;
use crate::world::swarm::Plan;

/// After everything is healed, all nodes agree on the tables and accept changes within this time.
/// It allows for an election or two, and for readmitting a member with a new disk.
const RECOVERY_MAX: Duration = Duration::from_secs(40);

/// Whether a table is expected to exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TableState {
    Present,
    Absent,
    /// The last change got no reply, or its outcome was reported as unknown.
    Unknown,
}

/// The operator that changes tables.
pub(crate) struct TableChangeWorkload {
    stage: Stage,
    rng: StdRng,
    tables: BTreeMap<String, TableState>,
    /// For each revision, its digest and the first node that reported it.
    revisions: BTreeMap<u64, (u64, usize)>,
    /// Whether a disk may lose writes in this run, including committed metadata.
    may_forget: bool,
    /// Whether a voter may return with an old disk. It has then forgotten its votes, so majorities
    /// prove nothing and there are no guarantees.
    may_be_set_back: bool,
    created: u32,
}

impl TableChangeWorkload {
    pub(crate) fn new(stage: Stage, plan: &Plan, rng: StdRng) -> Self {
        let may_forget = plan.faults.iter().any(|fault| fault.makes_forget());
        let may_be_set_back = plan.faults.contains(&Fault::StaleDisk);
        let (tables, revisions) = (BTreeMap::new(), BTreeMap::new());
        Self { stage, rng, tables, revisions, may_forget, may_be_set_back, created: 0 }
    }

    /// Changes tables until the run ends.
    pub(crate) async fn work(mut self) -> Self {
        while !self.stage.over.get() {
            sleep(Duration::from_millis(self.rng.random_range(500..8_000))).await;
            let node = self.rng.random_range(0..self.stage.addresses.len());
            if self.rng.random_bool(0.4) {
                self.look(node).await;
            } else {
                self.change(node).await;
            }
        }
        self
    }

    async fn change(&mut self, node: usize) -> bool {
        let known = self.tables.iter().filter(|(_, standing)| **standing == TableState::Present);
        let known = known.map(|(name, _)| name.clone()).choose(&mut self.rng);
        let (name, change, after) = match (self.rng.random_range(0..10), known) {
            (0..3, Some(name)) => (name.clone(), named(&name, |table| TableChange::Drop { table }), TableState::Absent),
            (3..5, Some(name)) => {
                let w = QuorumChoice::Exactly(1);
                let alter =
                    |table| TableChange::Alter(Alteration { table, n: QuorumChoice::Keep, r: QuorumChoice::Keep, w });
                (name.clone(), named(&name, alter), TableState::Present)
            }
            _ => {
                self.created += 1;
                let name = format!("t{}", self.created);
                let create = |name| TableChange::Create(TableSchema { name, ..TableSchema::kv() });
                (name.clone(), named(&name, create), TableState::Present)
            }
        };
        let Some(change) = change else { return false };
        let before = self.tables.insert(name.clone(), TableState::Unknown).unwrap_or(TableState::Absent);
        let outcome = self.ask(node, &ChangeTables { change: change.clone() }).await;
        let standing = match &outcome {
            Some(Ok(_)) => after,
            Some(Err(CallError::Refused(ChangeError::Refused(_) | ChangeError::NoLeader))) => before,
            // Nothing was sent.
            None => before,
            Some(Err(_)) => TableState::Unknown,
        };
        self.stage.trace.tell(None, format!("operator: {change:?} through n{node}: {outcome:?}"));
        if let Some(Err(CallError::Refused(ChangeError::Refused(refused)))) = &outcome
            && !self.may_forget
            && before != TableState::Unknown
        {
            self.report(format!("{change:?} was refused although {name} was {before:?}: {refused}"));
        }
        self.tables.insert(name, standing);
        matches!(outcome, Some(Ok(_)))
    }

    /// Returns a node's revision and digest, and checks them against earlier replies.
    async fn look(&mut self, node: usize) -> Option<(u64, u64)> {
        let status = self.ask(node, &DescribeMetadata).await?.ok()?;
        let (digest, first) = *self.revisions.entry(status.epoch).or_insert((status.digest, node));
        if digest != status.digest && !self.may_forget {
            self.report(format!("n{first} and n{node} hold different metadata in revision {}", status.epoch));
        }
        Some((status.epoch, status.digest))
    }

    /// Checks that in the healed cluster all nodes agree, accept changes, and reflect all
    /// acknowledged changes.
    pub(crate) async fn conclude(mut self) {
        if self.may_be_set_back {
            return;
        }
        let nodes = self.stage.roster.serving();
        let healed = Instant::now();
        for node in &nodes {
            // A node that has left meanwhile need not answer.
            while self.stage.roster.serving().contains(node) && !self.change(*node).await {
                if healed.elapsed() > RECOVERY_MAX {
                    let said = self.describe_all().await;
                    return self.report(format!("tables cannot be changed through n{node}: {said}"));
                }
                sleep(Duration::from_millis(200)).await;
            }
        }
        loop {
            let mut said = BTreeSet::new();
            for node in self.stage.roster.serving() {
                said.insert(self.look(node).await);
            }
            if said.len() == 1 && said.first().is_some_and(Option::is_some) {
                break;
            }
            if healed.elapsed() > RECOVERY_MAX {
                let said = self.describe_all().await;
                return self.report(format!("the nodes do not come to hold the same metadata: {said}"));
            }
            sleep(Duration::from_millis(200)).await;
        }
        for node in nodes {
            // A node whose join was cancelled may be gone by now.
            if self.stage.roster.serves(node) {
                self.compare(node).await;
            }
        }
    }

    /// Whether a node leads the log of metadata, soon after everything is healed.
    pub(crate) async fn finds_a_leader(&mut self) -> bool {
        let healed = Instant::now();
        while healed.elapsed() < RECOVERY_MAX {
            for node in self.stage.roster.serving() {
                let status = self.ask(node, &DescribeMetadata).await.and_then(Result::ok);
                if status.is_some_and(|status| status.leader.is_some()) {
                    return true;
                }
            }
            sleep(Duration::from_millis(200)).await;
        }
        false
    }

    async fn describe_all(&mut self) -> String {
        let mut said = Vec::new();
        for node in self.stage.roster.serving() {
            let status = self.ask(node, &DescribeMetadata).await.and_then(Result::ok);
            said.push(format!("n{node}: {status:?}"));
        }
        said.join("; ")
    }

    async fn compare(&mut self, node: usize) {
        let Some(Ok(tables)) = self.ask(node, &ListTables).await else {
            return self.report(format!("n{node} does not list its tables"));
        };
        let listed: BTreeSet<&str> = tables.iter().map(|table| table.name.as_str()).collect();
        let mut wrong = Vec::new();
        for (name, standing) in &self.tables {
            let is_there = listed.contains(name.as_str());
            match standing {
                TableState::Present if !is_there && !self.may_forget => {
                    wrong.push(format!("n{node} has lost table {name}"))
                }
                TableState::Absent if is_there && !self.may_forget => {
                    wrong.push(format!("n{node} has table {name} again"))
                }
                _ => {}
            }
        }
        wrong.into_iter().for_each(|what| self.report(what));
    }

    async fn ask<M: BridgeRequest>(&mut self, node: usize, request: &M) -> Option<Result<M::Reply, CallError<M::Error>>>
    where
        M::Error: std::error::Error + 'static,
    {
        let nonce = self.rng.random();
        self.stage.ask("operator", node, nonce, request).await
    }

    fn report(&self, what: String) {
        self.stage.report(what);
    }
}

fn named(name: &str, change: impl FnOnce(TableName) -> TableChange) -> Option<TableChange> {
    TableName::new(name).ok().map(change)
}
