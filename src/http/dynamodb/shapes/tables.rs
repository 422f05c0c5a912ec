//! The shapes of requests on tables, tags and TTL.

use slipring_messages::index::IS_COPY;

use super::indexes::{NEW_INDEX, PROJECTION};
use super::vectors::{VECTOR_INDEX_UPDATES, VECTOR_INDEXES};
use super::words::{
    BOOLEAN, INDEX, LONG, TEXT, integer, list, list_of, long, one_of, optional, required, required_first, structure,
    table_name, text,
};
use super::{Kind, List, Member, Shape, Structure};

pub(super) const BILLING_MODE: Shape = one_of(&["PROVISIONED", "PAY_PER_REQUEST"]);
const TABLE_CLASS: Shape = one_of(&["STANDARD", "STANDARD_INFREQUENT_ACCESS"]);
const SETTINGS_REPLICATION: Shape = one_of(&["ENABLED", "DISABLED", "ENABLED_WITH_OVERRIDES"]);
const CAPACITY_UNITS: Shape = long(1, i64::MAX);
const KEY_NAME: Shape = text(1, 255);

const ATTRIBUTE_DEFINITIONS: Shape = list(&ATTRIBUTE_DEFINITION_LIST);
static ATTRIBUTE_DEFINITION_LIST: List = list_of(structure(&ATTRIBUTE_DEFINITION), 0, usize::MAX);
static ATTRIBUTE_DEFINITION: Structure = Structure {
    name: "AttributeDefinition",
    members: &[required("AttributeType", one_of(&["B", "N", "S"])), required("AttributeName", KEY_NAME)],
};

const KEY_SCHEMA: Shape = list(&KEY_SCHEMA_LIST);
static KEY_SCHEMA_LIST: List = list_of(structure(&KEY_SCHEMA_ELEMENT), 1, 2);

/// A global index may have several attributes in each part of its key. The operations check how
/// many.
const INDEX_KEY_SCHEMA: Shape = list(&INDEX_KEY_SCHEMA_LIST);
static INDEX_KEY_SCHEMA_LIST: List = list_of(structure(&KEY_SCHEMA_ELEMENT), 1, usize::MAX);
static KEY_SCHEMA_ELEMENT: Structure = Structure {
    name: "KeySchemaElement",
    members: &[required("AttributeName", KEY_NAME), required("KeyType", one_of(&["HASH", "RANGE"]))],
};

pub(super) const PROVISIONED_THROUGHPUT: Shape = structure(&PROVISIONED_THROUGHPUT_STRUCTURE);
static PROVISIONED_THROUGHPUT_STRUCTURE: Structure = Structure {
    name: "ProvisionedThroughput",
    members: &[required("WriteCapacityUnits", CAPACITY_UNITS), required("ReadCapacityUnits", CAPACITY_UNITS)],
};

pub(super) const ON_DEMAND_THROUGHPUT: Shape = structure(&ON_DEMAND_THROUGHPUT_STRUCTURE);
static ON_DEMAND_THROUGHPUT_STRUCTURE: Structure = Structure {
    name: "OnDemandThroughput",
    members: &[optional("MaxReadRequestUnits", LONG), optional("MaxWriteRequestUnits", LONG)],
};

const WARM_THROUGHPUT: Shape = structure(&WARM_THROUGHPUT_STRUCTURE);
static WARM_THROUGHPUT_STRUCTURE: Structure = Structure {
    name: "WarmThroughput",
    members: &[optional("ReadUnitsPerSecond", LONG), optional("WriteUnitsPerSecond", LONG)],
};

const STREAM_SPECIFICATION: Shape = structure(&STREAM_SPECIFICATION_STRUCTURE);
static STREAM_SPECIFICATION_STRUCTURE: Structure = Structure {
    name: "StreamSpecification",
    members: &[
        required("StreamEnabled", BOOLEAN),
        optional("StreamViewType", one_of(&["OLD_IMAGE", "KEYS_ONLY", "NEW_AND_OLD_IMAGES", "NEW_IMAGE"])),
    ],
};

