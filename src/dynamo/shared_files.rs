//! Compares the files that must be equal on all members.
//!
//! A file consists of named entries, such as triggers. Members compare a digest of each entry as
//! they have parsed it, so comments and order do not count, and no secret leaves its node.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::node_id::NodeId;

/// A warning names at most this many entries.
const NAMED_MAX: usize = 3;

/// A file of which every member needs the same content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SharedFile {
    Triggers,
    /// With their policies.
    AccessKeys,
    BackupKeys,
    /// The key that encrypts, as the only entry.
    FirstBackupKey,
    /// The cluster-wide keys of the configuration that do not have their defaults.
    Configuration,
}

impl SharedFile {
    pub(crate) const ALL: [Self; 5] =
        [Self::Triggers, Self::AccessKeys, Self::BackupKeys, Self::FirstBackupKey, Self::Configuration];

    /// Returns what members must have in common, mostly as the setting that names the file. It also
    /// identifies the file between nodes.
    pub(crate) const fn setting(self) -> &'static str {
        match self {
            Self::Triggers => "streams.triggers_file",
            Self::AccessKeys => "http.access_keys_file",
            Self::BackupKeys => "backup.encryption_key_file",
            Self::FirstBackupKey => "first line in backup.encryption_key_file",
            Self::Configuration => "configuration",
        }
    }

    /// Returns what the file's entries are.
    const fn noun(self) -> &'static str {
        match self {
            Self::Triggers => "trigger",
            Self::AccessKeys => "access key",
            Self::BackupKeys | Self::FirstBackupKey => "backup key",
            Self::Configuration => "setting",
        }
    }
}

/// Stands for the content of one entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Digest(u64);

impl Digest {
    pub fn of(content: &[u8]) -> Self {
        let hash = Sha256::digest(content);
        Self(u64::from_be_bytes(*hash.first_chunk().expect("a hash has 32 bytes")))
    }
}

/// The entries of one member's file, by name.
pub type Entries = BTreeMap<String, Digest>;

/// The members that have the same version of an entry, or that all lack it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    members: Vec<NodeId>,
    has_entry: bool,
}

/// Where the members' copies of one file differ.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Differences {
    /// For each such entry at least two groups, the largest first.
    groups: BTreeMap<String, Vec<Group>>,
}

impl Differences {
    pub(crate) fn among(copies: &BTreeMap<&NodeId, &Entries>) -> Self {
        let mut differences = Self::default();
        if copies.values().is_sorted_by(|one, next| one == next) {
            return differences;
        }
        let names: BTreeSet<&String> = copies.values().flat_map(|entries| entries.keys()).collect();
        for name in names {
            let mut versions: BTreeMap<Option<&Digest>, Vec<NodeId>> = BTreeMap::new();
            for (&member, entries) in copies {
                versions.entry(entries.get(name)).or_default().push(member.clone());
            }
            if versions.len() == 1 {
                continue;
            }
            let groups = versions.into_iter().map(|(digest, members)| Group { members, has_entry: digest.is_some() });
            let mut groups: Vec<Group> = groups.collect();
            groups.sort_by_key(|group| (std::cmp::Reverse(group.members.len()), group.members.clone()));
            differences.groups.insert(name.clone(), groups);
        }
        differences
    }

    /// Whether two members have this entry with different content.
    pub(crate) fn has_rival_versions(&self, name: &str) -> bool {
        self.groups.get(name).is_some_and(|groups| groups.iter().filter(|group| group.has_entry).count() > 1)
    }

    pub(crate) fn without(mut self, is_exempt: impl Fn(&str) -> bool) -> Self {
        self.groups.retain(|name, _| !is_exempt(name));
        self
    }

    /// Names the odd members. Entries that divide the members alike share one sentence.
    pub(crate) fn describe(&self, file: SharedFile) -> Vec<String> {
        let mut alike: BTreeMap<&[Group], Vec<&str>> = BTreeMap::new();
        for (name, groups) in &self.groups {
            alike.entry(groups).or_default().push(name);
        }
        alike.into_iter().map(|(groups, names)| describe(file, groups, &names)).collect()
    }
}

fn describe(file: SharedFile, groups: &[Group], names: &[&str]) -> String {
    let list = |group: &Group| Vec::from_iter(group.members.iter().map(NodeId::as_str)).join(", ");
    let usual = &groups[0];
    let oddity = |odd: &Group| match (odd.has_entry, usual.has_entry) {
        // A member that lacks a setting has its default.
        _ if file == SharedFile::Configuration => format!("different on {}", list(odd)),
        (true, true) => format!("different on {}", list(odd)),
        (true, false) => format!("present on {}", list(odd)),
        (false, _) => format!("missing on {}", list(odd)),
    };
    let oddities: Vec<String> = groups[1..].iter().map(oddity).collect();
    let quoted: Vec<String> = names.iter().take(NAMED_MAX).map(|name| format!("`{name}`")).collect();
    let subject = match names.len() {
        _ if file == SharedFile::FirstBackupKey => "the key that encrypts backups is".to_owned(),
        1 => format!("the {} {} is", file.noun(), quoted[0]),
        ..=NAMED_MAX => format!("the {}s {} are", file.noun(), quoted.join(", ")),
        all => format!("the {}s {} and {} more are", file.noun(), quoted.join(", "), all - NAMED_MAX),
    };
    let remedy = match file {
        SharedFile::Configuration => "give all members the same value, see `settings`".to_owned(),
        _ => format!("give all members the same {}", file.setting()),
    };
    format!("{subject} {}, compared with {}: {remedy}", oddities.join(" and "), list(usual))
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    /// The members are named a, b, c and so on.
    fn among(files: &[Entries]) -> Differences {
        let members = ["a", "b", "c", "d", "e"].map(|name| NodeId::new(name).unwrap());
        Differences::among(&members.iter().zip(files).collect())
    }

    fn file(names: &[&str], version: u64) -> Entries {
        names.iter().map(|name| ((*name).to_owned(), Digest(version))).collect()
    }

    #[test]
    fn the_members_outside_the_largest_group_are_named() {
        let differences = among(&[file(&["copy"], 1), file(&["copy"], 2), file(&[], 0), file(&["copy"], 2)]);
        let expected = "the trigger `copy` is different on a and missing on c, compared with b, d: \
                        give all members the same streams.triggers_file";
        assert_eq!(differences.describe(SharedFile::Triggers), [expected]);
    }

    #[test]
    fn a_file_on_one_member_gives_one_warning_and_no_rival_version() {
        let differences = among(&[file(&[], 0), file(&["p", "q", "r", "s", "t"], 1), file(&[], 0)]);
        let [warning] = &differences.describe(SharedFile::Triggers)[..] else { panic!("{differences:?}") };
        assert!(warning.starts_with("the triggers `p`, `q`, `r` and 2 more are present on b, compared"), "{warning}");
        assert!(!differences.has_rival_versions("p"));
    }

    proptest! {
        #[test]
        fn there_is_a_warning_exactly_if_the_files_differ(
            files in vec(btree_map("[pq]", (0..2_u64).prop_map(Digest), 0..3), 1..5),
        ) {
            let differences = among(&files);
            let are_equal = files.iter().all(|file| *file == files[0]);
            prop_assert_eq!(differences.describe(SharedFile::Triggers).is_empty(), are_equal);
            let versions: BTreeSet<&Digest> = files.iter().filter_map(|file| file.get("p")).collect();
            prop_assert_eq!(differences.has_rival_versions("p"), versions.len() > 1);
        }
    }
}
