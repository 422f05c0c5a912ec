//! The tables of the liveness phase, and its kinds of request.

pub(super) use crate::world::receiver::TABLE as LED;
use serde_json::{Value as Json, json};
use slipring_item::{
    Billing, Conflict, IndexSchema, KeyAttribute, KeyKind, Projected, TableName, TableSchema, TableSettings,
};

pub(super) const LEADERLESS: &str = "leaderless";
pub(super) const SIBLINGS: &str = "kv";
pub(crate) const GLOBAL_INDEX: &str = "global";
pub(super) const LOCAL_INDEX: &str = "local";

/// Items are this large, so that they need bandwidth.
const PADDING_BYTES: usize = 500;

/// The most items that a query or a scan returns.
const PAGE_ITEMS: usize = 3;

/// A kind of request. It goes to the leader table unless its name says otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Put,
    Get,
    Update,
    ConsistentGet,
    Query,
    ConsistentQuery,
    TransactWrite,
    TransactGet,
    Scan,
    GlobalIndex,
    LocalIndex,
    LeaderlessPut,
    LeaderlessGet,
    LeaderlessQuery,
    SiblingsPut,
    SiblingsGet,
    Stream,
    Backup,
    /// The wait until the trigger delivers another record.
    Trigger,
}

impl Kind {
    /// What each client sends, again and again.
    pub(super) const ROUND: [Self; 17] = [
        Self::Put,
        Self::Get,
        Self::Update,
        Self::ConsistentGet,
        Self::Query,
        Self::ConsistentQuery,
        Self::TransactWrite,
        Self::TransactGet,
        Self::Scan,
        Self::GlobalIndex,
        Self::LocalIndex,
        Self::LeaderlessPut,
        Self::LeaderlessGet,
        Self::LeaderlessQuery,
        Self::SiblingsPut,
        Self::SiblingsGet,
        Self::Stream,
    ];

    pub(super) const fn writes(self) -> bool {
        matches!(self, Self::Put | Self::Update | Self::TransactWrite | Self::LeaderlessPut | Self::SiblingsPut)
    }

    pub(super) const fn table(self) -> &'static str {
        match self {
            Self::LeaderlessPut | Self::LeaderlessGet | Self::LeaderlessQuery => LEADERLESS,
            Self::SiblingsPut | Self::SiblingsGet => SIBLINGS,
            _ => LED,
        }
    }
}

/// Returns a leaderless table with a sort key and both kinds of index.
pub(crate) fn schema(name: &str) -> TableSchema {
    let attribute = |name: &str| KeyAttribute { name: name.to_owned(), kind: KeyKind::S };
    let index = |name: &str, partition_key: &str, sort_key: Option<&str>| IndexSchema {
        name: name.to_owned(),
        partition_key: partition_key.to_owned(),
        sort_key: sort_key.map(str::to_owned),
        projection: Projected::KeysOnly,
        billing: Billing::PayPerRequest,
    };
    let settings = TableSettings {
        attributes: ["shelf", "key", "tag"].map(attribute).into(),
        global_indexes: vec![index(GLOBAL_INDEX, "tag", None)],
        local_indexes: vec![index(LOCAL_INDEX, "shelf", Some("tag"))],
        ..TableSettings::default()
    };
    TableSchema {
        name: TableName::new(name).expect("the name is valid"),
        partition_key: attribute("shelf"),
        sort_key: Some(attribute("key")),
        conflict: Conflict::Lww,
        settings,
        ..TableSchema::kv()
    }
}

/// The place of one item. Each item is written once, so no two requests conflict.
#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub(super) table: &'static str,
    /// The partition key.
    pub(super) shelf: String,
    /// The sort key, which is unique in the run.
    pub(super) key: String,
}

impl Slot {
    fn primary_key(&self) -> Json {
        json!({ "shelf": { "S": self.shelf }, "key": { "S": self.key } })
    }

    pub(super) fn put(&self) -> Json {
        let mut item = self.primary_key();
        item["tag"] = json!({ "S": self.shelf });
        item["padding"] = json!({ "S": "x".repeat(PADDING_BYTES) });
        json!({ "TableName": self.table, "Item": item })
    }

    pub(super) fn update(&self) -> Json {
        let mut update = self.get();
        update["UpdateExpression"] = json!("ADD updates :one");
        update["ExpressionAttributeValues"] = json!({ ":one": { "N": "1" } });
        update
    }

    pub(super) fn get(&self) -> Json {
        json!({ "TableName": self.table, "Key": self.primary_key() })
    }

    pub(super) fn query(&self, index: Option<&str>) -> Json {
        let attribute = if index == Some(GLOBAL_INDEX) { "tag" } else { "shelf" };
        json!({
            "TableName": self.table,
            "IndexName": index,
            "KeyConditionExpression": format!("{attribute} = :shelf"),
            "ExpressionAttributeValues": { ":shelf": { "S": self.shelf } },
            "Limit": PAGE_ITEMS,
        })
    }

    pub(super) fn scan(&self) -> Json {
        json!({ "TableName": self.table, "ExclusiveStartKey": self.primary_key(), "Limit": PAGE_ITEMS })
    }
}

pub(super) fn consistent(mut read: Json) -> Json {
    read["ConsistentRead"] = json!(true);
    read
}
