//! The tables that a request reaches, including those that only its statements name.

use crate::access::Role;
use crate::http::dynamodb::requests::Request;

pub(in crate::http) struct Reach {
    /// A transaction has one entry for each of its actions.
    pub(in crate::http) tables: Vec<String>,
    pub(in crate::http) writes_items: bool,
}

impl Reach {
    pub(in crate::http) fn of(request: &Request) -> Self {
        let needs = request.needs();
        let tables = needs.iter().filter_map(|need| need.resource.table_name()).map(str::to_owned).collect();
        let is_administrative = request.operation().role() == Role::Admin;
        Self { tables, writes_items: !is_administrative && needs.iter().any(|need| need.action.role == Role::Write) }
    }
}
