//! The shapes of the requests of DynamoDB Streams.

use super::words::{LONG, integer, named, one_of, optional, required, structure, text};
use super::{Kind, Shape, Structure};

const ARN: Shape = text(37, 1024);
const SHARD_ID: Shape = text(28, 65);

pub(crate) static LIST_STREAMS: Structure = Structure {
    name: "ListStreamsInput",
    members: &[
        optional("TableName", named(Kind::Name, 3, 255)),
        optional("Limit", integer(1, 100)),
        optional("ExclusiveStartStreamArn", ARN),
    ],
};

static SHARD_FILTER: Structure = Structure {
    name: "ShardFilter",
    members: &[optional("Type", one_of(&["CHILD_SHARDS"])), optional("ShardId", SHARD_ID)],
};

pub(crate) static DESCRIBE_STREAM: Structure = Structure {
    name: "DescribeStreamInput",
    members: &[
        required("StreamArn", ARN),
        optional("Limit", integer(1, 100)),
        optional("ExclusiveStartShardId", SHARD_ID),
        optional("ShardFilter", structure(&SHARD_FILTER)),
    ],
};

pub(crate) static GET_SHARD_ITERATOR: Structure = Structure {
    name: "GetShardIteratorInput",
    members: &[
        required("StreamArn", ARN),
        required("ShardId", SHARD_ID),
        required(
            "ShardIteratorType",
            one_of(&["AFTER_SEQUENCE_NUMBER", "LATEST", "AT_TIMESTAMP", "AT_SEQUENCE_NUMBER", "TRIM_HORIZON"]),
        ),
        optional("SequenceNumber", text(21, 40)),
        optional("Timestamp", LONG),
    ],
};

pub(crate) static GET_RECORDS: Structure = Structure {
    name: "GetRecordsInput",
    members: &[required("ShardIterator", text(1, 2048)), optional("Limit", integer(1, 1000))],
};
