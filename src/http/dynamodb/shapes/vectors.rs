//! The shapes of `SearchVectors`, and of the definitions of vector indexes.

use slipring_item::vector::DIMENSIONS_MAX;

use super::indexes::{NEW_INDEX, PROJECTION};
use super::items::{CONSUMED_CAPACITY, NAMES};
use super::words::{
    INDEX, TABLE_OF_ITEMS, TEXT, VALUE, VALUES, integer, list, list_of, long, one_of, optional, required, structure,
    text,
};
use super::{List, Shape, Structure};

pub(super) const VECTOR_INDEXES: Shape = list(&VECTOR_INDEX_LIST);
static VECTOR_INDEX_LIST: List = list_of(structure(&VECTOR_INDEX), 0, usize::MAX);
static VECTOR_INDEX: Structure = Structure {
    name: "VectorIndex",
    members: &[
        required("IndexName", NEW_INDEX),
        required("VectorAttribute", structure(&VECTOR_ATTRIBUTE)),
        optional("SearchSchema", list(&SEARCH_SCHEMA)),
        required("Projection", PROJECTION),
        required("Dimensions", long(1, DIMENSIONS_MAX as i64)),
        required("DistanceFunction", one_of(&["COSINE", "DOT_PRODUCT", "EUCLIDEAN"])),
    ],
};

static VECTOR_ATTRIBUTE: Structure =
    Structure { name: "VectorAttributeDefinition", members: &[required("AttributeName", text(1, 255))] };

static SEARCH_SCHEMA: List = list_of(structure(&SEARCH_SCHEMA_ELEMENT), 1, usize::MAX);
static SEARCH_SCHEMA_ELEMENT: Structure = Structure {
    name: "SearchSchemaElement",
    members: &[
        required("AttributeName", text(1, 255)),
        required("SearchSchemaElementType", one_of(&["HASH", "INLINE_FILTER"])),
    ],
};

pub(super) const VECTOR_INDEX_UPDATES: Shape = list(&VECTOR_INDEX_UPDATE_LIST);
static VECTOR_INDEX_UPDATE_LIST: List = list_of(structure(&VECTOR_INDEX_UPDATE), 0, usize::MAX);
static VECTOR_INDEX_UPDATE: Structure = Structure {
    name: "VectorIndexUpdate",
    members: &[optional("Create", structure(&VECTOR_INDEX)), optional("Delete", structure(&DELETE_VECTOR_INDEX))],
};
static DELETE_VECTOR_INDEX: Structure =
    Structure { name: "DeleteVectorIndexAction", members: &[required("IndexName", NEW_INDEX)] };

/// An error does not repeat a vector that is too long.
static SEARCH_VECTOR: List = List { is_shown: false, ..list_of(VALUE, 1, DIMENSIONS_MAX as usize) };

pub(crate) static SEARCH_VECTORS: Structure = Structure {
    name: "SearchVectorsInput",
    members: &[
        required("TableName", TABLE_OF_ITEMS),
        required("IndexName", INDEX),
        required("SearchVector", list(&SEARCH_VECTOR)),
        required("TopK", integer(1, 100)),
        optional("SearchConditionExpression", TEXT),
        optional("ProjectionExpression", TEXT),
        optional("ExpressionAttributeNames", NAMES),
        optional("ExpressionAttributeValues", VALUES),
        optional("ReturnConsumedCapacity", CONSUMED_CAPACITY),
    ],
};
