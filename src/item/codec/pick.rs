//! Decodes selected attributes of an encoded item, and skips the others without copying them.

use std::collections::BTreeSet;

use super::reader::Reader;
use super::walk::{Compound, Listener, Scalar, walk_value};
use super::{CodecError, VERSION, take_value};
use crate::item::value::Item;

/// A listener that ignores everything.
struct IgnoringListener;

impl Listener for IgnoringListener {
    fn name(&mut self, _: &str) {}
    fn scalar(&mut self, _: Scalar<'_>) {}
    fn member(&mut self, _: Scalar<'_>) {}
    fn begin(&mut self, _: Compound) {}
    fn end(&mut self, _: Compound) {}
}

/// Decodes the attributes with these names. Bytes after the last of them are neither read nor
/// validated.
pub(crate) fn pick(bytes: &[u8], names: &BTreeSet<&str>) -> Result<Item, CodecError> {
    let mut reader = Reader::new(bytes);
    match reader.byte()? {
        VERSION => {}
        found => return Err(CodecError::UnknownVersion { found }),
    }
    let mut picked = Vec::with_capacity(names.len());
    for _ in 0..reader.count()? {
        let name = reader.str()?;
        if names.contains(name) {
            picked.push((name.to_owned(), take_value(&mut reader, 1)?));
        } else if names.last().is_none_or(|last| *last < name) {
            break;
        } else {
            walk_value(&mut reader, 1, &mut IgnoringListener)?;
        }
    }
    Ok(picked.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::pick;
    use crate::item::{Item, arbitrary};

    proptest! {
        #[test]
        fn picked_attributes_equal_those_of_the_item(item in arbitrary::item(), names in prop::collection::btree_set("[a-d]{1,2}", 0..4)) {
            let wanted = names.iter().map(String::as_str).collect();
            let expected: Item = item.iter().filter(|(name, _)| names.contains(*name)).map(|(name, value)| (name.clone(), value.clone())).collect();
            prop_assert_eq!(pick(&item.to_bytes(), &wanted), Ok(expected));
        }

        #[test]
        fn a_truncated_item_is_refused_or_yields_correct_attributes(item in arbitrary::item(), cut: prop::sample::Index) {
            let bytes = item.to_bytes();
            let cut = cut.index(bytes.len());
            if let Ok(found) = pick(&bytes[..cut], &["a", "b"].into()) {
                prop_assert!(found.iter().all(|(name, value)| item.get(name) == Some(value)));
            }
        }
    }
}
