//! Evaluates a condition on many encoded items, and decodes only the values that it names.

use super::ast::Condition;
use super::condition::Attributes;
use super::document_path::DocumentPath;
use super::locate::locate;
use crate::CodecError;
use crate::fingerprint::Fingerprint;
use crate::value::AttributeValue;

/// A condition, with room for the values that it looks at.
#[derive(Debug)]
pub struct EncodedFilter<'a> {
    condition: &'a Condition,
    /// They are sorted, and none lies inside another.
    paths: Vec<&'a DocumentPath>,
    /// The value at each path in the last item.
    values: Vec<Option<AttributeValue>>,
}

impl<'a> EncodedFilter<'a> {
    /// Prepares a condition for many items.
    pub fn new(condition: &'a Condition) -> Self {
        let mut paths = condition.paths();
        paths.sort_unstable();
        paths.dedup_by(|later, earlier| earlier.contains(later));
        Self { condition, values: vec![None; paths.len()], paths }
    }

    /// Like [`Condition::holds`].
    pub fn holds(&mut self, encoded: &[u8]) -> Result<bool, CodecError> {
        self.values.fill(None);
        locate(encoded, &self.paths, |at, value| {
            self.values[at] = Some(value.decode()?);
            Ok(())
        })?;
        Ok(self.condition.holds_for(&PartlyDecoded { encoded, filter: self }))
    }
}

struct PartlyDecoded<'a> {
    encoded: &'a [u8],
    filter: &'a EncodedFilter<'a>,
}

impl Attributes for PartlyDecoded<'_> {
    fn at(&self, path: &DocumentPath) -> Option<&AttributeValue> {
        let EncodedFilter { paths, values, .. } = self.filter;
        let around = paths[1..].partition_point(|decoded| *decoded <= path);
        path.find_from(paths[around].steps().len(), values[around].as_ref()?)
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
