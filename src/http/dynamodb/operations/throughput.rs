//! Billing modes and the units that go with them, for a table and its global indexes.
//!
//! No unit limits anything here. They are kept because tools such as Terraform compare a
//! description with what they asked for, and ask again while the two differ. So a request sets the
//! units that it names, keeps the others, and drops those of the other billing mode.

use slipring_item::{Billing, IndexLimits, IndexSchema, TableSettings};

use crate::dynamodb::error::ApiError;
use crate::dynamodb::requests::{BillingMode, OnDemandThroughput, ProvisionedThroughput, WarmThroughput};

/// Reads and writes per second. `None` means that no request has named them.
pub(super) type Units = Option<[Option<i64>; 2]>;

/// In `OnDemandThroughput` this value removes a limit.
pub(super) const UNLIMITED: i64 = -1;

/// The billing of a table. Without a mode it is provisioned.
pub(super) fn table_billing(
    mode: Option<BillingMode>,
    throughput: Option<&ProvisionedThroughput>,
) -> Result<Billing, ApiError> {
    match (mode, throughput) {
        (Some(BillingMode::PayPerRequest), Some(_)) => Err(ApiError::invalid_parameter(
            "Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST",
        )),
        (Some(BillingMode::PayPerRequest), None) => Ok(Billing::PayPerRequest),
        (_, Some(throughput)) => Ok(provisioned(throughput)),
        (_, None) => Err(ApiError::invalid_parameter(
            "ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED",
        )),
    }
}

pub(super) fn provisioned(throughput: &ProvisionedThroughput) -> Billing {
    Billing::Provisioned { read: throughput.read_capacity_units, write: throughput.write_capacity_units }
}

/// The billing of an index after a request. `before` is `PayPerRequest` for a new index.
pub(super) fn index_billing(
    table: Billing,
    index: &str,
    before: Billing,
    asked: Option<&ProvisionedThroughput>,
) -> Result<Billing, ApiError> {
    match (table, asked) {
        (Billing::PayPerRequest, Some(_)) => Err(ApiError::invalid_parameter(format_args!(
            "ProvisionedThroughput should not be specified for index: {index} when BillingMode is PAY_PER_REQUEST"
        ))),
        (_, Some(asked)) => Ok(provisioned(asked)),
        (_, None) => Ok(in_mode_of(table, before)),
    }
}

/// An index has the billing mode of its table, and the table's units if it has none of its own.
pub(super) fn in_mode_of(table: Billing, index: Billing) -> Billing {
    match (table, index) {
        (Billing::Provisioned { .. }, Billing::Provisioned { .. }) => index,
        _ => table,
    }
}

/// On-demand limits hold only while a table is paid for by request. The settings of an older or a
/// restored table may have some although it is provisioned.
pub(super) fn on_demand_in_force(table: Billing, stored: Units) -> Units {
    stored.filter(|_| table == Billing::PayPerRequest)
}

/// The limits of an index as a description shows them.
pub(super) fn limits_in_force(settings: &TableSettings, index: &IndexSchema) -> IndexLimits {
    let stored = settings.later.limits.get(&index.name).copied().unwrap_or_default();
    IndexLimits { on_demand: on_demand_in_force(settings.billing, stored.on_demand), ..stored }
}

/// The on-demand limits after a request that leaves the table with this billing.
pub(super) fn on_demand(table: Billing, before: Units, asked: Option<&OnDemandThroughput>) -> Result<Units, ApiError> {
    let asked = asked.map_or([None; 2], |asked| [asked.max_read_request_units, asked.max_write_request_units]);
    for (name, units) in ["MaxReadRequestUnits", "MaxWriteRequestUnits"].into_iter().zip(asked) {
        let Some(units) = units.filter(|units| *units != UNLIMITED) else { continue };
        if table != Billing::PayPerRequest {
            return Err(ApiError::invalid_parameter(format_args!(
                "{name} for OnDemandThroughput cannot be specified when the table BillingMode is PROVISIONED"
            )));
        }
        if units < 1 {
            return Err(ApiError::invalid_parameter(format_args!(
                "Requested {name} for OnDemandThroughput is outside of valid range"
            )));
        }
    }
    Ok(on_demand_in_force(table, merged(before, asked)))
}

/// The warm throughput after a request. It belongs to both billing modes.
pub(super) fn warm(before: Units, asked: Option<&WarmThroughput>) -> Units {
    merged(before, asked.map_or([None; 2], |asked| [asked.read_units_per_second, asked.write_units_per_second]))
}

/// The limits of an index after a request that leaves the table with this billing.
pub(super) fn index_limits(
    table: Billing,
    before: IndexLimits,
    asked_on_demand: Option<&OnDemandThroughput>,
    asked_warm: Option<&WarmThroughput>,
) -> Result<IndexLimits, ApiError> {
    Ok(IndexLimits {
        on_demand: on_demand(table, before.on_demand, asked_on_demand)?,
        warm: warm(before.warm, asked_warm),
    })
}

fn merged(before: Units, [read, write]: [Option<i64>; 2]) -> Units {
    let [read_before, write_before] = before.unwrap_or_default();
    Some([read.or(read_before), write.or(write_before)]).filter(|units| *units != [None; 2])
}
