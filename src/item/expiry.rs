//! Expiry of items by their TTL attribute, as in the DynamoDB API.
//!
//! ```text
//!   TableSettings::ttl_attribute = "until"
//!   { "id": ..., "until": 1780000000 }       seconds since the Unix epoch
//! ```
//!
//! A table that hides expired items *stamps* each version with the time in its attribute. The stamp
//! is stored where an item's own time to live is. But it only hides the item, and only while the
//! table still hides by that attribute. The item is deleted as in any other table.

use super::expression::{Comparator, Condition, DocumentPath, Operand, Source, Test};
use super::modification::{Action, Modification};
use super::number::Number;
use super::schema::{Conflict, TableSchema};
use super::table_settings::TableSettings;
use super::value::{AttributeValue, Item};

/// As in DynamoDB, a TTL value more than five years in the past is ignored, because it is probably
/// not meant as a time.
pub(super) const TOO_OLD_S: u64 = 5 * 365 * 86_400;

/// Returns the value of the TTL attribute if the item has expired at `now_ms` (ms since the Unix
/// epoch).
#[must_use]
pub fn expired_by<'a>(item: &'a Item, attribute: &str, now_ms: u64) -> Option<&'a Number> {
    let now_s = now_ms / 1_000;
    time_of(item, attribute, now_s).filter(|until| **until < Number::from(now_s))
}

/// Returns the time from which an item that is written at `now_ms` is hidden, both in ms since the
/// Unix epoch. Returns `None` if the table hides no expired items or the item has no valid TTL.
#[must_use]
pub fn hidden_from_ms(item: &Item, settings: &TableSettings, now_ms: u64) -> Option<u64> {
    if settings.later.hides_expired { attribute_expiry_ms(item, settings, now_ms) } else { None }
}

/// Returns when an item expires by its table's TTL attribute, in ms since the Unix epoch.
#[doc(hidden)]
pub fn attribute_expiry_ms(item: &Item, settings: &TableSettings, now_ms: u64) -> Option<u64> {
    first_ms_after(time_of(item, settings.ttl_attribute.as_deref()?, now_ms / 1_000)?)
}

/// Returns when a stored value is hidden: when its `own` time to live ends, or by its TTL
/// attribute. A transaction's intent does not decode as an item, so the attribute never hides it.
#[doc(hidden)]
pub fn expires_at_ms(stored: Option<&[u8]>, own: Option<u64>, settings: &TableSettings, now_ms: u64) -> Option<u64> {
    // A time to live that happens to look like a stamp would never end.
    let own = own.map(|at_ms| at_ms + u64::from(stored.is_some_and(|item| is_stamp(item, at_ms))));
    let item = stored.filter(|_| settings.later.hides_expired).and_then(|bytes| Item::from_bytes(bytes).ok());
    own.into_iter().chain(item.and_then(|item| hidden_from_ms(&item, settings, now_ms))).min()
}

/// Whether this expiry time may be a stamp, for a reader that does not have the item.
#[doc(hidden)]
pub fn may_be_stamp(at_ms: u64) -> bool {
    at_ms.is_multiple_of(1_000)
}

/// Whether [`hidden_from_ms`] gives this instant for some attribute of the encoded item. Every
/// attribute counts, because the table may have had another TTL attribute when it was written.
#[doc(hidden)]
pub fn is_stamp(item: &[u8], at_ms: u64) -> bool {
    let gives_it =
        |value: &AttributeValue| matches!(value, AttributeValue::N(until) if first_ms_after(until) == Some(at_ms));
    may_be_stamp(at_ms) && Item::from_bytes(item).is_ok_and(|item| item.iter().any(|(_, value)| gives_it(value)))
}

/// Whether this table hides an encoded item from the instant of its stamp on.
#[doc(hidden)]
pub fn is_stamp_in_force(item: &[u8], at_ms: u64, table: &TableSchema) -> bool {
    // Such a table has never had a TTL attribute, so this is the item's own time to live.
    if table.conflict == Conflict::Siblings {
        return true;
    }
    let attribute = table.settings.ttl_attribute.as_deref().filter(|_| table.settings.later.hides_expired);
    attribute.is_some_and(|attribute| Item::from_bytes(item).is_ok_and(|item| is_hidden_by(&item, attribute, at_ms)))
}

/// Whether `attribute` is the reason why the item is hidden from `at_ms` on.
#[must_use]
pub fn is_hidden_by(item: &Item, attribute: &str, at_ms: u64) -> bool {
    matches!(item.get(attribute), Some(AttributeValue::N(until)) if first_ms_after(until) == Some(at_ms))
}

/// Returns the first whole second after `until`, in ms.
fn first_ms_after(until: &Number) -> Option<u64> {
    // A value that overflows here is too far in the future to matter.
    let seconds: u64 = until.to_string().split('.').next()?.parse().ok()?;
    seconds.checked_add(1)?.checked_mul(1_000)
}

/// Returns the attribute's value, if it is a number that is plausible as a time.
fn time_of<'a>(item: &'a Item, attribute: &str, now_s: u64) -> Option<&'a Number> {
    match item.get(attribute) {
        Some(AttributeValue::N(until)) => (*until > Number::from(now_s.saturating_sub(TOO_OLD_S))).then_some(until),
        _ => None,
    }
}

