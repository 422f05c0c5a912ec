//! The parameters of the operations of DynamoDB Streams.

use super::decode::{Timestamp, enumeration, structure};

enumeration! {
    /// Where an iterator begins.
    ShardIteratorType {
        "TRIM_HORIZON" => TrimHorizon,
        "LATEST" => Latest,
        "AT_SEQUENCE_NUMBER" => AtSequenceNumber,
        "AFTER_SEQUENCE_NUMBER" => AfterSequenceNumber,
        "AT_TIMESTAMP" => AtTimestamp,
    }
}

structure! {
    /// Lists streams.
    ListStreams {
        "TableName" => table_name: Option<String>;
        "Limit" => limit: Option<u32>;
        "ExclusiveStartStreamArn" => exclusive_start_stream_arn: Option<String>;
    }
}

structure! {
    /// Selects the children of a shard.
    ShardFilter {
        "ShardId" => shard_id: Option<String>;
    }
}

structure! {
    /// Describes a stream and its shards.
    DescribeStream {
        "StreamArn" => stream_arn: String;
        "Limit" => limit: Option<u32>;
        "ExclusiveStartShardId" => exclusive_start_shard_id: Option<String>;
        "ShardFilter" => shard_filter: Option<ShardFilter>;
    }
}

structure! {
    /// Returns an iterator for a place in a shard.
    GetShardIterator {
        "StreamArn" => stream_arn: String;
        "ShardId" => shard_id: String;
        "ShardIteratorType" => shard_iterator_type: ShardIteratorType;
        "SequenceNumber" => sequence_number: Option<String>;
        "Timestamp" => timestamp: Option<Timestamp>;
    }
}

structure! {
    /// Reads the records at an iterator.
    GetRecords {
        "ShardIterator" => shard_iterator: String;
        "Limit" => limit: Option<u32>;
    }
}
