//! The settings that hold for the whole cluster, and that an operator changes while it runs.
//!
//! ```text
//!   "50MiB" ── Setting::parse ──▶ Command::ChangeSetting ──▶ ClusterSettings ──▶ every View
//! ```
//!
//! A new setting is a constant of [`Setting`] that stands in [`Setting::ALL`]. One that has the
//! name of a key of the nodes' configuration overrides that key, and otherwise defaults to it.
//!
//! The log stores any name and any number, because members of different versions know different
//! settings and ranges, and must still arrive at the same metadata. So the node that takes a change
//! checks it, and each reader keeps the value within its own range.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

const MIB: u64 = 1 << 20;

/// Separates a key from the member that has declared its value. No setting's name contains it.
pub(super) const MEMBER_MARK: char = '@';

/// The suffixes of sizes, the largest first.
const SIZE_SUFFIXES: [(&str, u64); 4] = [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", MIB), ("KiB", 1 << 10)];

/// The definition of one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    pub name: &'static str,
    pub meaning: &'static str,
    pub default: u64,
    range: RangeInclusive<u64>,
    notation: Notation,
}

/// How people write the values of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notation {
    /// A whole number, in the unit that ends the setting's name.
    Number,
    /// A whole number of bytes, or of a binary unit as in `50MiB`.
    Size,
    /// `false` for 0, and `true` for 1.
    Switch,
}

impl Setting {
    pub const BACKGROUND_BYTES_PER_S: Self = Self {
        name: "background.bytes_per_s",
        meaning: "The most bytes a second for all background work of one node",
        default: 100 * MIB,
        range: MIB..=1 << 40,
        notation: Notation::Size,
    };

    /// A member with `backup.interval_s` turns it on, so that the cluster misses that member.
    pub const BACKUP_SCHEDULED: Self = Self {
        name: "backup.scheduled",
        meaning: "Whether the cluster warns while no running member has a backup schedule",
        default: 0,
        range: 0..=1,
        notation: Notation::Switch,
    };

    pub const SHED_SICK_NODES: Self = Self {
        name: "failure_detection.shed_sick_nodes",
        meaning: "Whether a node that is far slower than its peers gives up its leaderships",
        default: 1,
        range: 0..=1,
        notation: Notation::Switch,
    };

    pub const STREAM_MAX_BYTES: Self = Self {
        name: "streams.max_bytes",
        meaning: "The most bytes that one stream keeps",
        default: 10 << 30,
        range: MIB..=10_000 << 30,
        notation: Notation::Size,
    };

    pub const STREAM_RETENTION_S: Self = Self {
        name: "streams.retention_s",
        meaning: "How long a stream keeps its records",
        default: 86_400,
        range: 1..=365 * 86_400,
        notation: Notation::Number,
    };

    /// Only the members' configurations set it.
    pub const EXPIRED_MIN_AGE_S: Self = Self {
        name: "garbage.expired_min_age_s",
        meaning: "How long an expired value stays on disk",
        default: 3_600,
        range: 0..=365 * 86_400,
        notation: Notation::Number,
    };

    /// Only the members' configurations set it.
    pub const TOMBSTONES_MIN_AGE_S: Self = Self {
        name: "garbage.tombstones_min_age_s",
        meaning: "The minimum age at which a tombstone is removed",
        default: 86_400,
        range: 1..=10 * 365 * 86_400,
        notation: Notation::Number,
    };

    /// The settings of this version, sorted by name.
    pub const ALL: &[Self] = &[
        Self::BACKGROUND_BYTES_PER_S,
        Self::BACKUP_SCHEDULED,
        Self::SHED_SICK_NODES,
        Self::STREAM_MAX_BYTES,
        Self::STREAM_RETENTION_S,
    ];

    pub fn named(name: &str) -> Option<&'static Self> {
        Self::ALL.iter().find(|setting| setting.name == name)
    }

    /// Returns `None` unless the text is one of the [`allowed`](Self::allowed) values.
    pub fn parse(&self, text: &str) -> Option<u64> {
        self.notation.parse(text).filter(|value| self.range.contains(value))
    }

    /// Writes a value so that [`parse`](Self::parse) reads it back exactly.
    pub fn show(&self, value: u64) -> String {
        self.notation.show(value)
    }

    /// Describes the values that may be set.
    pub fn allowed(&self) -> String {
        let least = self.show(*self.range.start());
        let most = self.show(*self.range.end());
        match self.notation {
            Notation::Number => format!("a whole number from {least} to {most}"),
            Notation::Size => format!("a whole number of bytes, KiB, MiB or GiB, from {least} to {most}"),
            Notation::Switch => "true or false".to_owned(),
        }
    }
}

