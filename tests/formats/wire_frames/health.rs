//! The health of a node, with the name of every code.

use slipring::messages::admin::AdminError;
use slipring::messages::health::{DescribeHealth, HealthReport, MemoryUse, WarningCode};

use super::Records;

pub fn operations(records: &mut Records) {
    let mut replies = MemoryUse::default();
    replies.name = "replies".to_owned();
    replies.limit_bytes = 64;
    replies.used_bytes = Some(8);
    let mut report = HealthReport::default();
    report.warnings = WarningCode::ALL.iter().map(|code| code.says("why")).collect();
    report.memory.budget_bytes = 512;
    report.memory.uses.push(replies);
    records.operation(&DescribeHealth, &report, &[AdminError::Stopping]);
}
