//! Sees to it that each history is held by its node and by that node's keepers.
//!
//! A holder gives a history whole to each other holder, once. After that, only the history's own
//! node sends its readings and its events. A node that starts asks all members to give it anew
//! what it is to hold, so a rolling restart loses nothing.

use std::collections::{BTreeMap, BTreeSet};

use actix::{ActorFutureExt as _, AsyncContext as _, Context, Handler, WrapFuture as _};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::history::events::{Event, EventLog};
use slipring_dynamo::history::intervals::{Intervals, Period, Reading};
use slipring_dynamo::history::keepers::keepers_of;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::LinkError;
use slipring_messages::admin::AdminError;
use slipring_messages::batched::{Answers, Batched};
use slipring_messages::cluster::View;
use slipring_messages::history::{KeepHistory, NodeHistory, ReadKeptHistories, RecallHistory, ShareReading};

use super::HistoryRecorder;

/// A message has this many intervals, which are about a megabyte at most.
const INTERVALS_PER_PART: usize = 32;

#[derive(Default)]
pub(super) struct Copies {
    /// The histories of other nodes.
    kept: BTreeMap<NodeId, Kept>,
    /// By a history's node and another holder: the time until which that holder was given it.
    given: BTreeMap<(NodeId, NodeId), u64>,
    /// The members that know that this node has started.
    reminded: BTreeSet<NodeId>,
}

#[derive(Default)]
struct Kept {
    intervals: Intervals,
    events: EventLog,
}

/// Returns the node and its keepers.
fn holders<'a>(view: &'a View, node: &'a NodeId) -> Vec<&'a NodeId> {
    let members = Vec::from_iter(view.members.iter().map(|known| &known.member));
    let mut holders = keepers_of(node, &members);
    holders.push(node);
    holders
}

fn is_reachable_peer(view: &View, node: &NodeId) -> bool {
    *node != view.local && view.is_member(node) && view.reachable.contains(node)
}

impl HistoryRecorder {
    /// A reading that is lost leaves a gap in the copy.
    pub(super) fn share(&self, reading: &Reading) {
        let view = &self.view;
        for keeper in holders(view, &view.local).into_iter().filter(|node| is_reachable_peer(view, node)) {
            let shared = ShareReading {
                from: view.local.clone(),
                at_ms: reading.at_ms,
                measured_ms: reading.measured_ms,
                counts: reading.counts.clone().into_iter().collect(),
                latencies: reading.latencies.clone(),
            };
            self.cluster.deliver(keeper, Batched { requests: vec![shared], answers: Answers::ignored() });
        }
    }

    /// Gives each reachable holder what it lacks, and asks for what this node lacks.
    pub(super) fn exchange(&mut self, ctx: &mut Context<Self>) {
        let view = self.view.clone();
        if view.feature_level < FeatureLevel::SAFE_DEFAULTS {
            return;
        }
        for peer in view.reachable.iter().filter(|node| is_reachable_peer(&view, node)) {
            self.remind(peer, ctx);
        }
        let held = Vec::from_iter(self.copies.kept.keys().chain([&view.local]).cloned());
        for node in &held {
            for holder in holders(&view, node).into_iter().filter(|holder| is_reachable_peer(&view, holder)) {
                self.give(node, holder, ctx);
            }
        }
    }

    fn remind(&mut self, peer: &NodeId, ctx: &mut Context<Self>) {
        if !self.copies.reminded.insert(peer.clone()) {
            return;
        }
        let asked = self.cluster.ask(peer, RecallHistory { from: self.view.local.clone() });
        let peer = peer.clone();
        ctx.spawn(asked.into_actor(self).map(move |answer, recorder, _| {
            if answer.is_err() {
                recorder.copies.reminded.remove(&peer);
            }
        }));
    }

    /// After a failure, the next exchange gives the whole history again.
    fn give(&mut self, node: &NodeId, holder: &NodeId, ctx: &mut Context<Self>) {
        let pair = (node.clone(), holder.clone());
        let given_until_ms = self.copies.given.insert(pair.clone(), self.cluster.now_ms());
        let parts = self.parts_of(node, given_until_ms);
        if parts.is_empty() {
            return;
        }
        let (cluster, holder) = (self.cluster.clone(), holder.clone());
        let sending = async move {
            for part in parts {
                cluster.ask(&holder, part).await?;
            }
            Ok::<(), LinkError>(())
        };
        ctx.spawn(sending.into_actor(self).map(move |sent, recorder, _| {
            if sent.is_err() {
                recorder.copies.given.remove(&pair);
            }
        }));
    }

