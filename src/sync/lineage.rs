//! The job's place in each shard of a stream.
//!
//! Children are read without waiting for their parents. But each shard that appears must descend
//! from a known one, or else a whole shard may have come and gone unread.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::numbering::{counter, is_counted, is_of_slipring, number_in};

/// A shard as `DescribeStream` lists it. Sequence numbers stay text, because they have 40 digits.
#[derive(Clone, Debug)]
pub(super) struct Listed {
    pub(super) id: String,
    pub(super) parent: Option<String>,
    pub(super) starting: String,
    pub(super) ending: Option<String>,
}

/// Where reading goes on. Iterators expire, so none is saved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Place {
    At(String),
    After(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Shard {
    parent: Option<String>,
    /// Whether its parent has never been listed.
    is_orphan: bool,
    starting: String,
    ending: Option<String>,
    pub(super) place: Place,
    /// A hash of the record that was applied last, which shows if its number is used again.
    pub(super) witness: Option<u64>,
    /// Whether its last record has been applied.
    pub(super) has_ended: bool,
    /// Its changes up to this time have been applied, in ms since the Unix epoch.
    pub(super) applied_ms: u64,
}

/// The known shards of a stream, by their ids.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Lineage(BTreeMap<String, Shard>);

impl Shard {
    /// Returns a shard whose ancestors do not matter.
    pub(super) fn new(listed: &Listed, place: Place, applied_ms: u64) -> Self {
        let Listed { parent, starting, ending, .. } = listed.clone();
        Self { parent, is_orphan: false, starting, ending, place, witness: None, has_ended: false, applied_ms }
    }

    /// Returns the counter of the next record to read.
    fn next_counter(&self) -> Option<u64> {
        match &self.place {
            Place::At(number) => counter(number),
            Place::After(number) => counter(number)?.checked_add(1),
        }
    }

    /// Returns the counter of its child's first record.
    fn counter_after(&self) -> Option<u64> {
        match &self.ending {
            Some(ending) => counter(ending)?.checked_add(1),
            None => self.next_counter().filter(|_| self.has_ended),
        }
    }

    /// Whether it is known to have a record that has not been read.
    pub(super) fn has_unread(&self) -> bool {
        is_counted(&self.starting) && self.ending.is_some() && self.next_counter() < self.counter_after()
    }
}

impl FromIterator<(String, Shard)> for Lineage {
    fn from_iter<I: IntoIterator<Item = (String, Shard)>>(shards: I) -> Self {
        Self(shards.into_iter().collect())
    }
}

impl Lineage {
    /// Takes in a whole listing, and returns the ids of the shards to read. New ones are read from
    /// their start. A finished one is read on if its end is not the known one.
    pub(super) fn update(&mut self, listing: &[Listed], now_ms: u64) -> Vec<String> {
        let mut new = Vec::new();
        for listed in listing {
            if let Some(known) = self.0.get_mut(&listed.id) {
                if known.has_ended && (known.ending != listed.ending || listed.ending.is_none()) {
                    known.has_ended = false;
                    new.push(listed.id.clone());
                }
                known.ending = listed.ending.clone().or(known.ending.take());
                continue;
            }
            let parent = listed.parent.as_ref().and_then(|parent| self.0.get(parent));
            let first = if listed.parent.is_none() { Some(1) } else { parent.and_then(Shard::counter_after) };
            let place = Place::At(number_in(&listed.starting, first));
            let shard = Shard::new(listed, place, parent.map_or(now_ms, |parent| parent.applied_ms));
            self.0.insert(listed.id.clone(), Shard { is_orphan: true, ..shard });
            new.push(listed.id.clone());
        }
        let known: BTreeSet<String> = self.0.keys().cloned().collect();
        for shard in self.0.values_mut() {
            shard.is_orphan &= shard.parent.as_ref().is_some_and(|parent| !known.contains(parent));
        }
        // A shard that has expired is needed only until its child has appeared.
        let parents: BTreeSet<String> = self.0.values().filter_map(|shard| shard.parent.clone()).collect();
        let listed: BTreeSet<&String> = listing.iter().map(|listed| &listed.id).collect();
        self.0.retain(|id, shard| !shard.has_ended || shard.is_orphan || listed.contains(id) || !parents.contains(id));
        new
    }

    pub(super) fn shard(&mut self, id: &str) -> Option<&mut Shard> {
        self.0.get_mut(id)
    }

    pub(super) fn unfinished(&self) -> impl Iterator<Item = &String> {
        self.0.iter().filter(|(_, shard)| !shard.has_ended).map(|(id, _)| id)
    }

    /// Whether the shards are numbered as Slipring's are.
    pub(super) fn is_of_slipring(&self) -> bool {
        self.0.values().all(|shard| is_of_slipring(&shard.starting))
    }

    /// Whether a later lineage is of an earlier state. Shards expire in order and never reopen.
    ///
    /// A parent and its child may both expire between two pages of a listing. So a parent has
    /// outlived its child only if it is also in the listing made `afterwards`.
    pub(super) fn is_undone_in(&self, later: &Self, afterwards: &[Listed]) -> bool {
        self.0.iter().any(|(id, shard)| match later.0.get(id) {
            Some(now) => shard.has_ended && now.ending.is_none() && !now.has_ended,
            None => afterwards.iter().any(|listed| Some(&listed.id) == shard.parent.as_ref()),
        })
    }

    /// Returns a shard whose parent has never been listed.
    pub(super) fn orphan(&self) -> Option<&String> {
        self.0.iter().find(|(_, shard)| shard.is_orphan).map(|(id, _)| id)
    }

    /// Returns the shards that are being read, and those whose child has not appeared yet.
    pub(super) fn front(&self) -> impl Iterator<Item = (&String, &Shard)> {
        let parents: BTreeSet<&String> = self.0.values().filter_map(|shard| shard.parent.as_ref()).collect();
        self.0.iter().filter(move |(id, shard)| !shard.has_ended || !parents.contains(id))
    }

    /// Returns whether a shard without a known child has expired. It may have had one.
    pub(super) fn has_lost_sight(&self, listing: &[Listed]) -> bool {
        self.front().any(|(id, _)| listing.iter().all(|listed| listed.id != *id))
    }

    pub(super) fn awaits_shard(&self) -> bool {
        self.front().any(|(_, shard)| shard.has_ended || shard.is_orphan)
    }

    /// Returns the time up to which all changes have been applied.
    pub(super) fn applied_ms(&self) -> Option<u64> {
        self.front().map(|(_, shard)| shard.applied_ms).min()
    }
}

#[cfg(test)]
mod tests {
    use super::{Lineage, Listed, Place};

    fn listed(id: &str, parent: Option<&str>, starting: &str, ending: Option<&str>) -> Listed {
        let (parent, ending) = (parent.map(str::to_owned), ending.map(str::to_owned));
        Listed { id: id.to_owned(), parent, starting: starting.to_owned(), ending }
    }

    #[test]
    fn a_parent_may_be_listed_late_and_is_forgotten_once_it_has_expired() {
        let (parent, child) = (listed("a", None, "11", Some("19")), listed("b", Some("a"), "21", None));
        let mut lineage = Lineage::default();
        assert_eq!(lineage.update(std::slice::from_ref(&child), 0), ["b"]);
        assert_eq!(lineage.orphan().unwrap(), "b");
        assert_eq!(lineage.update(&[parent, child.clone()], 0), ["a"]);
        lineage.update(std::slice::from_ref(&child), 0);
        lineage.shard("a").unwrap().has_ended = true;
        lineage.update(&[child], 0);
        assert!(lineage.shard("a").is_none() && lineage.orphan().is_none());
    }

    #[test]
    fn a_counted_shard_begins_at_its_first_record() {
        let number = |shard: u32, counter: u32| format!("{shard}{counter:020}");
        let listing =
            [listed("a", None, &number(1, 0), Some(&number(1, 7))), listed("b", Some("a"), &number(1001, 0), None)];
        let mut lineage = Lineage::default();
        lineage.update(&listing, 0);
        assert_eq!(lineage.shard("b").unwrap().place, Place::At(number(1001, 8)));
        let parent = lineage.shard("a").unwrap();
        assert_eq!(parent.place, Place::At(number(1, 1)));
        for (place, has_unread) in [(Place::At(number(1, 7)), true), (Place::After(number(1, 7)), false)] {
            parent.place = place;
            assert_eq!(parent.has_unread(), has_unread);
        }
    }
}
