//! The tables, the sample items and the requests of the example shop. The tables are those of
//! `examples/shop`, but here an order also has a status, and an index by it.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use slipring_item::{item_from_json, item_to_dynamodb_json};

use super::api::Call;
use super::ledger::Steps;

pub(crate) const PRODUCTS: &str = "shop-products";
pub(crate) const ORDERS: &str = "shop-orders";
const CARTS: &str = "shop-carts";
const PAYMENTS: &str = "shop-payments";

pub(super) const CUSTOMERS: usize = 20;

/// The status of an order after each of its writes.
const STATUSES: [&str; 3] = ["placed", "paid", "shipped"];

/// The name, the category and the price in cents of each product.
const CATALOG: [(&str, &str, u64); 12] = [
    ("green-tea", "drinks", 650),
    ("espresso-beans", "drinks", 1_290),
    ("cocoa", "drinks", 480),
    ("teapot", "kitchen", 3_400),
    ("french-press", "kitchen", 2_750),
    ("bread-knife", "kitchen", 4_200),
    ("rye-bread", "bakery", 390),
    ("cinnamon-buns", "bakery", 560),
    ("oat-biscuits", "bakery", 270),
    ("notebook", "stationery", 890),
    ("fountain-pen", "stationery", 5_900),
    ("blue-ink", "stationery", 720),
];

const CITIES: [(&str, &str); 5] =
    [("Oslo", "NO"), ("Lisbon", "PT"), ("Kyoto", "JP"), ("Montréal", "CA"), ("Nairobi", "KE")];

pub(super) fn tables() -> [Call; 4] {
    let schema = |names: &[&str]| {
        let element = |(name, kind)| json!({"AttributeName": name, "KeyType": kind});
        Value::from_iter(names.iter().copied().zip(["HASH", "RANGE"]).map(element))
    };
    let definitions = |names: &[&str]| {
        Value::from_iter(names.iter().map(|name| json!({"AttributeName": name, "AttributeType": "S"})))
    };
    let table = |name: &str, key: &[&str]| {
        json!({
            "TableName": name,
            "KeySchema": schema(key),
            "AttributeDefinitions": definitions(key),
            "BillingMode": "PAY_PER_REQUEST",
        })
    };
    let index = |name: &str, key: &[&str]| {
        let all = json!({"ProjectionType": "ALL"});
        json!([{"IndexName": name, "KeySchema": schema(key), "Projection": all}])
    };
    let mut carts = table(CARTS, &["customer", "product"]);
    carts["GlobalSecondaryIndexes"] = index("by-product", &["product", "customer"]);
    let mut orders = table(ORDERS, &["customer", "placed"]);
    orders["AttributeDefinitions"] = definitions(&["customer", "placed", "status"]);
    orders["GlobalSecondaryIndexes"] = index("by-status", &["status", "placed"]);
    orders["StreamSpecification"] = json!({"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"});
    [table(PRODUCTS, &["product"]), table(PAYMENTS, &["placed"]), carts, orders].map(|table| ("CreateTable", table))
}

/// The same items each time. None of these requests replaces an item that exists.
pub(super) fn sample_items() -> Vec<Call> {
    let mut rng = StdRng::seed_from_u64(1);
    let mut calls = Vec::new();
    for (product, category, price) in CATALOG {
        let (_, origin) = CITIES[rng.random_range(0..CITIES.len())];
        let item = json!({
            "product": product,
            "category": category,
            "price": price,
            "stock": rng.random_range(20..500),
            "sold": 0,
            "details": {"origin": origin, "grams": 50 * rng.random_range(1..20)},
        });
        calls.push(put_new(PRODUCTS, "product", &item));
    }
    for number in 0..3 * CUSTOMERS {
        let placed = format!("2026-01-{:02}T09:{number:02}:00.000Z", 1 + number / 2);
        let order = Order::new(number % CUSTOMERS, placed, &mut rng);
        let (product, ..) = CATALOG[number % CATALOG.len()];
        let cart = json!({"customer": customer(order.customer), "product": product, "quantity": order.quantity});
        calls.push(put_new(CARTS, "customer", &cart));
        calls.push(put_new(ORDERS, "customer", &order.item(1 + number % STATUSES.len())));
        calls.push(put_new(PAYMENTS, "placed", &json!({"placed": order.placed, "cents": order.total})));
    }
    calls
}

fn put_new(table: &str, key: &str, item: &Value) -> Call {
    let is_new = format!("attribute_not_exists({key})");
    ("PutItem", json!({"TableName": table, "Item": typed(item), "ConditionExpression": is_new}))
}

/// Converts plain JSON to DynamoDB's.
fn typed(item: &Value) -> Value {
    item_to_dynamodb_json(&item_from_json(item).expect("the shop's items are valid"))
}

fn customer(number: usize) -> String {
    format!("customer-{:02}", number + 1)
}

pub(super) struct Order {
    pub(super) customer: usize,
    pub(super) placed: String,
    product: &'static str,
    quantity: u64,
    total: u64,
}

impl Order {
    pub(super) fn new(customer: usize, placed: String, rng: &mut StdRng) -> Self {
        let (product, _, price) = CATALOG[rng.random_range(0..CATALOG.len())];
        let quantity = rng.random_range(1..=3);
        Self { customer, placed, product, quantity, total: quantity * price }
    }

    fn item(&self, step: usize) -> Value {
        let (city, country) = CITIES[self.customer % CITIES.len()];
        json!({
            "customer": customer(self.customer),
            "placed": self.placed,
            "lines": {self.product: self.quantity},
            "total": self.total,
            "address": {"city": city, "country": country},
            "status": STATUSES[step - 1],
            "step": step,
        })
    }

    pub(super) fn look_at_product(&self) -> Call {
        ("GetItem", json!({"TableName": PRODUCTS, "Key": {"product": {"S": self.product}}}))
    }

    /// Returns the write of each step. Its condition keeps a late repetition from undoing the next.
    pub(super) fn writes(&self) -> Vec<Call> {
        let write = |step| {
            json!({
                "TableName": ORDERS,
                "Item": typed(&self.item(step)),
                "ConditionExpression": "attribute_not_exists(#step) OR #step <= :step",
                "ExpressionAttributeNames": {"#step": "step"},
                "ExpressionAttributeValues": typed(&json!({":step": step})),
            })
        };
        (1..=STATUSES.len()).map(|step| ("PutItem", write(step))).collect()
    }
}

/// One page holds all orders that a customer can place while the traffic runs.
pub(super) fn orders_since(number: usize, placed: &str) -> Call {
    let query = json!({
        "TableName": ORDERS,
        "ConsistentRead": true,
        "KeyConditionExpression": "customer = :customer AND placed >= :since",
        "ProjectionExpression": "placed, #step",
        "ExpressionAttributeNames": {"#step": "step"},
        "ExpressionAttributeValues": typed(&json!({":customer": customer(number), ":since": placed})),
    });
    ("Query", query)
}

/// Reads the reply to [`orders_since`].
pub(super) fn steps_in(reply: &Value) -> Steps {
    let step =
        |item: &Value| Some((item["placed"]["S"].as_str()?.to_owned(), item["step"]["N"].as_str()?.parse().ok()?));
    reply["Items"].as_array().into_iter().flatten().filter_map(step).collect()
}
