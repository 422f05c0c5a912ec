//! Selects the index entries that a query reads. The query must test every attribute of the
//! partition key for equality. It may then test a prefix of the sort key's attributes, and only the
//! last of those tests may be a range.

use super::key_condition::{KeyConditionError, KeyTerm, KeyTerms, KeyTest, SortTest, key_value};
use super::key_span::KeySpan;
use crate::index_keys::IndexKeys;
use crate::key::KeyValue;
use crate::key_attribute::KeyAttribute;

/// The keys of an index that a query reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexCondition {
    /// The values of the leading key attributes, which cover at least the partition key.
    pub equal: Vec<KeyValue>,
    /// The test of the next key attribute, if any.
    pub next: Option<SortTest<KeyValue>>,
}

impl KeyTerms {
    /// The condition for an index with these keys.
    ///
    /// # Errors
    ///
    /// [`KeyConditionError`] if the conditions do not fit the keys of this index.
    pub fn for_index(self, keys: &IndexKeys) -> Result<IndexCondition, KeyConditionError> {
        if let ([partition], [] | [_]) = (&keys.partition[..], &keys.sort[..]) {
            let condition = self.for_keys(partition, keys.sort.first())?;
            return Ok(IndexCondition { equal: vec![condition.partition], next: condition.sort.map(|(_, test)| test) });
        }
        self.check_count(keys.attributes().count())?;
        let mut terms = self.0;
        let mut equal = Vec::with_capacity(terms.len());
        for attribute in &keys.partition {
            let missed = || KeyConditionError::Missed { attribute: attribute.name.clone() };
            match take(&mut terms, attribute).ok_or_else(missed)? {
                KeyTest::Range(SortTest::Equal(value)) => equal.push(key_value(attribute, value)?),
                KeyTest::Range(_) => return Err(KeyConditionError::NotSupported),
                KeyTest::NotIndexable => return Err(KeyConditionError::NotIndexable),
            }
        }
        let mut next = None;
        for attribute in &keys.sort {
            let Some(test) = take(&mut terms, attribute) else { break };
            match test {
                KeyTest::NotIndexable => return Err(KeyConditionError::NotIndexable),
                KeyTest::Range(SortTest::Equal(value)) => equal.push(key_value(attribute, value)?),
                KeyTest::Range(test) => {
                    next = Some(test.try_map(|value| key_value(attribute, value))?);
                    break;
                }
            }
        }
        if terms.is_empty() {
            return Ok(IndexCondition { equal, next });
        }
        let mut rest = keys.attributes().skip(equal.len()).map(|attribute| attribute.name.clone());
        match (rest.next(), rest.find(|name| terms.iter().any(|term| term.attribute == *name))) {
            (Some(missing), Some(later)) => Err(KeyConditionError::Gap { missing, later }),
            _ => Err(KeyConditionError::NotSupported),
        }
    }
}

fn take(terms: &mut Vec<KeyTerm>, attribute: &KeyAttribute) -> Option<KeyTest<crate::AttributeValue>> {
    let at = terms.iter().position(|term| term.attribute == attribute.name)?;
    Some(terms.remove(at).test)
}

impl IndexCondition {
    /// Returns the range of encoded index keys that meet the condition.
    #[must_use]
    pub fn span(&self) -> KeySpan {
        KeySpan::new(&self.equal, self.next.as_ref())
    }
}
