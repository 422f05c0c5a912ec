//! Whether the items of a cluster lie only on encrypted disks. Any member may store any item, if
//! only as a hint, so the answer is the same for all tables.

use std::collections::BTreeMap;

use super::node_id::NodeId;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EncryptionAtRest {
    Everywhere,
    /// These members have said that their disks are not encrypted.
    MissingOn(Vec<NodeId>),
    /// These members have not said anything yet, and all others encrypt.
    UnknownOn(Vec<NodeId>),
}

impl EncryptionAtRest {
    /// `is_encrypted` has what each member has last said about its disk.
    pub fn among<'a>(members: impl IntoIterator<Item = &'a NodeId>, is_encrypted: &BTreeMap<NodeId, bool>) -> Self {
        let (mut plain, mut silent) = (Vec::new(), Vec::new());
        for member in members {
            match is_encrypted.get(member) {
                Some(true) => {}
                Some(false) => plain.push(member.clone()),
                None => silent.push(member.clone()),
            }
        }
        if !plain.is_empty() {
            Self::MissingOn(plain)
        } else if !silent.is_empty() {
            Self::UnknownOn(silent)
        } else {
            Self::Everywhere
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{EncryptionAtRest, NodeId};

    #[test]
    fn one_plain_disk_decides_and_silence_proves_nothing() {
        let [a, b, c] = ["a", "b", "c"].map(|name| NodeId::new(name).unwrap());
        let said = [(a.clone(), true), (b.clone(), false)].into();
        assert_eq!(EncryptionAtRest::among([&a], &said), EncryptionAtRest::Everywhere);
        assert_eq!(EncryptionAtRest::among([&a, &b, &c], &said), EncryptionAtRest::MissingOn(vec![b]));
        assert_eq!(EncryptionAtRest::among([&a, &c], &said), EncryptionAtRest::UnknownOn(vec![c]));
    }
}
