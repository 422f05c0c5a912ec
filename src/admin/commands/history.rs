//! `history` and `events`: collects what the members remember.

use futures_util::future::join_all;
use slipring_dynamo::history::intervals::Period;
use slipring_messages::admin::DescribeNodes;
use slipring_messages::history::{NodeHistory, ReadHistory, ReadKeptHistories};

use crate::answer::{Answer, Format};
use crate::cli::history_command::{EventsArguments, HistoryArguments};
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::view::history::ClusterHistory;

pub(super) async fn run(session: &Session, arguments: &HistoryArguments, format: Format) -> Result<Answer, Failure> {
    let history = collect(session, arguments.last, arguments.table.as_deref()).await?;
    Ok(history.gaps().into_iter().fold(Answer::of(&history.requests(), format), Answer::note))
}

pub(super) async fn events(session: &Session, arguments: &EventsArguments, format: Format) -> Result<Answer, Failure> {
    let history = collect(session, arguments.last, None).await?;
    Ok(history.silence().into_iter().fold(Answer::of(&history.events(), format), Answer::note))
}

pub async fn collect(session: &Session, period: Period, table: Option<&str>) -> Result<ClusterHistory, Failure> {
    let members = session.link.ask(&DescribeNodes).await?;
    let request = ReadHistory { period, table: table.map(str::to_owned) };
    let replies = join_all(members.iter().map(|member| session.ask_member(member, &request))).await;
    let is_partial = |reply: &Option<NodeHistory>| reply.as_ref().is_none_or(|it| it.uptime_ms < period.length_ms());
    let partial = members.iter().zip(&replies).filter(|(_, reply)| is_partial(reply));
    let kept = ReadKeptHistories::new(partial.map(|(member, _)| member.name.clone()).collect(), request);
    let keepers = members.iter().zip(&replies).filter(|(_, reply)| reply.is_some());
    let copies = join_all(keepers.map(|(member, _)| session.ask_member(member, &kept))).await;
    let mut history = ClusterHistory::new(period, members.iter().map(|member| member.name.to_string()).zip(replies));
    for (node, copy) in copies.into_iter().flatten().flatten() {
        history.complete(node.as_str(), copy);
    }
    Ok(history)
}
