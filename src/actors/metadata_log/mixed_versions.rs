//! Keeps leader tables out of the metadata until every member knows them. An older version would
//! skip such a command, and go on writing the table without its leader.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::actors::bridge::peer_register::PeerRegister;
use crate::dynamo::node_id::NodeId;
use crate::item::TableSchema;
use crate::metadata::{CommandError, Metadata, TableChange};

/// A node has met all running members this long after its start.
const MEETING_MAX: Duration = Duration::from_secs(5);

const LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// Like [`understood_by_all`], but a node that has just `started` waits until it has met the other
/// members. Otherwise the first table of a new cluster would often be left without leaders.
pub(super) async fn once_versions_are_known(
    change: TableChange,
    metadata: &Metadata,
    local: &NodeId,
    register: &PeerRegister,
    started: Instant,
) -> Result<TableChange, CommandError> {
    loop {
        let has_met_all = metadata.members().keys().all(|node| node == local || register.knows_lives(node));
        let understood = understood_by_all(change.clone(), metadata, local, register);
        if has_met_all || started.elapsed() >= MEETING_MAX || understood.as_ref() == Ok(&change) {
            return understood;
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// Returns the change in a form that all members understand.
fn understood_by_all(
    change: TableChange,
    metadata: &Metadata,
    local: &NodeId,
    register: &PeerRegister,
) -> Result<TableChange, CommandError> {
    // An older version cannot read metadata with a leader table, so it cannot be a member then.
    if metadata.tables().iter().any(TableSchema::has_leader) {
        return Ok(change);
    }
    let behind = metadata.members().keys().filter(|node| *node != local && !register.knows_leader_tables(node));
    let nodes: Vec<String> = behind.map(ToString::to_string).collect();
    if nodes.is_empty() {
        return Ok(change);
    }
    without_leaders(change).ok_or(CommandError::LeaderTablesUnknown { nodes })
}

/// The DynamoDB API has no word for a table's mode, so its tables fall back to `lww`. Returns
/// `None` for any other change that needs leaders.
fn without_leaders(change: TableChange) -> Option<TableChange> {
    match change {
        TableChange::Create(mut schema) if schema.has_leader() => {
            schema.settings.later.leadership = None;
            (schema.settings.created_ms > 0).then_some(TableChange::Create(schema))
        }
        TableChange::Guarded { bindings, changes } => {
            let changes = changes.into_iter().map(without_leaders).collect::<Option<_>>()?;
            Some(TableChange::Guarded { bindings, changes })
        }
        TableChange::ConvertToLeader { .. }
        | TableChange::ConversionStageDone(_)
        | TableChange::CreateWithStream(..)
        | TableChange::OpenStream { .. }
        | TableChange::CloseStream { .. }
        | TableChange::DropClosedStream { .. } => None,
        other => Some(other),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::understood_by_all;
    use crate::actors::bridge::peer_register::{Dialled, PeerRegister};
    use crate::dynamo::failure_detection::lives::{Claim, Knock};
    use crate::dynamo::node_id::NodeId;
    use crate::dynamo::replicas::copies::Quorum;
    use crate::dynamo::ring::Member;
    use crate::dynamo::ring::claim::claim;
    use crate::item::{Conflict, TableName, TableSchema};
    use crate::metadata::{Command, CommandError, Enrolled, MemberAddress, Metadata, TableChange};
    use crate::wire::outbox::Outbox;

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn founded() -> Metadata {
        let members = ["a", "b", "c"].map(|name| Member { id: node(name), zone: None, weight: 1 });
        let enrol = |(member, log_id): (&Member, u64)| Enrolled {
            known: MemberAddress { member: member.clone(), address: member.id.to_string() },
            log_id,
        };
        let (ring, quorum) = (claim(None, &members, 8, 3).unwrap(), Quorum::new(3, 2, 2).unwrap());
        Metadata::founded(members.iter().zip(1..).map(enrol).collect(), ring, quorum)
    }

    /// Checks a change on node `a`. Each of `peers` has connected, and knows leader tables or not.
    fn checked(change: TableChange, metadata: &Metadata, peers: &[(&str, bool)]) -> Result<TableChange, CommandError> {
        let register = Arc::new(PeerRegister::default());
        for &(name, knows_leader_tables) in peers {
            let claim = Claim { generation: 7, held_ms: 0, port: 7400, link: 0, knows_leader_tables };
            let knock = Knock { claim, address: name.to_owned(), born_by: register.now(), alive_at: register.now() };
            assert!(register.enter(&node(name), &knock, Dialled::There, &Outbox::new(1 << 20)).is_ok());
        }
        understood_by_all(change, metadata, &node("a"), &register)
    }

    /// Only the DynamoDB API gives a table a time of creation.
    fn lww(created_ms: u64) -> TableSchema {
        let mut table =
            TableSchema { name: TableName::new("orders").unwrap(), conflict: Conflict::Lww, ..TableSchema::kv() };
        table.settings.created_ms = created_ms;
        table
    }

    #[actix::test]
    async fn a_change_that_asks_for_leaders_is_refused_until_every_member_knows_them() {
        for change in [TableChange::Create(lww(0).with_leader()), TableChange::ConvertToLeader { table: lww(0).name }] {
            let with = |peers: &[(&str, bool)]| checked(change.clone(), &founded(), peers);
            let waits_for_c = Err(CommandError::LeaderTablesUnknown { nodes: vec!["c".to_owned()] });
            assert_eq!(with(&[("b", true)]), waits_for_c);
            assert_eq!(with(&[("b", true), ("c", false)]), waits_for_c);
            assert_eq!(with(&[("b", true), ("c", true)]), Ok(change.clone()));
        }
    }

    #[actix::test]
    async fn a_table_of_the_dynamodb_api_falls_back_to_lww() {
        let (asked, made) = (TableChange::Create(lww(1).with_leader()), TableChange::Create(lww(1)));
        assert_eq!(checked(asked.clone(), &founded(), &[]), Ok(made.clone()));
        let guarded = |change| TableChange::Guarded {
            bindings: Vec::new(),
            changes: vec![TableChange::Drop { table: lww(1).name }, change],
        };
        assert_eq!(checked(guarded(asked), &founded(), &[]), Ok(guarded(made)));
    }

    #[actix::test]
    async fn no_member_is_waited_for_once_a_leader_table_exists() {
        let (mut metadata, change) = (founded(), TableChange::Create(lww(0).with_leader()));
        metadata.apply(1, &Command::ChangeTables(change.clone())).unwrap();
        assert_eq!(checked(change.clone(), &metadata, &[]), Ok(change));
    }
}
