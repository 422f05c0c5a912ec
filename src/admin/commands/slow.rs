//! `slow`: collects the latest slow and failed requests of all members.

use futures_util::future::join_all;
use slipring_messages::admin::{DescribeNodes, DescribeStatus, NodeRow};
use slipring_messages::history::{ReadSlowRequests, SlowReport};

use crate::answer::{Answer, Format};
use crate::cli::history_command::SlowArguments;
use crate::cli::usage::UsageError;
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::view::slow::SlowView;

/// A member of this version hangs up on a request for details.
const VERSION_WITHOUT_DETAILS: &str = "0.7.";

pub(super) async fn run(session: &Session, arguments: &SlowArguments, format: Format) -> Result<Answer, Failure> {
    let view = collect(session, arguments).await?;
    let mut answer = Answer::of(&view, format);
    if arguments.id.is_some() {
        answer = answer.note("only requests with that id are listed");
    }
    if view.earlier > 0 {
        answer = answer.note(format!("{} earlier ones are left out: raise `--limit`, or use `--skip`", view.earlier));
        answer = answer.exit(session.audience.exit_at_limit(arguments.limit));
    }
    Ok(view.silence().into_iter().fold(answer, Answer::note))
}

pub async fn collect(session: &Session, arguments: &SlowArguments) -> Result<SlowView, Failure> {
    let members = session.link.ask(&DescribeNodes).await?;
    let reports = join_all(members.iter().map(|member| report_of(session, member))).await;
    let mut view = SlowView::new(members.iter().map(|member| member.name.to_string()).zip(reports), arguments.keys);
    view.keep(arguments.node.as_deref(), arguments.id.as_deref());
    // The lists may still name a former member.
    if let Some(node) = &arguments.node
        && view.is_empty()
        && members.iter().all(|row| row.name.as_str() != node)
    {
        return Err(UsageError::Arguments { text: format!("`{node}` is not a member: see `nodes`") }.into());
    }
    if let Some(text) = &arguments.search {
        view.search(text);
    }
    view.page(arguments.skip, session.audience.limit(arguments.limit).map_or(usize::MAX, |limit| limit as usize));
    Ok(view)
}

async fn report_of(session: &Session, member: &NodeRow) -> Option<SlowReport> {
    let status = session.ask_member(member, &DescribeStatus).await?;
    let wants_details = !status.version.starts_with(VERSION_WITHOUT_DETAILS);
    session.ask_member(member, &ReadSlowRequests { wants_details }).await
}
