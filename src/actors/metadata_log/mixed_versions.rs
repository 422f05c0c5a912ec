//! Raises the cluster's feature level, and until then keeps commands out of the metadata that some
//! member would skip or apply differently.

use std::time::Duration;

use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_item::TableSchema;
use slipring_metadata::{Command, CommandError, Metadata, RingChange, TableChange};
use tokio::time::{Instant, sleep};

use crate::bridge::peer_register::PeerRegister;

/// A node has met all running members this long after its start.
const MEETING_MAX: Duration = Duration::from_secs(5);

const LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the command that records this version's feature level, if all members have announced it.
pub(super) fn due_raise(metadata: &Metadata, local: &NodeId, register: &PeerRegister) -> Option<Command> {
    let level = register.own_level();
    let has_it = |node: &NodeId| node == local || register.level_of(node) >= Some(level);
    if metadata.feature_level() >= level || !metadata.members_and_newcomers().all(has_it) {
        return None;
    }
    Some(Command::RaiseFeatureLevel { level, members: metadata.members().keys().cloned().collect() })
}

fn check_level(needed: FeatureLevel, metadata: &Metadata) -> Result<(), CommandError> {
    let mut present = metadata.feature_level();
    // Version 0.3.0 records no level, but no older one can read metadata with a leader table.
    if metadata.tables().iter().any(TableSchema::has_leader) {
        present = present.max(FeatureLevel::LEADER_TABLES);
    }
    if needed > present {
        return Err(CommandError::UpgradeNeeded { needed: needed.number(), present: present.number() });
    }
    Ok(())
}

/// Refuses a change of the ring that is unknown, or would lose writes, at the cluster's feature
/// level.
pub(super) fn check_ring_change(change: &RingChange, metadata: &Metadata) -> Result<(), CommandError> {
    check_level(change.required_level(), metadata)?;
    if let RingChange::Cancel { began } = change
        && metadata.feature_level() < FeatureLevel::SAFE_SHRINKING
        && metadata.topology().shrinks_if_cancelled()
    {
        let reason = "going back to fewer replicas is safe only after all members are upgraded".to_owned();
        return Err(CommandError::NotCancelled { began: *began, reason });
    }
    Ok(())
}