pub(super) const SSE_SPECIFICATION: Shape = structure(&SSE_SPECIFICATION_STRUCTURE);
static SSE_SPECIFICATION_STRUCTURE: Structure = Structure {
    name: "SSESpecification",
    members: &[
        optional("Enabled", BOOLEAN),
        optional("SSEType", one_of(&["AES256", "KMS"])),
        optional("KMSMasterKeyId", text(1, usize::MAX)),
    ],
};

pub(super) static LOCAL_SECONDARY_INDEXES: List = list_of(structure(&LOCAL_SECONDARY_INDEX), 0, usize::MAX);
static LOCAL_SECONDARY_INDEX: Structure = Structure {
    name: "LocalSecondaryIndex",
    members: &[required("IndexName", NEW_INDEX), required("KeySchema", KEY_SCHEMA), required("Projection", PROJECTION)],
};

pub(super) static GLOBAL_SECONDARY_INDEXES: List = list_of(structure(&GLOBAL_SECONDARY_INDEX), 0, usize::MAX);
static GLOBAL_SECONDARY_INDEX: Structure = Structure {
    name: "GlobalSecondaryIndex",
    members: &[
        required("IndexName", NEW_INDEX),
        required("KeySchema", INDEX_KEY_SCHEMA),
        required("Projection", PROJECTION),
        optional("ProvisionedThroughput", PROVISIONED_THROUGHPUT),
        optional("OnDemandThroughput", ON_DEMAND_THROUGHPUT),
        optional("WarmThroughput", WARM_THROUGHPUT),
    ],
};

static TAGS: List = list_of(structure(&TAG), 0, usize::MAX);
/// Tags are validated when they are decoded.
static TAG: Structure = Structure { name: "Tag", members: &[optional("Key", TEXT), optional("Value", TEXT)] };

pub(crate) static CREATE_TABLE: Structure = Structure {
    name: "CreateTableInput",
    members: &[
        required("AttributeDefinitions", ATTRIBUTE_DEFINITIONS),
        table_name(Kind::NewTable),
        optional("BillingMode", BILLING_MODE),
        optional("ProvisionedThroughput", PROVISIONED_THROUGHPUT),
        required("KeySchema", KEY_SCHEMA),
        optional("GlobalSecondaryIndexes", list(&GLOBAL_SECONDARY_INDEXES)),
        optional("LocalSecondaryIndexes", list(&LOCAL_SECONDARY_INDEXES)),
        optional("StreamSpecification", STREAM_SPECIFICATION),
        optional("SSESpecification", SSE_SPECIFICATION),
        optional("Tags", list(&TAGS)),
        optional("TableClass", TABLE_CLASS),
        optional("DeletionProtectionEnabled", BOOLEAN),
        optional("WarmThroughput", WARM_THROUGHPUT),
        optional("ResourcePolicy", TEXT),
        optional("OnDemandThroughput", ON_DEMAND_THROUGHPUT),
        optional("VectorIndexes", VECTOR_INDEXES),
        optional("GlobalTableSourceArn", text(1, 1024)),
        optional("GlobalTableSettingsReplicationMode", SETTINGS_REPLICATION),
        optional(IS_COPY, BOOLEAN),
    ],
};

static INDEX_UPDATES: List = list_of(structure(&INDEX_UPDATE), 0, usize::MAX);
static INDEX_UPDATE: Structure = Structure {
    name: "GlobalSecondaryIndexUpdate",
    members: &[
        optional("Update", structure(&UPDATE_INDEX)),
        optional("Create", structure(&CREATE_INDEX)),
        optional("Delete", structure(&DELETE_INDEX)),
    ],
};

static UPDATE_INDEX: Structure = Structure {
    name: "UpdateGlobalSecondaryIndexAction",
    members: &[
        required("IndexName", NEW_INDEX),
        optional("ProvisionedThroughput", PROVISIONED_THROUGHPUT),
        optional("OnDemandThroughput", ON_DEMAND_THROUGHPUT),
        optional("WarmThroughput", WARM_THROUGHPUT),
    ],
};

