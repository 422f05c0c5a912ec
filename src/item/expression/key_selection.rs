//! Which keys an arbitrary condition can match, such as the `WHERE` of a statement. Unlike a key
//! condition, it may name several partition keys, and several ranges of sort keys in each.
//!
//! The attributes of the key are narrowed one after the other. Each step knows the values of the
//! earlier ones, so `(p = 1 AND s = 1) OR (p = 2 AND s = 2)` selects two keys and not four.

use std::ops::Bound;

use bytes::Bytes;

use super::ast::{Comparator, Condition, Test};
use super::key_condition::{KeyConditionError, KeyTerm, KeyTest, SortTest, key_value, term_of};
use super::key_span::{KeySpan, prefix_successor};
use crate::index_keys::IndexKeys;
use crate::key::{Key, KeyError, KeyValue};
use crate::key_attribute::KeyAttribute;
use crate::value::{AttributeValue, Item};

/// DynamoDB's limit on the partition keys of one statement.
const PARTITIONS_MAX: usize = 50;

/// A further attribute of a sort key is not used if that gives a partition more ranges than this.
const SPANS_MAX: usize = 1_000;

/// Every encoded value sorts before this byte.
const END_OF_VALUES: u8 = u8::MAX;

/// Why a condition cannot be used to read by key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[doc(hidden)]
pub enum SelectionError {
    #[error(transparent)]
    Value(#[from] KeyConditionError),
    #[error(transparent)]
    Size(#[from] KeyError),
    #[error("A statement can name at most {PARTITIONS_MAX} partition keys")]
    TooManyPartitions,
}

/// A condition, applied to the keys of a table or an index.
#[derive(Clone, Copy)]
#[doc(hidden)]
pub struct KeySelection<'a> {
    pub condition: &'a Condition,
    pub keys: &'a IndexKeys,
}

impl KeySelection<'_> {
    /// Returns the partition keys that matching items can have, in ascending order. Returns `None`
    /// if the condition does not name them, so that only a scan finds all such items.
    pub fn partitions(self) -> Result<Option<Vec<Vec<KeyValue>>>, SelectionError> {
        let mut partitions = vec![Vec::new()];
        for _ in &self.keys.partition {
            let mut longer = Vec::new();
            for fixed in &partitions {
                for interval in self.intervals_after(fixed)? {
                    let Some(value) = interval.only else { return Ok(None) };
                    longer.push(followed_by(fixed, value));
                }
            }
            if longer.len() > PARTITIONS_MAX {
                return Err(SelectionError::TooManyPartitions);
            }
            partitions = longer;
        }
        Ok(Some(partitions))
    }

    /// Returns disjoint ranges in ascending order, which hold all matching keys of a partition.
    pub fn spans(self, partition: &[KeyValue]) -> Result<Vec<KeySpan>, SelectionError> {
        let mut parts = vec![Part::Values(partition.to_vec())];
        for _ in &self.keys.sort {
            match self.narrowed(&parts)? {
                Some(narrower) => parts = narrower,
                None => break,
            }
        }
        let spans = parts.into_iter().map(|part| match part {
            Part::Values(fixed) => KeySpan::new(&fixed, None),
            Part::Range(span) => span,
        });
        Ok(spans.collect())
    }

    /// Narrows the parts by the next attribute. Returns `None` if they would be too many.
    fn narrowed(self, parts: &[Part]) -> Result<Option<Vec<Part>>, SelectionError> {
        let mut narrower = Vec::new();
        for part in parts {
            match part {
                Part::Range(_) => narrower.push(part.clone()),
                Part::Values(fixed) => {
                    let intervals = self.intervals_after(fixed)?;
                    narrower.extend(intervals.into_iter().map(|interval| interval.after(fixed)));
                }
            }
            if narrower.len() > SPANS_MAX {
                return Ok(None);
            }
        }
        Ok(Some(narrower))
    }

    /// Returns the values that the next attribute can have if the earlier ones have these.
    fn intervals_after(self, fixed: &[KeyValue]) -> Result<Vec<Interval>, SelectionError> {
        let mut attributes = self.keys.attributes();
        let known = fixed.iter().zip(&mut attributes);
        let known = known.map(|(value, attribute)| (attribute.name.clone(), AttributeValue::from(value.clone())));
        let step = Step {
            known: known.collect(),
            attribute: attributes.next().expect("the key has another attribute"),
            partition: fixed.first().filter(|_| fixed.len() >= self.keys.partition.len()),
        };
        step.intervals(self.condition)
    }
}

fn followed_by(fixed: &[KeyValue], value: KeyValue) -> Vec<KeyValue> {
    fixed.iter().cloned().chain([value]).collect()
}

/// Some keys of one partition.
#[derive(Clone)]
enum Part {
    /// The keys that begin with these values.
    Values(Vec<KeyValue>),
    /// A range, which later attributes cannot narrow.
    Range(KeySpan),
}

/// Consecutive values of one attribute, as a half-open range of their encodings.
#[derive(Clone)]
struct Interval {
    from: Vec<u8>,
    until: Vec<u8>,
    /// The value, if the interval comes from an equality.
    only: Option<KeyValue>,
}

impl Interval {
    fn everything() -> Self {
        Self { from: Vec::new(), until: vec![END_OF_VALUES], only: None }
    }

    fn is_everything(&self) -> bool {
        self.from.is_empty() && self.until == [END_OF_VALUES]
    }

