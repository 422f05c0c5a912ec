//! Evaluates a condition on many encoded items, and decodes only the attributes that it names.

use super::ast::Condition;
use super::condition::Attributes;
use super::document_path::DocumentPath;
use crate::CodecError;
use crate::fingerprint::Fingerprint;
use crate::value::{AttributeValue, Item};

/// A condition, with room for the attributes that it looks at.
#[derive(Debug)]
pub struct EncodedFilter<'a> {
    condition: &'a Condition,
    /// Each name, in ascending order, with its value in the last item.
    named: Vec<(&'a str, Option<AttributeValue>)>,
}

impl<'a> EncodedFilter<'a> {
    /// Prepares a condition for many items.
    pub fn new(condition: &'a Condition) -> Self {
        let mut names: Vec<&str> = condition.paths().into_iter().map(DocumentPath::root).collect();
        names.sort_unstable();
        names.dedup();
        Self { condition, named: names.into_iter().map(|name| (name, None)).collect() }
    }

    /// Like [`Condition::holds`].
    pub fn holds(&mut self, encoded: &[u8]) -> Result<bool, CodecError> {
        Item::decode_named(encoded, &mut self.named)?;
        Ok(self.condition.holds_for(&PartlyDecoded { encoded, named: &self.named }))
    }
}

struct PartlyDecoded<'a> {
    encoded: &'a [u8],
    named: &'a [(&'a str, Option<AttributeValue>)],
}

impl Attributes for PartlyDecoded<'_> {
    fn at(&self, path: &DocumentPath) -> Option<&AttributeValue> {
        let place = self.named.binary_search_by_key(&path.root(), |(name, _)| name).ok()?;
        let (_, value) = &self.named[place];
        path.find_within(value.as_ref()?)
    }

    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of_encoded(self.encoded)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::arbitrary;
    use super::super::ast::Test;
    use super::*;

    proptest! {
        #[test]
        fn a_condition_holds_for_an_encoded_item_as_for_the_item(
            condition in arbitrary::condition(),
            items in prop::collection::vec(arbitrary::item(), 1..6),
        ) {
            for condition in [condition, Test::Is(items[0].fingerprint()).into()] {
                let mut filter = EncodedFilter::new(&condition);
                for item in &items {
                    prop_assert_eq!(filter.holds(&item.to_bytes()), Ok(condition.holds(item)));
                }
            }
        }
    }
}
