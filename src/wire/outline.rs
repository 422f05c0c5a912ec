//! Looks over a request without building it, to learn how much memory it will need.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use slipring_item::footprint::{Footprint, SLOT_BYTES};

use super::frame::deserializer;

/// What the payload of any operation shows of itself.
#[derive(Debug, Default)]
pub struct Outline<'a> {
    pub footprint: Footprint,
    /// The first string. In a request for items, that is a table's name.
    pub table: Option<&'a str>,
    /// The length of the longest sequence, which bounds the number of items in a transaction.
    pub longest_sequence: usize,
}

impl<'a> Outline<'a> {
    /// A malformed payload counts as far as its decoder will get.
    pub fn of(payload: &'a [u8]) -> Self {
        let mut outline = Self::default();
        let _ = outline.deserialize(&mut deserializer(payload));
        outline
    }
}

impl<'de> DeserializeSeed<'de> for &mut Outline<'de> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.footprint.structure += SLOT_BYTES;
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Outline<'de> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<(), E> {
        self.table.get_or_insert(text);
        self.footprint.text += text.len();
        Ok(())
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<(), E> {
        self.footprint += Footprint::of_encoded(bytes);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        let mut length = 0;
        while elements.next_element_seed(&mut *self)?.is_some() {
            length += 1;
        }
        self.longest_sequence = self.longest_sequence.max(length);
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        while entries.next_key_seed(&mut *self)?.is_some() {
            entries.next_value_seed(&mut *self)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use slipring_messages::TraceId;
    use slipring_messages::transaction::TransactGet;

    use super::*;

    #[test]
    fn a_transaction_shows_its_table_and_its_number_of_items() {
        let keys = vec![("orders".to_owned(), bytes::Bytes::from(vec![7; 100])); 20];
        let payload = rmp_serde::to_vec(&TransactGet { trace: TraceId(1), keys, timeout_ms: None }).unwrap();
        let outline = Outline::of(&payload);
        assert_eq!((outline.table, outline.longest_sequence, outline.footprint.text), (Some("orders"), 20, 2_120));
    }
}
