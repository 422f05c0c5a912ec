//! What a job needs of a table's description.

use serde_json::{Map, Value, json};

/// The members that define each kind of index.
const INDEXES: [(&str, &[&str]); 3] = [
    ("GlobalSecondaryIndexes", &["IndexName", "KeySchema", "Projection"]),
    ("LocalSecondaryIndexes", &["IndexName", "KeySchema", "Projection"]),
    (
        "VectorIndexes",
        &["IndexName", "VectorAttribute", "Dimensions", "DistanceFunction", "SearchSchema", "Projection"],
    ),
];

/// The `Table` in a reply to `DescribeTable`.
pub(super) struct Description(pub(super) Value);

impl Description {
    /// Tells this table from earlier and later ones of its name. Some servers have no `TableId`.
    pub(super) fn identity(&self) -> String {
        let created = self.0["CreationDateTime"].as_f64().unwrap_or_default();
        format!("{} {created:.3}", self.0["TableId"].as_str().unwrap_or("-"))
    }

    /// The region and the account in an ARN depend on the request, so they prove nothing.
    pub(super) fn is_same_table(&self, other: &Self) -> bool {
        let has_same = |member: &str| self.0[member] == other.0[member];
        self.identity() == other.identity() && has_same("TableName") && has_same("LatestStreamLabel")
    }

    pub(super) fn status(&self) -> &str {
        self.0["TableStatus"].as_str().unwrap_or_default()
    }

    /// Returns the newest stream, which may be turned off.
    pub(super) fn latest_stream(&self) -> Option<&str> {
        self.0["LatestStreamArn"].as_str()
    }

    pub(super) fn open_stream(&self) -> Option<&str> {
        self.latest_stream().filter(|_| self.0["StreamSpecification"]["StreamEnabled"] == true)
    }

    /// DynamoDB updates this figure about every six hours.
    pub(super) fn item_count(&self) -> u64 {
        self.0["ItemCount"].as_u64().unwrap_or_default()
    }

    pub(super) fn key_names(&self) -> Vec<String> {
        elements(&self.0["KeySchema"]).filter_map(|key| key["AttributeName"].as_str()).map(str::to_owned).collect()
    }

    /// Returns the key as in `customer:S, at:N`.
    pub(super) fn key_schema(&self) -> String {
        let typed = |name: &String| {
            let defined = elements(&self.0["AttributeDefinitions"]).find(|defined| defined["AttributeName"] == *name);
            format!("{name}:{}", defined.and_then(|defined| defined["AttributeType"].as_str()).unwrap_or("?"))
        };
        self.key_names().iter().map(typed).collect::<Vec<_>>().join(", ")
    }

    /// Returns the `CreateTable` of a table with these keys and indexes.
    pub(super) fn definition(&self, name: &str) -> Value {
        let mut request = only(&self.0, &["KeySchema", "AttributeDefinitions"]);
        request["TableName"] = json!(name);
        request["BillingMode"] = json!("PAY_PER_REQUEST");
        for (kind, members) in INDEXES {
            let indexes: Vec<Value> = elements(&self.0[kind]).map(|index| only(index, members)).collect();
            if !indexes.is_empty() {
                request[kind] = indexes.into();
            }
        }
        request
    }

    /// Names the settings of this table that [`definition`](Self::definition) leaves out.
    pub(super) fn other_settings(&self) -> impl Iterator<Item = &'static str> {
        let table = &self.0;
        let settings = [
            ("provisioned throughput", table["ProvisionedThroughput"]["ReadCapacityUnits"].as_u64() > Some(0)),
            ("throughput limits", table["OnDemandThroughput"].is_object()),
            ("the stream", self.open_stream().is_some()),
            ("deletion protection", table["DeletionProtectionEnabled"] == true),
            ("the encryption key", table["SSEDescription"].is_object()),
            ("the table class", table["TableClassSummary"]["TableClass"] == "STANDARD_INFREQUENT_ACCESS"),
            ("replicas in other regions", elements(&table["Replicas"]).next().is_some()),
        ];
        settings.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name)
    }
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn only(object: &Value, members: &[&str]) -> Value {
    let kept = members.iter().filter_map(|name| Some(((*name).to_owned(), object.get(name)?.clone())));
    kept.collect::<Map<_, _>>().into()
}
