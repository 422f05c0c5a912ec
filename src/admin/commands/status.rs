//! `status`: the state of the connected node, and of the other members' disks, backups and
//! certificates.

use futures_util::future::join_all;

use crate::admin::answer::{Answer, Format};
use crate::admin::connection::session::Session;
use crate::admin::failure::Failure;
use crate::admin::view::metrics::MetricsView;
use crate::admin::view::status::{DiskRow, StatusView, clocks, conversion_advice};
use crate::messages::admin::{
    BACKUP_WARNING, DescribeNodes, DescribeStatus, NodeRow, ReadMetrics, Status, TLS_WARNING,
};
use crate::messages::metadata::DescribeMetadata;
use crate::messages::repair::{DescribeRepair, RefillStatus};

pub(crate) async fn run(session: &Session, format: Format) -> Result<Answer, Failure> {
    Ok(Answer::of(&view(session).await?, format))
}

/// Clock offsets come from the node's metrics, because the status reply of an earlier version has
/// no field for them.
pub(crate) async fn view(session: &Session) -> Result<StatusView, Failure> {
    let mut status = session.link.ask(&DescribeStatus).await?;
    let metrics = MetricsView::new(&session.link.ask(&ReadMetrics).await?, Some("slipring_clock_"));
    let nodes = session.link.ask(&DescribeNodes).await?;
    let refills = join_all(nodes.iter().map(|row| refill_of(session, row))).await;
    let other_rows = || nodes.iter().filter(|row| !row.this_node);
    let others = join_all(other_rows().map(|row| session.ask_member(row, &DescribeStatus))).await;
    let silent = other_rows().zip(&others).filter(|(_, status)| status.is_none());
    status.warnings.extend(join_all(silent.map(|(row, _)| session.tls_warning(row))).await.into_iter().flatten());
    let mut disks: Vec<DiskRow> = others.iter().flatten().chain([&status]).map(disk).collect();
    let warnings = others.into_iter().flatten().flat_map(|other| other.warnings);
    status
        .warnings
        .extend(warnings.filter(|warning| warning.starts_with(BACKUP_WARNING) || warning.starts_with(TLS_WARNING)));
    disks.sort_by(|a, b| a.node.cmp(&b.node));
    let advice = conversion_advice(&session.tables().await?);
    let mut view = StatusView { clocks: clocks(&metrics), disks, advice, ..status.into() };
    view.warnings.extend(refills.into_iter().flatten());
    view.warnings.extend(too_few_voters(view.members, session.link.ask(&DescribeMetadata).await?.voters.len()));
    Ok(view)
}

/// A node with a new disk votes again only once it has caught up with the metadata log.
fn too_few_voters(members: u32, voters: usize) -> Option<String> {
    (members >= 3 && voters < 3).then(|| {
        format!("only {voters} of {members} members vote on tables and members: stop no other node until `metadata` shows three voters")
    })
}

/// Returns a warning if the member is being refilled, because stopping another node would then stop
/// reads.
async fn refill_of(session: &Session, row: &NodeRow) -> Option<String> {
    let RefillStatus { partitions_left, waits_for } = session.ask_member(row, &DescribeRepair).await?.refill?;
    let names: Vec<String> = waits_for.iter().map(ToString::to_string).collect();
    let advice = match names.is_empty() {
        true => "stop no other node until it has fetched them".to_owned(),
        false => format!("it waits for {}, which must come back or be replaced", names.join(", ")),
    };
    Some(format!("{} has lost its disk and answers no reads of {partitions_left} partition(s): {advice}", row.name))
}

fn disk(status: &Status) -> DiskRow {
    DiskRow {
        node: status.node.to_string(),
        used_bytes: status.disk_used_bytes,
        free_bytes: status.disk_free_bytes,
        read_only: status.read_only,
    }
}

#[cfg(test)]
mod tests {
    use super::too_few_voters;

    #[test]
    fn a_cluster_that_cannot_lose_a_voter_is_warned() {
        assert!(too_few_voters(3, 2).unwrap().starts_with("only 2 of 3 members vote"));
        assert_eq!([too_few_voters(1, 1), too_few_voters(3, 3), too_few_voters(7, 4)], [None, None, None]);
    }
}
