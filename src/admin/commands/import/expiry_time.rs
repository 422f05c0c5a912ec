//! Refuses a record whose TTL attribute the table would ignore, so that its item would never
//! expire.

use std::ops::Range;

use slipring_item::{AttributeValue, Item, Number, TableSettings, value_to_json};
use thiserror::Error;

/// The years from 2001 to 2100 in ms. As seconds, these times are 30,000 years away.
const TIMES_MS: Range<u64> = 1_000_000_000_000..4_102_444_800_000;

/// The value of a TTL attribute that is not a time in seconds.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("has {value} in the TTL attribute {attribute:?}, and would never expire: write a number of seconds since 1970")]
pub struct NoExpiryTime {
    attribute: String,
    value: String,
}

/// An item without the attribute, or with `null` in it, is meant to stay.
pub(super) fn check(item: &Item, settings: &TableSettings) -> Result<(), NoExpiryTime> {
    let Some(attribute) = &settings.ttl_attribute else { return Ok(()) };
    let times_ms = Number::from(TIMES_MS.start)..Number::from(TIMES_MS.end);
    match item.get(attribute) {
        None | Some(AttributeValue::Null) => Ok(()),
        Some(AttributeValue::N(time)) if !times_ms.contains(time) => Ok(()),
        Some(value) => {
            let value = format!("{:.40}", value_to_json(value).to_string());
            Err(NoExpiryTime { attribute: attribute.clone(), value })
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use slipring_item::item_from_json;

    use super::*;

    #[test]
    fn only_seconds_or_nothing_are_taken() {
        let settings = TableSettings { ttl_attribute: Some("until".to_owned()), ..TableSettings::default() };
        let is_taken = |until| check(&item_from_json(&json!({"until": until})).unwrap(), &settings).is_ok();
        for until in [json!(1_780_000_000), json!(1_780_000_000.5), json!(0), json!(253_402_300_799_u64), json!(null)] {
            assert!(is_taken(until.clone()), "{until}");
        }
        for until in [json!("1780000000"), json!("2026-05-28"), json!(1_780_000_000_000_u64), json!({"$date": 1})] {
            assert!(!is_taken(until.clone()), "{until}");
        }
        assert_eq!(check(&Item::new(), &settings), Ok(()));
    }
}