impl Notation {
    fn suffixes(self) -> &'static [(&'static str, u64)] {
        match self {
            Self::Number | Self::Switch => &[],
            Self::Size => &SIZE_SUFFIXES,
        }
    }

    /// Underscores may group the digits, as they do in a node's file.
    fn parse(self, text: &str) -> Option<u64> {
        if self == Self::Switch {
            return text.trim().parse::<bool>().ok().map(u64::from);
        }
        let text = text.trim().replace('_', "");
        let digits_end = text.find(|sign: char| !sign.is_ascii_digit()).unwrap_or(text.len());
        let (digits, suffix) = text.split_at(digits_end);
        let number: u64 = digits.parse().ok()?;
        if suffix.is_empty() {
            return Some(number);
        }
        let (_, factor) = self.suffixes().iter().find(|(known, _)| known.eq_ignore_ascii_case(suffix.trim_start()))?;
        number.checked_mul(*factor)
    }

    fn show(self, value: u64) -> String {
        match self.suffixes().iter().find(|(_, factor)| value > 0 && value.is_multiple_of(*factor)) {
            Some((suffix, factor)) => format!("{}{suffix}", value / factor),
            None if self == Self::Switch => (value != 0).to_string(),
            None => value.to_string(),
        }
    }
}

/// The values that operators have set and that members have declared, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterSettings(BTreeMap<String, u64>);

impl ClusterSettings {
    /// Returns the value in force: the one that was set, or else the default.
    pub fn get(&self, setting: &Setting) -> u64 {
        self.get_or(setting, setting.default)
    }

    /// Returns the value that was set, or else that of this node's configuration.
    pub fn get_or(&self, setting: &Setting, configured: u64) -> u64 {
        let set = self.0.get(setting.name);
        set.map_or(configured, |value| (*value).clamp(*setting.range.start(), *setting.range.end()))
    }

    pub fn is_set(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Returns the values whose names only another version knows. They have no effect here.
    pub fn unknown(&self) -> impl Iterator<Item = (&str, u64)> {
        let all = self.0.iter().map(|(name, value)| (name.as_str(), *value));
        all.filter(|(name, _)| Setting::named(name).is_none() && !name.contains(MEMBER_MARK))
    }

    pub(super) fn stored(&self, name: &str) -> Option<u64> {
        self.0.get(name).copied()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `None` goes back to the default. Returns whether anything has changed.
    pub(super) fn change(&mut self, name: &str, value: Option<u64>) -> bool {
        let before = match value {
            Some(value) => self.0.insert(name.to_owned(), value),
            None => self.0.remove(name),
        };
        before != value
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const CEILING: Setting = Setting::BACKGROUND_BYTES_PER_S;

    #[test]
    fn the_settings_are_sorted_and_allow_their_defaults() {
        assert!(Setting::ALL.is_sorted_by(|one, next| one.name < next.name));
        for setting in Setting::ALL {
            assert_eq!(setting.parse(&setting.show(setting.default)), Some(setting.default), "{}", setting.name);
        }
    }

    #[test]
    fn a_size_has_a_binary_unit_or_none() {
        for text in ["50MiB", "50 mib", "51200KiB", "52428800", " 52_428_800 "] {
            assert_eq!(CEILING.parse(text), Some(50 * MIB), "{text}");
        }
        for text in ["", "MiB", "50", "1048575", "2TiB", "50MB", "1.5GiB", "-1", "16777217TiB", "５MiB"] {
            assert_eq!(CEILING.parse(text), None, "{text}");
        }
        assert_eq!(Notation::Number.parse("1KiB"), None);
    }

    #[test]
    fn what_another_version_has_set_does_no_harm() {
        let mut settings = ClusterSettings::default();
        settings.change("later.seconds", Some(7));
        assert_eq!(settings.get(&CEILING), 100 * MIB);
        settings.change(CEILING.name, Some(0));
        assert_eq!(settings.get(&CEILING), MIB);
        assert_eq!(Vec::from_iter(settings.unknown()), [("later.seconds", 7)]);
    }

    proptest! {
        #[test]
        fn what_is_shown_is_read_back(number: u64, shift in 0..64_u32) {
            for notation in [Notation::Number, Notation::Size] {
                prop_assert_eq!(notation.parse(&notation.show(number << shift)), Some(number << shift));
            }
        }

        #[test]
        fn no_text_gives_a_value_outside_the_range(text in r"[0-9_]{0,22} ?([KMGT]iB|\PC{0,3})") {
            prop_assert!(CEILING.parse(&text).is_none_or(|value| CEILING.range.contains(&value)));
        }
    }
}
