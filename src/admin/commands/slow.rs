//! `slow`: collects the latest slow and failed requests of all members.

use futures_util::future::join_all;
use slipring_messages::admin::DescribeNodes;
use slipring_messages::history::ReadSlowRequests;

use crate::answer::{Answer, Format};
use crate::cli::history_command::SlowArguments;
use crate::cli::usage::UsageError;
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::view::slow::SlowView;

pub(super) async fn run(session: &Session, arguments: &SlowArguments, format: Format) -> Result<Answer, Failure> {
    let members = session.link.ask(&DescribeNodes).await?;
    let reports = join_all(members.iter().map(|member| session.ask_member(member, &ReadSlowRequests))).await;
    let mut view = SlowView::new(members.iter().map(|member| member.name.to_string()).zip(reports));
    view.keep(arguments.node.as_deref(), arguments.id.as_deref());
    // The lists may still name a former member.
    if let Some(node) = &arguments.node
        && view.is_empty()
        && members.iter().all(|row| row.name.as_str() != node)
    {
        return Err(UsageError::Arguments { text: format!("`{node}` is not a member: see `nodes`") }.into());
    }
    let left_out = session.audience.limit(arguments.limit).map_or(0, |limit| view.truncate(limit as usize));
    let mut answer = Answer::of(&view, format);
    if arguments.id.is_some() {
        answer = answer.note("only requests with that id are listed");
    }
    if left_out > 0 {
        answer = answer.note(format!("{left_out} earlier ones are left out: raise `--limit`"));
        answer = answer.exit(session.audience.exit_at_limit(arguments.limit));
    }
    if !view.silent.is_empty() {
        answer = answer.note(format!("the requests through {} are unknown", view.silent.join(", ")));
    }
    Ok(answer)
}
