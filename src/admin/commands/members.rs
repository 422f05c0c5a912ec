//! `cluster …`: change the members.

use crate::admin::answer::{Answer, Format};
use crate::admin::cli::command::{ClusterCommand, RecoverArguments, ReplaceArguments};
use crate::admin::cli::usage::UsageError;
use crate::admin::connection::session::Session;
use crate::admin::failure::Failure;
use crate::admin::view::plan::{NothingStagedView, PlanView};
use crate::admin::view::rebalance::RebalanceView;
use crate::admin::view::recovery::RecoveryView;
use crate::dynamo::node_id::NodeId;
use crate::item::TableSchema;
use crate::messages::admin::DescribeStatus;
use crate::messages::balancing::{Rebalance, Verdict};
use crate::messages::metadata::RecoverMetadata;
use crate::messages::ring::{ChangeRing, CommitPlan, DescribePlan, StageNode};
use crate::metadata::{RingChange, StagedChange};

pub(crate) async fn run(session: &Session, command: &ClusterCommand, format: Format) -> Result<Answer, Failure> {
    match command {
        ClusterCommand::Join { address } => stage_node(session, address, None, format).await,
        ClusterCommand::Replace(ReplaceArguments { dead, with }) => {
            stage_node(session, with, Some(node(dead)?), format).await
        }
        ClusterCommand::Leave { node: name } => stage(session, StagedChange::Leave { node: node(name)? }, format).await,
        ClusterCommand::Weight { node: name, weight } => {
            stage(session, StagedChange::Reweigh { node: node(name)?, weight: *weight }, format).await
        }
        ClusterCommand::Rebalance => rebalance(session, format).await,
        ClusterCommand::Plan => plan(session, format).await,
        ClusterCommand::Commit => commit(session, format).await,
        ClusterCommand::Recover(arguments) => recover(session, arguments, format).await,
        ClusterCommand::Abort => {
            session.link.change(&ChangeRing { change: RingChange::Abort }).await?;
            Ok(Answer::of(&NothingStagedView::default(), format))
        }
    }
}

async fn stage_node(
    session: &Session,
    address: &str,
    replaces: Option<NodeId>,
    format: Format,
) -> Result<Answer, Failure> {
    let who = session.link.change(&StageNode { address: address.to_owned(), replaces: replaces.clone() }).await?;
    let what = match replaces {
        Some(dead) => format!("{who} at {address} is staged to take the place of {dead}"),
        None => format!("{who} at {address} is staged to join"),
    };
    Ok(plan(session, format).await?.note(what))
}

async fn stage(session: &Session, change: StagedChange, format: Format) -> Result<Answer, Failure> {
    session.link.change(&ChangeRing { change: RingChange::Stage(change) }).await?;
    plan(session, format).await
}

async fn plan(session: &Session, format: Format) -> Result<Answer, Failure> {
    let plan = session.link.send(&DescribePlan).await?;
    let loss = loss_by_replacement(session, &plan.staged).await?;
    let answer = loss.into_iter().fold(Answer::of(&PlanView::from(plan), format), Answer::note);
    Ok(answer.note("nothing moves yet: `cluster commit` does this, `cluster abort` forgets it"))
}

/// Warns if a node is to be replaced that holds the only copy of some items.
async fn loss_by_replacement(session: &Session, staged: &[StagedChange]) -> Result<Option<String>, Failure> {
    let Some(StagedChange::Replace { dead, .. }) = staged.iter().find(|it| matches!(it, StagedChange::Replace { .. }))
    else {
        return Ok(None);
    };
    let (tables, [default_n, ..]) = (session.tables().await?, session.link.ask(&DescribeStatus).await?.quorum);
    let unreplicated: Vec<&TableSchema> = tables.iter().filter(|table| table.n.unwrap_or(default_n) == 1).collect();
    Ok((!unreplicated.is_empty()).then(|| {
        let names = TableSchema::list_briefly(&unreplicated);
        format!("warning: tables with N = 1 ({names}) have no other replica of the items on {dead}, which are lost or revert to older versions: if its disk is intact, start it and use `cluster leave`")
    }))
}

/// Stages a rebalancing. Having nothing to balance is not an error.
async fn rebalance(session: &Session, format: Format) -> Result<Answer, Failure> {
    let told = session.link.change(&Rebalance { stage: true }).await?;
    if told.verdict != Verdict::Staged {
        return Ok(Answer::of(&RebalanceView::new(told, None), format));
    }
    let plan = session.link.send(&DescribePlan).await?;
    let answer = Answer::of(&RebalanceView::new(told, Some(plan)), format);
    Ok(answer.note("nothing moves yet: `cluster commit` does this, `cluster abort` forgets it"))
}

/// Commits the current plan, and shows it.
async fn commit(session: &Session, format: Format) -> Result<Answer, Failure> {
    let plan = session.link.send(&DescribePlan).await?;
    let loss = loss_by_replacement(session, &plan.staged).await?;
    session.link.change(&CommitPlan { planned_at: plan.planned_at }).await?;
    let answer = loss.into_iter().fold(Answer::of(&PlanView::from(plan), format), Answer::note);
    Ok(answer.note("partitions begin to move: `watch 2 tasks` shows how far they are"))
}

async fn recover(session: &Session, arguments: &RecoverArguments, format: Format) -> Result<Answer, Failure> {
    let lost = arguments.lost.iter().map(|name| node(name)).collect::<Result<Vec<_>, _>>()?;
    let confirm = arguments.confirm.as_deref().map(node).transpose()?;
    let told = session.link.change(&RecoverMetadata { lost, confirm }).await?;
    let note = match (told.is_done, arguments.lost.join(",").as_str()) {
        (true, _) => {
            "members and tables can be changed again; `cluster replace` gives the partitions of lost nodes to new ones"
                .to_owned()
        }
        (false, "") => format!("nothing has changed yet: `cluster recover --confirm {}` does this", told.node),
        (false, lost) => {
            format!("nothing has changed yet: `cluster recover --lost {lost} --confirm {}` does this", told.node)
        }
    };
    Ok(Answer::of(&RecoveryView::from(told), format).note(note))
}

fn node(name: &str) -> Result<NodeId, UsageError> {
    Ok(NodeId::new(name)?)
}
