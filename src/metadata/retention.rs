//! The keys of the configuration that say how long the cluster keeps something.
//!
//! One member deletes for all, so it must not go by its own value alone. Each member declares its
//! value in the cluster's settings, and the greatest one holds, even while that member is down. A
//! member that has declared nothing has the default.

use slipring_dynamo::node_id::NodeId;

use super::settings::{ClusterSettings, MEMBER_MARK, Setting};

impl Setting {
    pub const RETENTIONS: &[Self] =
        &[Self::EXPIRED_MIN_AGE_S, Self::TOMBSTONES_MIN_AGE_S, Self::STREAM_MAX_BYTES, Self::STREAM_RETENTION_S];

    /// Returns the name under which the cluster's settings have a member's own value.
    pub fn name_for(&self, member: &NodeId) -> String {
        format!("{}{MEMBER_MARK}{member}", self.name)
    }
}

impl ClusterSettings {
    /// Returns the value that a member has declared.
    pub fn declared(&self, setting: &Setting, member: &NodeId) -> u64 {
        self.stored(&setting.name_for(member)).unwrap_or(setting.default)
    }

    /// Returns the greatest of this node's `own` value and those of its peers.
    pub fn longest<'a>(&self, setting: &Setting, own: u64, peers: impl Iterator<Item = &'a NodeId>) -> u64 {
        peers.map(|peer| self.declared(setting, peer)).fold(own, u64::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETENTION: Setting = Setting::STREAM_RETENTION_S;

    #[test]
    fn the_longest_value_among_the_members_holds() {
        let [patient, hasty, silent] = ["a", "b", "c"].map(|name| NodeId::new(name).unwrap());
        let mut settings = ClusterSettings::default();
        settings.change(&RETENTION.name_for(&patient), Some(604_800));
        settings.change(&RETENTION.name_for(&hasty), Some(60));
        let longest = |peers: &[&NodeId]| settings.longest(&RETENTION, 10, peers.iter().copied());
        assert_eq!(longest(&[]), 10);
        assert_eq!(longest(&[&hasty]), 60);
        assert_eq!(longest(&[&hasty, &silent]), RETENTION.default);
        assert_eq!(longest(&[&patient, &hasty, &silent]), 604_800);
        assert_eq!(settings.unknown().count(), 0);
    }
}