/// Returns the change that deletes an expired item, provided that its TTL attribute still equals
/// `until`.
#[must_use]
pub fn removal(attribute: &str, until: &Number) -> Modification {
    let left = Operand::Of(Source::Path(DocumentPath::attribute(attribute)));
    let right = Operand::Of(Source::Value(AttributeValue::N(*until)));
    let is_as_found = Test::Compare { left, comparator: Comparator::Equal, right };
    Modification { condition: Some(Condition::Test(Box::new(is_as_found))), action: Action::Delete }
}

/// Whether a [`removal`] is by the TTL attribute that these settings have.
#[doc(hidden)]
pub fn allows(settings: &TableSettings, change: &Modification) -> bool {
    let Some(attribute) = &settings.ttl_attribute else { return false };
    let Some(Condition::Test(test)) = &change.condition else { return false };
    let Test::Compare { left: Operand::Of(Source::Path(path)), .. } = test.as_ref() else { return false };
    *path == DocumentPath::attribute(attribute)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{LaterSettings, Refused, item_from_json};

    const NOW_S: u64 = 1_780_000_000;

    fn until(value: &str) -> Item {
        item_from_json(&serde_json::from_str(&format!(r#"{{"id": "a", "until": {value}}}"#)).unwrap()).unwrap()
    }

    #[test]
    fn only_numbers_that_lie_less_than_five_years_back_count() {
        let hours = |hours: i64| (i64::try_from(NOW_S).unwrap() + hours * 3_600).to_string();
        let table = [
            (hours(-1), true),
            (hours(-24 * 365 * 4), true),
            (hours(-24 * 365 * 6), false),
            (hours(1), false),
            (NOW_S.to_string(), false),
            ("1".to_owned(), false),
            (format!("{NOW_S}000"), false),
            (format!("\"{}\"", hours(-1)), false),
            ("null".to_owned(), false),
        ];
        for (value, is_expired) in table {
            let item = until(&value);
            assert_eq!(expired_by(&item, "until", NOW_S * 1_000).is_some(), is_expired, "{value}");
            assert_eq!(expired_by(&item, "other", NOW_S * 1_000), None);
        }
        let later = LaterSettings { hides_expired: true, ..LaterSettings::default() };
        let settings = TableSettings { ttl_attribute: Some("until".to_owned()), later, ..TableSettings::default() };
        for never in ["1", "1e50", "-1", "\"1780000001\""] {
            assert_eq!(hidden_from_ms(&until(never), &settings, NOW_S * 1_000), None, "{never}");
        }
    }

    #[test]
    fn a_stamp_counts_only_while_the_table_hides_by_its_attribute() {
        let (item, at_ms) = (until(&NOW_S.to_string()).to_bytes(), (NOW_S + 1) * 1_000);
        assert!(is_stamp(&item, at_ms) && !is_stamp(&item, at_ms + 1_000));
        for (attribute, hides, is_in_force) in [
            (Some("until"), true, true),
            (Some("until"), false, false),
            (Some("end"), true, false),
            (None, true, false),
        ] {
            let mut table = TableSchema::kv().with_leader();
            (table.settings.ttl_attribute, table.settings.later.hides_expired) = (attribute.map(str::to_owned), hides);
            assert_eq!(is_stamp_in_force(&item, at_ms, &table), is_in_force, "{attribute:?}, {hides}");
        }
        let own = expires_at_ms(Some(&item), Some(at_ms), &TableSettings::default(), 0).expect("it expires");
        assert!(!is_stamp(&item, own));
    }

    proptest! {
        /// An item is hidden from exactly the millisecond in which it expires.
        #[test]
        fn an_item_is_hidden_exactly_when_it_expires(seconds in NOW_S - 1_000..NOW_S + 1_000_000, thousandths in 0..1_000_u32) {
            let item = until(&format!("{seconds}.{thousandths:03}"));
            let later = LaterSettings { hides_expired: true, ..LaterSettings::default() };
            let shown = TableSettings { ttl_attribute: Some("until".to_owned()), ..TableSettings::default() };
            let hidden = TableSettings { later, ..shown.clone() };
            prop_assert_eq!(hidden_from_ms(&item, &shown, NOW_S * 1_000), None);
            let from_ms = hidden_from_ms(&item, &hidden, NOW_S * 1_000).expect("it has a time");
            prop_assert!(expired_by(&item, "until", from_ms).is_some());
            prop_assert!(expired_by(&item, "until", from_ms - 1).is_none());
        }

        /// An expired item stays expired for five years. It is deleted if and only if its TTL still
        /// has the value that was found.
        #[test]
        fn a_renewed_item_is_not_deleted(time_s in NOW_S - 1_000_000..NOW_S, renewed_s in NOW_S - 1_000_000..NOW_S + 1_000_000) {
            let (found, present) = (until(&time_s.to_string()), until(&renewed_s.to_string()));
            let value = expired_by(&found, "until", NOW_S * 1_000).expect("it lies in the past");
            prop_assert!(expired_by(&found, "until", (NOW_S + 86_400) * 1_000).is_some());
            let removed = removal("until", value).decide(Some(&present), &Item::new());
            let expected = if time_s == renewed_s { Ok(None) } else { Err(Refused::ConditionFailed) };
            prop_assert_eq!(removed, expected);
        }
    }
}
