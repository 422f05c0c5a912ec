//! Asks a quorum which partitions hold anything of a table, and where their logs end.
//!
//! A scan then skips the vacant partitions. And one replica can answer a long consistent read of a
//! leader table, once it has caught up with those ends. `dynamo::leaders` has the argument. A
//! survey takes a round trip, so a short read does without it.

use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::future::join_all;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::indexes::merge::Cover;
use slipring_dynamo::indexes::partition_set::PartitionSet;
use slipring_dynamo::leaders::log::Position;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::replicas::read_kind::ReadKind;
use slipring_dynamo::ring::PartitionId;
use slipring_messages::TraceId;
use slipring_messages::replica::ReadReplicaError;
use slipring_messages::sift::{Occupied, SurveyPartitions};

use super::coordination::{Coordination, Replicas, Terms, ask};
use super::hedged_reads::{ask_tracked, read_cover, tracked};
use super::sources::{Alone, Sources};

/// What replicas have held at some time after a request began.
pub(super) struct Survey {
    trace: TraceId,
    /// The name under which the table is stored.
    table: String,
    terms: Terms,
    /// Whether current replicas answer alone.
    trusts_current: bool,
    known: PartitionSet,
    /// The most recent end of each known partition that is not vacant.
    ends: BTreeMap<PartitionId, Position>,
}

impl Survey {
    /// Returns `None` if a survey would prove nothing.
    pub(super) fn new(
        cx: &Coordination,
        trace: TraceId,
        table: &str,
        terms: Terms,
        trusts_current: bool,
    ) -> Option<Self> {
        let is_settled = !cx.is_newer && cx.view.topology.transition().is_none();
        let is_possible = is_settled && cx.view.feature_level >= FeatureLevel::SIFTED_READS && !terms.awaits_leader();
        let (known, ends) = Default::default();
        is_possible.then(|| Self { trace, table: table.to_owned(), terms, trusts_current, known, ends })
    }

    /// Whether a replica that has caught up with the ends may answer instead of several.
    pub(super) fn spares_replicas(&self, cx: &Coordination) -> bool {
        let Some(table) = cx.view.stored_table(&self.table) else { return false };
        let logs_have_all = table.leadership().is_some_and(|leadership| leadership.conversion.is_none());
        logs_have_all && self.terms.awaits_log() && !self.trusts_current && cx.view.quorum_for(Some(table)).r() > 1
    }

    /// Asks about the partitions that are not known yet. Returns whether all are known now.
    pub(super) async fn learn(&mut self, cx: &Coordination, partitions: &PartitionSet) -> bool {
        let partitions = partitions.without(&self.known);
        if cx.is_newer || partitions.is_empty() {
            return !cx.is_newer;
        }
        let alone = match cx.view.stored_table(&self.table) {
            Some(table) if self.trusts_current => Alone::if_current(cx, table, &partitions),
            _ => Alone::Never,
        };
        let sources =
            Sources { kind: ReadKind::Survey, table: self.table.clone(), partitions, terms: self.terms, alone };
        let Some(first) = sources.missing(cx, &Cover::new()) else { return false };
        let covered =
            read_cover(cx, &sources, Cover::new(), first, |node, partitions| self.ask(cx, node, partitions)).await;
        if covered.outcome.is_err() {
            return false;
        }
        for (partition, end) in covered.answers.into_iter().flat_map(|(_, _, occupied)| occupied) {
            let latest = self.ends.entry(partition).or_default();
            *latest = end.max(*latest);
        }
        self.known.add_all(&sources.partitions);
        true
    }

    pub(super) fn is_vacant(&self, partition: PartitionId) -> bool {
        self.known.contains(partition) && !self.ends.contains_key(&partition)
    }

    /// Returns the ends of these partitions, which are known.
    pub(super) fn ends_of(&self, partitions: &PartitionSet) -> Occupied {
        assert!(partitions.is_within(&self.known), "a replica answers alone only after a survey");
        partitions.iter().map(|partition| (partition, self.ends.get(&partition).copied().unwrap_or_default())).collect()
    }

    async fn ask(
        &self,
        cx: &Coordination,
        node: NodeId,
        partitions: PartitionSet,
    ) -> Result<Occupied, ReadReplicaError> {
        let survey = SurveyPartitions { trace: self.trace, epoch: cx.epoch(), table: self.table.clone(), partitions };
        if node == cx.view.local {
            return tracked(cx, ReadKind::Survey, &node, survey_shards(Rc::clone(&cx.replicas), survey)).await;
        }
        let recipient = cx.replicas.peers.get(&node).map(|peer| &peer.survey);
        ask_tracked(cx, ReadKind::Survey, &node, recipient, survey).await
    }
}

/// Serves a survey from those of this node's shards that it concerns.
pub(super) async fn survey_shards(
    replicas: Rc<Replicas>,
    survey: SurveyPartitions,
) -> Result<Occupied, ReadReplicaError> {
    let is_concerned = |shard: &usize| survey.partitions.iter().any(|partition| replicas.shard_of(partition) == *shard);
    let shards = (0..replicas.shards.len()).filter(is_concerned);
    let replies = join_all(shards.map(|shard| ask(Some(&replicas.shards[shard].survey), survey.clone()))).await;
    let mut occupied = Occupied::new();
    for reply in replies {
        occupied.extend(reply?);
    }
    Ok(occupied)
}
