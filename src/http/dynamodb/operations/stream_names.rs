//! The names in DynamoDB Streams. Consumers take them apart, so they have the service's forms.
//!
//! ```text
//!   label             2026-12-24T13:00:00.000
//!   ARN               arn:aws:dynamodb:REGION:ACCOUNT:table/NAME/stream/LABEL
//!   shard id          shardId-, the creation time in ms (20 digits), -, the shard (8 hex digits)
//!   sequence number   the shard counted from 1, then the record's number (20 digits)
//!   iterator          ARN|shard|number|time of issue
//! ```

use std::fmt;

use crate::calendar::utc;
use crate::http::dynamodb::shapes::table_of;
use crate::item::StreamSettings;
use crate::messages::streams::StreamStart;

/// An iterator is valid for 15 minutes, as in DynamoDB.
const ITERATOR_LIFE_MS: u64 = 15 * 60_000;

const NUMBER_DIGITS: usize = 20;

pub(super) fn label(settings: &StreamSettings) -> String {
    utc(settings.created_ms).trim_end_matches('Z').to_owned()
}

pub(super) fn stream_arn(table_arn: &str, settings: &StreamSettings) -> String {
    format!("{table_arn}/stream/{}", label(settings))
}

/// Returns the table and the label that a stream's ARN names.
pub(super) fn parse_arn(arn: &str) -> Option<(&str, &str)> {
    let (_, path) = arn.strip_prefix("arn:")?.split_once(":table/")?;
    let table = table_of(arn);
    Some((table, path.strip_prefix(table)?.strip_prefix("/stream/")?))
}

pub(super) fn shard_id(settings: &StreamSettings, shard: u16) -> String {
    format!("shardId-{:020}-{shard:08x}", settings.created_ms)
}

pub(super) fn parse_shard_id(settings: &StreamSettings, id: &str) -> Option<u16> {
    (0..settings.shards).find(|shard| shard_id(settings, *shard) == id)
}

pub(super) fn sequence_number(shard: u16, number: u64) -> String {
    format!("{}{number:0NUMBER_DIGITS$}", u32::from(shard) + 1)
}

/// Returns the record's number, if the text is a sequence number of this shard.
pub(super) fn parse_sequence_number(shard: u16, text: &str) -> Option<u64> {
    let number = text.get(text.len().checked_sub(NUMBER_DIGITS)?..)?.parse().ok()?;
    (number > 0 && sequence_number(shard, number) == text.trim_start_matches('0')).then_some(number)
}

/// A place in a shard. It holds no state of a node, so it is valid on all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ShardIterator<'a> {
    pub(super) arn: &'a str,
    pub(super) shard: u16,
    /// The number of the next record, or 0 for the oldest one that is kept.
    pub(super) next: u64,
    pub(super) issued_ms: u64,
}

impl<'a> ShardIterator<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let [arn, shard, next, issued_ms] = text.split('|').collect::<Vec<_>>().try_into().ok()?;
        Some(Self { arn, shard: shard.parse().ok()?, next: next.parse().ok()?, issued_ms: issued_ms.parse().ok()? })
    }

    pub(super) fn start(&self) -> StreamStart {
        if self.next == 0 { StreamStart::Oldest } else { StreamStart::At(self.next) }
    }

    pub(super) fn has_expired(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.issued_ms) > ITERATOR_LIFE_MS
    }
}

impl fmt::Display for ShardIterator<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}|{}|{}|{}", self.arn, self.shard, self.next, self.issued_ms)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::item::StreamView;

    const TABLE: &str = "arn:aws:dynamodb:us-east-1:000000000000:table/orders";
    const SETTINGS: StreamSettings = StreamSettings {
        view: StreamView::KeysOnly,
        shards: StreamSettings::SHARDS_MAX,
        created_ms: 1_798_117_200_007,
    };

    #[test]
    fn names_have_the_forms_that_consumers_take_apart() {
        let arn = stream_arn(TABLE, &SETTINGS);
        assert_eq!(arn, format!("{TABLE}/stream/2026-12-24T13:00:00.007"));
        assert_eq!(parse_arn(&arn), Some(("orders", "2026-12-24T13:00:00.007")));
        assert_eq!(parse_arn(&format!("{TABLE}/backup/x/stream/y")), None);
        assert_eq!(shard_id(&SETTINGS, 10), "shardId-00000001798117200007-0000000a");
        assert_eq!(sequence_number(0, 1), "100000000000000000001");
    }

    #[test]
    fn an_iterator_expires_after_fifteen_minutes() {
        let iterator = ShardIterator { arn: TABLE, shard: 0, next: 1, issued_ms: 1_000 };
        assert_eq!([0, 901_000, 901_001].map(|now_ms| iterator.has_expired(now_ms)), [false, false, true]);
    }

    proptest! {
        #[test]
        fn a_sequence_number_belongs_to_one_shard(shard in 0..100_u16, other in 0..100_u16, number in 1_u64..) {
            let text = sequence_number(shard, number);
            prop_assert!((21..=40).contains(&text.len()));
            prop_assert_eq!(parse_sequence_number(other, &text), (shard == other).then_some(number));
        }

        #[test]
        fn shard_ids_sort_by_their_numbers(one in 0..100_u16, other in 0..100_u16) {
            prop_assert_eq!(shard_id(&SETTINGS, one).cmp(&shard_id(&SETTINGS, other)), one.cmp(&other));
            prop_assert_eq!(parse_shard_id(&SETTINGS, &shard_id(&SETTINGS, one)), Some(one));
        }

        #[test]
        fn an_iterator_is_read_as_it_was_written(shard: u16, next: u64, issued_ms: u64) {
            let iterator = ShardIterator { arn: TABLE, shard, next, issued_ms };
            let text = iterator.to_string();
            prop_assert_eq!(ShardIterator::parse(&text), Some(iterator));
        }
    }
}
