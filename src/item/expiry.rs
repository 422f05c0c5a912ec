//! When an item expires by one of its attributes, as the DynamoDB API has it.
//!
//! ```text
//!   TableSettings::ttl_attribute = "until"
//!   { "id": ..., "until": 1780000000 }       seconds since the Unix epoch
//! ```

use super::expression::{Comparator, Condition, DocumentPath, Operand, Source, Test};
use super::modification::{Action, Modification};
use super::number::Number;
use super::table_settings::TableSettings;
use super::value::{AttributeValue, Item};

/// A time that lies further back was hardly meant as one: five years, as the service has it.
const TOO_OLD_S: u64 = 5 * 365 * 86_400;

/// The value by which an item has expired at `now_ms` (ms since the Unix epoch); `None`: it has
/// not.
#[must_use]
pub fn expired_by<'a>(item: &'a Item, attribute: &str, now_ms: u64) -> Option<&'a Number> {
    let now_s = now_ms / 1_000;
    time_of(item, attribute, now_s).filter(|until| **until < Number::from(now_s))
}

/// When an item is hidden that is written at `now_ms` (both in ms since the Unix epoch).
#[must_use]
pub fn hidden_from_ms(item: &Item, settings: &TableSettings, now_ms: u64) -> Option<u64> {
    let attribute = settings.ttl_attribute.as_deref().filter(|_| settings.later.hides_expired)?;
    first_ms_after(time_of(item, attribute, now_ms / 1_000)?)
}

/// Whether [`hidden_from_ms`] gives this instant for some attribute of the item. Every attribute
/// counts, because the table may have had another TTL attribute when the item was written.
pub(super) fn follows_from_an_attribute(item: &Item, at_ms: u64) -> bool {
    item.iter().any(|(_, value)| matches!(value, AttributeValue::N(until) if first_ms_after(until) == Some(at_ms)))
}

/// Whether `attribute` is the reason why the item is hidden from `at_ms` on.
#[must_use]
pub fn is_hidden_by(item: &Item, attribute: &str, at_ms: u64) -> bool {
    matches!(item.get(attribute), Some(AttributeValue::N(until)) if first_ms_after(until) == Some(at_ms))
}

/// The first instant after a time in seconds, in ms.
fn first_ms_after(until: &Number) -> Option<u64> {
    // What is larger is no time that a clock will show.
    let seconds: u64 = until.to_string().split('.').next()?.parse().ok()?;
    seconds.checked_add(1)?.checked_mul(1_000)
}

/// What an attribute says, if it can be meant as a time.
fn time_of<'a>(item: &'a Item, attribute: &str, now_s: u64) -> Option<&'a Number> {
    match item.get(attribute) {
        Some(AttributeValue::N(until)) => (*until > Number::from(now_s.saturating_sub(TOO_OLD_S))).then_some(until),
        _ => None,
    }
}

/// Deletes an item that expired by this value, unless it has been renewed meanwhile.
#[must_use]
pub fn removal(attribute: &str, until: &Number) -> Modification {
    let left = Operand::Of(Source::Path(DocumentPath::attribute(attribute)));
    let right = Operand::Of(Source::Value(AttributeValue::N(*until)));
    let is_as_found = Test::Compare { left, comparator: Comparator::Equal, right };
    Modification { condition: Some(Condition::Test(Box::new(is_as_found))), action: Action::Delete }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::item::{LaterSettings, Refused, item_from_json};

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

    proptest! {
        /// An item is hidden from the millisecond on in which it counts as expired.
        #[test]
        fn what_is_hidden_has_expired(seconds in NOW_S - 1_000..NOW_S + 1_000_000, thousandths in 0..1_000_u32) {
            let item = until(&format!("{seconds}.{thousandths:03}"));
            let later = LaterSettings { hides_expired: true, ..LaterSettings::default() };
            let shown = TableSettings { ttl_attribute: Some("until".to_owned()), ..TableSettings::default() };
            let hidden = TableSettings { later, ..shown.clone() };
            prop_assert_eq!(hidden_from_ms(&item, &shown, NOW_S * 1_000), None);
            let from_ms = hidden_from_ms(&item, &hidden, NOW_S * 1_000).expect("it has a time");
            prop_assert!(expired_by(&item, "until", from_ms).is_some());
            prop_assert!(expired_by(&item, "until", from_ms - 1).is_none());
        }

        /// An item that expires once has expired from then on, for five years; and it is deleted if
        /// and only if its time is still the one that was found.
        #[test]
        fn what_is_renewed_stays(time_s in NOW_S - 1_000_000..NOW_S, renewed_s in NOW_S - 1_000_000..NOW_S + 1_000_000) {
            let (found, present) = (until(&time_s.to_string()), until(&renewed_s.to_string()));
            let value = expired_by(&found, "until", NOW_S * 1_000).expect("it lies in the past");
            prop_assert!(expired_by(&found, "until", (NOW_S + 86_400) * 1_000).is_some());
            let removed = removal("until", value).decide(Some(&present), &Item::new());
            let expected = if time_s == renewed_s { Ok(None) } else { Err(Refused::ConditionFailed) };
            prop_assert_eq!(removed, expected);
        }
    }
}