    /// Returns what a holder lacks that was given the history until this time.
    fn parts_of(&self, node: &NodeId, given_until_ms: Option<u64>) -> Vec<KeepHistory> {
        let now_ms = self.cluster.now_ms();
        let since_ms = given_until_ms.unwrap_or(now_ms.saturating_sub(Period::Day.length_ms()));
        let (intervals, mut events): (_, Vec<Event>) = match self.copies.kept.get(node) {
            Some(_) if given_until_ms.is_some() => return Vec::new(),
            Some(kept) => (&kept.intervals, kept.events.since(since_ms)),
            None => (&self.intervals, self.cluster.metrics().history.events_since(since_ms)),
        };
        // An event from a clock that was ahead would be sent again and again.
        events.retain(|event| event.at_ms <= now_ms);
        let part = |intervals, events| KeepHistory { node: node.clone(), intervals, events };
        let mut parts = Vec::from_iter((!events.is_empty()).then(|| part(Vec::new(), events)));
        if given_until_ms.is_none() {
            let copies = intervals.copies(now_ms);
            parts.extend(copies.chunks(INTERVALS_PER_PART).map(|chunk| part(chunk.to_vec(), Vec::new())));
        }
        parts
    }

    /// Forgets the histories that other members keep now. A former member's stays for its day.
    pub(super) fn follow_members(&mut self) {
        let (view, now_ms) = (&self.view, self.cluster.now_ms());
        let Copies { kept, given, reminded } = &mut self.copies;
        kept.retain(|node, kept| match view.ring().member(node) {
            Some(_) => holders(view, node).contains(&&view.local),
            None => !kept.intervals.points(Period::Day, None, now_ms).is_empty(),
        });
        let is_held = |node: &NodeId| *node == view.local || kept.contains_key(node);
        given.retain(|(node, holder), _| is_held(node) && holders(view, node).contains(&holder));
        reminded.retain(|node| view.is_member(node));
    }
}

impl Handler<Batched<RecallHistory>> for HistoryRecorder {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<RecallHistory>, ctx: &mut Self::Context) {
        for (at, RecallHistory { from }) in requests.into_iter().enumerate() {
            self.copies.given.retain(|(_, holder), _| *holder != from);
            answers.give(at, Ok(()));
        }
        self.exchange(ctx);
    }
}

impl Handler<Batched<KeepHistory>> for HistoryRecorder {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<KeepHistory>, _: &mut Self::Context) {
        for (at, KeepHistory { node, intervals, events }) in requests.into_iter().enumerate() {
            let known = if node == self.view.local {
                self.cluster.metrics().history.recall(events);
                &mut self.intervals
            } else {
                let kept = self.copies.kept.entry(node).or_default();
                kept.events.merge(events);
                &mut kept.intervals
            };
            intervals.into_iter().for_each(|copy| known.merge(copy));
            answers.give(at, Ok(()));
        }
    }
}

impl Handler<Batched<ShareReading>> for HistoryRecorder {
    type Result = ();

    fn handle(&mut self, Batched { requests, answers }: Batched<ShareReading>, _: &mut Self::Context) {
        for (at, ShareReading { from, at_ms, measured_ms, counts, latencies }) in requests.into_iter().enumerate() {
            let reading =
                Reading { at_ms, measured_ms, counts: counts.into_iter().collect(), latencies, ..Reading::default() };
            self.copies.kept.entry(from).or_default().intervals.keep(reading);
            answers.give(at, Ok(()));
        }
    }
}

impl Handler<ReadKeptHistories> for HistoryRecorder {
    type Result = Result<BTreeMap<NodeId, NodeHistory>, AdminError>;

    fn handle(&mut self, asked: ReadKeptHistories, _: &mut Self::Context) -> Self::Result {
        let (now_ms, period, table) = (self.cluster.now_ms(), asked.read.period, asked.read.table.as_deref());
        let copy = |Kept { intervals, .. }: &Kept| NodeHistory {
            points: intervals.points(period, table, now_ms),
            totals: intervals.totals(period, table, now_ms),
            ..NodeHistory::default()
        };
        let wanted =
            self.copies.kept.iter().filter(|(node, _)| asked.nodes.contains(node) || !self.view.is_member(node));
        Ok(wanted.map(|(node, kept)| (node.clone(), copy(kept))).collect())
    }
}
