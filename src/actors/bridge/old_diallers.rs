//! Decides what a dialler from before version 0.6.0 is told, which is before it has proved the
//! cluster's secret. Any stranger can pass for such a dialler.

use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_messages::cluster::FoundedCluster;
use slipring_wire::handshake::{Hello, Refusal, Role, Welcome};

/// `level` is the cluster's, and `accepts_clients` is `bridge.accept_old_clients`.
pub(super) fn restrict(
    welcome: Welcome,
    hello: &Hello,
    level: FeatureLevel,
    accepts_clients: bool,
) -> Result<Welcome, Refusal> {
    let required = FeatureLevel::PROOF_FIRST;
    // Those versions know this refusal, and print it as the advice to upgrade.
    let too_old = |node: NodeId| Refusal::UpgradeNeeded { node, level: FeatureLevel::TIMELINES, required };
    match &hello.role {
        Role::Client | Role::Admin if !accepts_clients => {
            Err(too_old(NodeId::new(&format!("this-{}", hello.role.name())).expect("the name is valid")))
        }
        // Members that are not upgraded yet need everything, and also dial as admins.
        _ if level < required => Ok(welcome),
        Role::Peer { member, .. } => Err(too_old(member.member.id.clone())),
        // A former member would take an empty list of members for its own removal.
        Role::Client | Role::Admin if hello.cluster_uuid.is_some() => Ok(Welcome { founded: None, ..welcome }),
        Role::Client | Role::Admin => Ok(Welcome { founded: welcome.founded.map(only_identity), ..welcome }),
    }
}

/// A client keeps the identity, so that it never talks to another cluster at the same address.
fn only_identity(founded: FoundedCluster) -> FoundedCluster {
    FoundedCluster { members: Vec::new(), owners: Vec::new(), log_ids: [].into(), joined: None, ..founded }
}

#[cfg(test)]
mod tests {
    use slipring_dynamo::ring::Member;
    use slipring_messages::cluster::{ClusterIdentity, MemberAddress};

    use super::*;

    fn member() -> MemberAddress {
        let member = Member { id: NodeId::new("a").unwrap(), zone: None, weight: 1 };
        MemberAddress { member, address: "db1:7400".to_owned() }
    }

    /// Returns how many members a dialler learns of, unless it is refused.
    fn told(role: Role, level: FeatureLevel, accepts_clients: bool) -> Option<usize> {
        let founded = FoundedCluster {
            identity: ClusterIdentity { uuid: uuid::Uuid::nil(), name: "slipring".to_owned() },
            members: vec![member()],
            partitions: 1,
            owners: vec![0],
            log_ids: [].into(),
            joined: None,
            replaces_lost_disk: false,
        };
        let welcome = Welcome { member: member(), directory: 1, founded: Some(founded), nonce: [0; 16], proof: None };
        let hello = Hello { cluster_name: None, cluster_uuid: None, role, nonce: [0; 16] };
        let welcome = restrict(welcome, &hello, level, accepts_clients).ok()?;
        Some(welcome.founded.expect("it keeps the identity").members.len())
    }

    #[test]
    fn an_old_dialler_learns_of_members_only_until_all_are_upgraded() {
        let peer = || Role::Peer { member: member(), directory: 2 };
        let (before, after) = (FeatureLevel::TIMELINES, FeatureLevel::PROOF_FIRST);
        assert_eq!([told(peer(), before, false), told(peer(), after, true)], [Some(1), None]);
        assert_eq!([told(Role::Client, before, true), told(Role::Client, after, true)], [Some(1), Some(0)]);
        assert_eq!(told(Role::Admin, after, false), None);
    }
}