static CREATE_INDEX: Structure = Structure {
    name: "CreateGlobalSecondaryIndexAction",
    members: &[
        required("Projection", PROJECTION),
        required("IndexName", NEW_INDEX),
        optional("ProvisionedThroughput", PROVISIONED_THROUGHPUT),
        required("KeySchema", INDEX_KEY_SCHEMA),
        optional("OnDemandThroughput", ON_DEMAND_THROUGHPUT),
        optional("WarmThroughput", WARM_THROUGHPUT),
    ],
};

static DELETE_INDEX: Structure =
    Structure { name: "DeleteGlobalSecondaryIndexAction", members: &[required("IndexName", NEW_INDEX)] };

/// Replica updates are recognized only to be refused.
static REPLICA_UPDATES: List = list_of(structure(&REPLICA_UPDATE), 1, usize::MAX);
static REPLICA_UPDATE: Structure = Structure { name: "ReplicationGroupUpdate", members: &[] };

pub(crate) static UPDATE_TABLE: Structure = Structure {
    name: "UpdateTableInput",
    members: &[
        optional("AttributeDefinitions", ATTRIBUTE_DEFINITIONS),
        table_name(Kind::Table),
        optional("ProvisionedThroughput", PROVISIONED_THROUGHPUT),
        optional("BillingMode", BILLING_MODE),
        optional("GlobalSecondaryIndexUpdates", list(&INDEX_UPDATES)),
        optional("StreamSpecification", STREAM_SPECIFICATION),
        optional("SSESpecification", SSE_SPECIFICATION),
        optional("VectorIndexUpdates", VECTOR_INDEX_UPDATES),
        optional("ReplicaUpdates", list(&REPLICA_UPDATES)),
        optional("TableClass", TABLE_CLASS),
        optional("DeletionProtectionEnabled", BOOLEAN),
        optional("OnDemandThroughput", ON_DEMAND_THROUGHPUT),
        optional("WarmThroughput", WARM_THROUGHPUT),
        optional("GlobalTableSettingsReplicationMode", SETTINGS_REPLICATION),
        optional(IS_COPY, BOOLEAN),
    ],
};

pub(crate) static DELETE_TABLE: Structure = Structure { name: "DeleteTableInput", members: &[table_name(Kind::Table)] };

pub(crate) static DESCRIBE_TABLE: Structure =
    Structure { name: "DescribeTableInput", members: &[table_name(Kind::Table)] };

pub(crate) static LIST_TABLES: Structure = Structure {
    name: "ListTablesInput",
    members: &[optional("Limit", integer(1, 100)), optional("ExclusiveStartTableName", INDEX)],
};

const RESOURCE_ARN: Member = required_first("ResourceArn", text(0, 1283), "Invalid TableArn");

pub(crate) static TAG_RESOURCE: Structure =
    Structure { name: "TagResourceInput", members: &[RESOURCE_ARN, required("Tags", list(&TAGS))] };

static TAG_KEYS: List = list_of(text(1, 128), 0, usize::MAX);

pub(crate) static UNTAG_RESOURCE: Structure =
    Structure { name: "UntagResourceInput", members: &[RESOURCE_ARN, required("TagKeys", list(&TAG_KEYS))] };

pub(crate) static LIST_TAGS_OF_RESOURCE: Structure =
    Structure { name: "ListTagsOfResourceInput", members: &[RESOURCE_ARN, optional("NextToken", TEXT)] };

pub(crate) static DESCRIBE_LIMITS: Structure = Structure { name: "DescribeLimitsInput", members: &[] };

pub(crate) static DESCRIBE_ENDPOINTS: Structure = Structure { name: "DescribeEndpointsRequest", members: &[] };

pub(crate) static DESCRIBE_TIME_TO_LIVE: Structure =
    Structure { name: "DescribeTimeToLiveInput", members: &[table_name(Kind::Table)] };

pub(crate) static UPDATE_TIME_TO_LIVE: Structure = Structure {
    name: "UpdateTimeToLiveInput",
    members: &[table_name(Kind::Table), required("TimeToLiveSpecification", structure(&TIME_TO_LIVE_SPECIFICATION))],
};

static TIME_TO_LIVE_SPECIFICATION: Structure = Structure {
    name: "TimeToLiveSpecification",
    members: &[required("AttributeName", text(1, 255)), required("Enabled", BOOLEAN)],
};
