//! `history` and `events`: collects what the members remember.

use futures_util::future::join_all;
use slipring_dynamo::history::intervals::Period;
use slipring_messages::admin::{DescribeNodes, DescribeStatus, NodeRow};
use slipring_messages::history::{NodeHistory, ReadHistory};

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
    let replies = join_all(members.iter().map(|member| of_member(session, member, &request))).await;
    Ok(ClusterHistory::new(period, members.iter().map(|member| member.name.to_string()).zip(replies)))
}

async fn of_member(session: &Session, member: &NodeRow, request: &ReadHistory) -> Option<NodeHistory> {
    // An early version would close the connection, which other requests share.
    if session.ask_member(member, &DescribeStatus).await?.is_of_early_version() {
        return None;
    }
    session.ask_member(member, request).await
}