    fn of(test: SortTest<KeyValue>) -> Self {
        let span = KeySpan::new([], Some(&test));
        let from = match span.from {
            Bound::Included(from) => from.to_vec(),
            _ => span.prefix.to_vec(),
        };
        let until = match span.to {
            Bound::Excluded(until) => until.to_vec(),
            _ if span.prefix.is_empty() => vec![END_OF_VALUES],
            _ => prefix_successor(span.prefix.to_vec()),
        };
        let only = if let SortTest::Equal(value) = test { Some(value) } else { None };
        Self { from, until, only }
    }

    fn overlap(&self, other: &Self) -> Option<Self> {
        let from = (&self.from).max(&other.from);
        let until = (&self.until).min(&other.until);
        let only = self.only.as_ref().or(other.only.as_ref());
        (from < until).then(|| Self { from: from.clone(), until: until.clone(), only: only.cloned() })
    }

    /// Returns the keys that begin with `fixed`, and go on with a value of the interval.
    fn after(self, fixed: &[KeyValue]) -> Part {
        if let Some(value) = self.only {
            return Part::Values(followed_by(fixed, value));
        }
        let all = KeySpan::new(fixed, None);
        let bound = |rest: &[u8]| Bytes::from([&all.prefix[..], rest].concat());
        let (from, to) = (Bound::Included(bound(&self.from)), Bound::Excluded(bound(&self.until)));
        Part::Range(KeySpan { from, to, ..all })
    }
}

/// Sorts intervals, and joins those that overlap.
fn union(mut intervals: Vec<Interval>) -> Vec<Interval> {
    intervals.sort_by(|one, other| one.from.cmp(&other.from));
    let mut joined: Vec<Interval> = Vec::new();
    for interval in intervals {
        match joined.last_mut() {
            Some(last) if interval.from < last.until => {
                if interval.until > last.until {
                    (last.until, last.only) = (interval.until, None);
                }
            }
            _ => joined.push(interval),
        }
    }
    joined
}

/// The narrowing of one attribute.
struct Step<'a> {
    /// The earlier attributes with their values.
    known: Item,
    attribute: &'a KeyAttribute,
    /// A value of the partition key, if the attribute belongs to the sort key.
    partition: Option<&'a KeyValue>,
}

impl Step<'_> {
    /// Returns disjoint intervals in ascending order.
    fn intervals(&self, condition: &Condition) -> Result<Vec<Interval>, SelectionError> {
        match condition {
            Condition::All(parts) => {
                let mut allowed = vec![Interval::everything()];
                for part in parts {
                    let own = self.intervals(part)?;
                    allowed =
                        allowed.iter().flat_map(|one| own.iter().filter_map(|other| one.overlap(other))).collect();
                }
                Ok(allowed)
            }
            Condition::Any(parts) => {
                let of_parts: Vec<_> = parts.iter().map(|part| self.intervals(part)).collect();
                // The other alternatives are then only a filter, in which any value is allowed.
                if of_parts.iter().flatten().flatten().any(Interval::is_everything) {
                    return Ok(vec![Interval::everything()]);
                }
                let of_parts: Vec<Vec<Interval>> = of_parts.into_iter().collect::<Result<_, _>>()?;
                Ok(union(of_parts.concat()))
            }
            _ if self.is_ruled_out(condition) => Ok(Vec::new()),
            Condition::Not(_) => Ok(vec![Interval::everything()]),
            Condition::Test(test) => {
                let Some(tests) = self.alternatives(test) else { return Ok(vec![Interval::everything()]) };
                // No key equals a value of another type, or lies in a range of such values.
                let other_type = SelectionError::Value(KeyConditionError::ValueType);
                let intervals = tests.into_iter().map(|test| self.interval(test));
                let intervals = intervals.filter(|interval| interval.as_ref().err() != Some(&other_type));
                Ok(union(intervals.collect::<Result<_, _>>()?))
            }
        }
    }

    /// Whether the values of the earlier attributes alone make a condition false.
    fn is_ruled_out(&self, condition: &Condition) -> bool {
        let paths = condition.paths();
        let is_decided = !paths.is_empty() && paths.iter().all(|path| self.known.get(path.root()).is_some());
        is_decided && !condition.holds(&self.known)
    }

    /// Returns tests of the attribute of which one must hold, if a query could use each of them.
    fn alternatives(&self, test: &Test) -> Option<Vec<SortTest<AttributeValue>>> {
        let tests = match test {
            Test::In { operand, alternatives } => {
                let equals = |right| Test::Compare { left: operand.clone(), comparator: Comparator::Equal, right };
                alternatives.iter().cloned().map(equals).collect()
            }
            _ => vec![test.clone()],
        };
        let usable = |test| match term_of(test).ok()? {
            KeyTerm { attribute, test: KeyTest::Range(test) } if attribute == self.attribute.name => {
                Some(test).filter(|test| self.partition.is_some() || matches!(test, SortTest::Equal(_)))
            }
            _ => None,
        };
        tests.into_iter().map(usable).collect()
    }

    /// Refuses the values that a query refuses.
    fn interval(&self, test: SortTest<AttributeValue>) -> Result<Interval, SelectionError> {
        let test = test.try_map(|value| key_value(self.attribute, value))?;
        for value in test.values() {
            let key = match self.partition {
                Some(partition) => Key { partition: partition.clone(), sort: Some(value.clone()) },
                None => Key { partition: value.clone(), sort: None },
            };
            key.check_size()?;
        }
        Ok(Interval::of(test))
    }
}
