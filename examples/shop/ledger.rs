//! The shop's ledger follows the stream of the orders, and so hears of each order exactly once.

use std::collections::BTreeMap;

use aws_sdk_dynamodbstreams::Client;
use aws_sdk_dynamodbstreams::config::{BehaviorVersion, Config, Region};
use aws_sdk_dynamodbstreams::types::{OperationType, Record, ShardIteratorType};

use crate::shop::{Failure, credentials};

/// The revenue of all orders that the stream has shown.
pub struct Ledger {
    client: Client,
    stream_arn: String,
    /// The last sequence number of each shard. A real ledger stores it together with its sums.
    places: BTreeMap<String, String>,
    pub orders: u64,
    pub revenue_cents: u64,
}

impl Ledger {
    /// Creates a ledger that begins with the oldest record of the stream.
    pub fn at(endpoint: &str, stream_arn: String) -> Self {
        let config = Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new("us-east-1"))
            .endpoint_url(endpoint)
            .credentials_provider(credentials())
            .http_client(aws_smithy_http_client::Builder::new().build_http())
            .build();
        Self { client: Client::from_conf(config), stream_arn, places: BTreeMap::new(), orders: 0, revenue_cents: 0 }
    }

    /// Books the orders that were placed since the last call.
    pub async fn catch_up(&mut self) -> Result<(), Failure> {
        let described = self.client.describe_stream().stream_arn(&self.stream_arn).send().await?;
        for shard in described.stream_description.and_then(|stream| stream.shards).unwrap_or_default() {
            self.read_shard(shard.shard_id.ok_or("a shard has an id")?).await?;
        }
        Ok(())
    }

    async fn read_shard(&mut self, shard: String) -> Result<(), Failure> {
        let place = self.places.get(&shard).cloned();
        let kind =
            if place.is_some() { ShardIteratorType::AfterSequenceNumber } else { ShardIteratorType::TrimHorizon };
        let get = self.client.get_shard_iterator().stream_arn(&self.stream_arn).shard_id(&shard);
        let mut next = get.shard_iterator_type(kind).set_sequence_number(place).send().await?.shard_iterator;
        while let Some(iterator) = next {
            let page = self.client.get_records().shard_iterator(iterator).send().await?;
            page.records().iter().try_for_each(|record| self.book(&shard, record))?;
            next = page.next_shard_iterator.clone().filter(|_| !page.records().is_empty());
        }
        Ok(())
    }

    fn book(&mut self, shard: &str, record: &Record) -> Result<(), Failure> {
        let change = record.dynamodb().ok_or("a record has a change")?;
        if record.event_name() == Some(&OperationType::Insert) {
            let total = change.new_image().and_then(|order| order.get("total")?.as_n().ok());
            self.revenue_cents += total.ok_or("an order has a total")?.parse::<u64>()?;
            self.orders += 1;
        }
        self.places.insert(shard.to_owned(), change.sequence_number().ok_or("a record has a number")?.to_owned());
        Ok(())
    }
}