/// Like [`check_table_change`], but a node that has just `started` waits until it has met the other
/// members. Otherwise the first table of a new cluster would often be refused.
pub(super) async fn once_versions_are_known(
    change: &TableChange,
    metadata: &Metadata,
    local: &NodeId,
    register: &PeerRegister,
    started: Instant,
) -> Result<(), CommandError> {
    loop {
        let has_met_all = metadata.members().keys().all(|node| node == local || register.knows_lives(node));
        let checked = check_table_change(change, metadata, local, register);
        if checked.is_ok() || has_met_all || started.elapsed() >= MEETING_MAX {
            return checked;
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// Refuses a change of the tables that some member may not understand.
fn check_table_change(
    change: &TableChange,
    metadata: &Metadata,
    local: &NodeId,
    register: &PeerRegister,
) -> Result<(), CommandError> {
    let needed = FeatureLevel::LEADER_TABLES;
    // Only leader tables are older than recorded levels, and may rely on what members announce.
    match check_level(change.required_level(), metadata) {
        Ok(()) => return Ok(()),
        // The proposer raises the level first.
        Err(_) if due_raise(metadata, local, register).is_some() => return Ok(()),
        Err(refused) if change.required_level() > needed => return Err(refused),
        Err(_) => {}
    }
    let is_behind = |node: &&NodeId| *node != local && register.level_of(node) < Some(needed);
    let nodes: Vec<String> = metadata.members().keys().filter(is_behind).map(ToString::to_string).collect();
    if nodes.is_empty() { Ok(()) } else { Err(CommandError::LeaderTablesUnknown { nodes }) }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::Arc;

    use slipring_dynamo::failure_detection::lives::{Claim, Knock};
    use slipring_dynamo::feature_level::FeatureLevel;
    use slipring_dynamo::node_id::NodeId;
    use slipring_dynamo::replicas::copies::Quorum;
    use slipring_dynamo::ring::Member;
    use slipring_dynamo::ring::claim::claim;
    use slipring_item::{Conflict, TableName, TableSchema};
    use slipring_metadata::{
        Command, CommandError, Enrolled, MemberAddress, Metadata, RingChange, StagedChange, TableChange,
    };
    use slipring_wire::handshake::Refusal;
    use slipring_wire::outbox::Outbox;

    use super::{check_ring_change, check_table_change, due_raise};
    use crate::bridge::peer_register::{Dialled, PeerRegister};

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

    fn connect(register: &Arc<PeerRegister>, name: &str, claim: Claim) -> Result<(), Refusal> {
        let knock = Knock { claim, address: name.to_owned(), born_by: register.now(), alive_at: register.now() };
        register.enter(&node(name), &knock, Dialled::There, &Outbox::new(1 << 20)).map(drop)
    }

    /// Checks a change on node `a`. Each of `peers` has connected, and knows leader tables or not.
    fn checked(change: TableChange, metadata: &Metadata, peers: &[(&str, bool)]) -> Result<(), CommandError> {
        let register = Arc::new(PeerRegister::default());
        for &(name, knows_leader_tables) in peers {
            connect(&register, name, Claim { knows_leader_tables, ..Claim::default() }).unwrap();
        }
        check_table_change(&change, metadata, &node("a"), &register)
    }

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
            assert_eq!(with(&[("b", true), ("c", true)]), Ok(()));
        }
    }

    #[actix::test]
    async fn a_table_of_the_dynamodb_api_is_never_weakened_for_an_older_version() {
        let waits_for_c = Err(CommandError::LeaderTablesUnknown { nodes: vec!["c".to_owned()] });
        let asked = TableChange::Create(lww(1).with_leader());
        assert_eq!(checked(asked, &founded(), &[("b", true), ("c", false)]), waits_for_c);
    }

    #[actix::test]
    async fn a_strict_table_waits_for_the_feature_level() {
        let mut table = lww(0);
        table.settings.later.is_strict = true;
        let at_level = |level| checked(TableChange::Create(table.clone()), &founded().with_feature_level(level), &[]);
        assert_matches!(at_level(FeatureLevel::ABORT_MARKS), Err(CommandError::UpgradeNeeded { .. }));
        assert_eq!(at_level(FeatureLevel::SAFE_DEFAULTS), Ok(()));
    }

    #[actix::test]
    async fn the_feature_level_rises_with_the_last_upgrade_and_then_keeps_older_versions_out() {
        let older = Claim { knows_leader_tables: true, ..Claim::default() };
        let register = Arc::new(PeerRegister::default());
        let mut metadata = founded();
        connect(&register, "b", Claim::of_this_version()).unwrap();
        assert_eq!(due_raise(&metadata, &node("a"), &register), None);
        connect(&register, "c", older.clone()).unwrap();
        assert_eq!(due_raise(&metadata, &node("a"), &register), None);

        connect(&register, "c", Claim::of_this_version()).unwrap();
        let raise = due_raise(&metadata, &node("a"), &register).unwrap();
        metadata.apply(1, &raise).unwrap();
        let metadata = Metadata::from_bytes(&metadata.to_bytes()).unwrap();
        assert_eq!(due_raise(&metadata, &node("a"), &register), None);

        register.require_level(metadata.feature_level());
        assert_matches!(connect(&register, "c", older), Err(Refusal::UpgradeNeeded { .. }));
    }

    #[actix::test]
    async fn no_member_is_waited_for_once_a_leader_table_exists() {
        let (mut metadata, change) = (founded(), TableChange::Create(lww(0).with_leader()));
        metadata.apply(1, &Command::ChangeTables(change.clone())).unwrap();
        assert_eq!(checked(change, &metadata, &[]), Ok(()));
    }

    #[test]
    fn a_cancel_that_takes_replicas_away_waits_for_the_feature_level() {
        let mut metadata = founded();
        let wide = TableChange::Create(TableSchema { n: Some(4), ..lww(0) });
        metadata.apply(1, &Command::ChangeTables(wide)).unwrap();
        let known = MemberAddress { member: Member { id: node("d"), zone: None, weight: 1 }, address: "d".to_owned() };
        let join = RingChange::Stage(StagedChange::Join(Enrolled { known, log_id: 4 }));
        metadata.apply(2, &Command::ChangeRing(join)).unwrap();
        let (_, commit) = metadata.plan().unwrap();
        metadata.apply(3, &Command::ChangeRing(commit)).unwrap();

        let cancel = RingChange::Cancel { began: metadata.topology().transition().unwrap().began() };
        assert_matches!(check_ring_change(&cancel, &metadata), Err(CommandError::NotCancelled { .. }));
        assert_eq!(check_ring_change(&cancel, &metadata.with_feature_level(FeatureLevel::CURRENT)), Ok(()));
    }
}
