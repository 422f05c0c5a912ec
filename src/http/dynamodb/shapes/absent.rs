//! The shapes of requests about absent features, as far as the answers depend on them.
//! If the first member is a string, it names the subject of the request. A listing has no subject.

use super::words::{INDEX, TABLE_OF_ITEMS, integer, named, one_of, optional, required, table_name, text};
use super::{Kind, Structure};

pub(crate) static OF_NOTHING: Structure = Structure { name: "Input", members: &[] };

pub(crate) static OF_TABLE: Structure =
    Structure { name: "Input", members: &[table_name(Kind::Table), optional("IndexName", INDEX)] };

pub(crate) static OF_RESOURCE: Structure = Structure {
    name: "Input",
    members: &[required("ResourceArn", text(1, 1283)), optional("ExpectedRevisionId", text(1, 255))],
};

pub(crate) static OF_GLOBAL_TABLE: Structure =
    Structure { name: "Input", members: &[required("GlobalTableName", named(Kind::Name, 3, 255))] };

pub(crate) static LIST_GLOBAL_TABLES: Structure = Structure {
    name: "ListGlobalTablesInput",
    members: &[
        optional("Limit", integer(1, i64::MAX)),
        optional("ExclusiveStartGlobalTableName", named(Kind::Name, 3, 255)),
    ],
};

pub(crate) static LIST_CONTRIBUTOR_INSIGHTS: Structure = Structure {
    name: "ListContributorInsightsInput",
    members: &[optional("MaxResults", integer(i64::MIN, 100)), optional("TableName", TABLE_OF_ITEMS)],
};

pub(crate) static UPDATE_CONTRIBUTOR_INSIGHTS: Structure = Structure {
    name: "UpdateContributorInsightsInput",
    members: &[
        table_name(Kind::Table),
        optional("IndexName", INDEX),
        required("ContributorInsightsAction", one_of(&["ENABLE", "DISABLE"])),
    ],
};
