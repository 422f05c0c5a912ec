//! Writes the descriptions of exports and imports.

use slipring_messages::transfer::{Direction, ImportForm, Transfer};

use super::describe;
use crate::dynamodb::endpoint::Caller;
use crate::dynamodb::json_out::JsonWriter;

/// The members of an `ExportSummary` or an `ImportSummary`.
pub(super) fn write_summary(out: &mut JsonWriter, transfer: &Transfer) {
    let status =
        transfer.end.as_ref().map_or("IN_PROGRESS", |end| if end.failure.is_some() { "FAILED" } else { "COMPLETED" });
    let Direction::Import(form) = &transfer.direction else {
        out.name("ExportArn").text(&transfer.arn());
        out.name("ExportStatus").text(status);
        return out.name("ExportType").text("FULL_EXPORT");
    };
    out.name("ImportArn").text(&transfer.arn());
    out.name("ImportStatus").text(status);
    out.name("S3BucketSource").object(|out| write_bucket(out, transfer, "S3KeyPrefix"));
    out.name("InputFormat").text(if form.delimiter.is_some() { "CSV" } else { "DYNAMODB_JSON" });
    write_table_and_times(out, transfer);
}

/// The members of an `ExportDescription` or an `ImportTableDescription`.
pub(super) fn write_description(out: &mut JsonWriter, transfer: &Transfer, caller: &Caller<'_>) {
    write_summary(out, transfer);
    out.name("TableId").text(&uuid::Uuid::from_u128(transfer.table.settings.uuid).to_string());
    if let Some(token) = &transfer.token {
        out.name("ClientToken").text(token);
    }
    if let Some(end) = &transfer.end
        && let Some(failure) = &end.failure
    {
        out.name("FailureCode").text(if end.refused > 0 { "ItemValidationError" } else { "TransferFailed" });
        out.name("FailureMessage").text(failure);
    }
    match &transfer.direction {
        Direction::Export { at_ms } => write_export(out, transfer, *at_ms),
        Direction::Import(form) => write_import(out, transfer, form, caller),
    }
}

fn write_export(out: &mut JsonWriter, transfer: &Transfer, at_ms: u64) {
    write_table_and_times(out, transfer);
    write_bucket(out, transfer, "S3Prefix");
    out.name("ExportTime").timestamp(at_ms);
    out.name("ExportFormat").text("DYNAMODB_JSON");
    if let Some(end) = transfer.end.as_ref().filter(|end| end.failure.is_none()) {
        out.name("ExportManifest").text(&format!("{}/manifest-summary.json", transfer.export_folder()));
        out.name("ItemCount").integer(end.items);
        out.name("BilledSizeBytes").integer(end.bytes);
    }
}

fn write_import(out: &mut JsonWriter, transfer: &Transfer, form: &ImportForm, caller: &Caller<'_>) {
    out.name("InputCompressionType").text(if form.is_gzip { "GZIP" } else { "NONE" });
    if let Some(delimiter) = form.delimiter {
        out.name("InputFormatOptions").object(|out| {
            out.name("Csv").object(|out| {
                out.name("Delimiter").text(&char::from(delimiter).to_string());
                form.header.iter().for_each(|header| out.name("HeaderList").texts(header));
            });
        });
    }
    out.name("TableCreationParameters");
    describe::write_creation(out, &transfer.definition(), caller);
    if let Some(end) = &transfer.end {
        out.name("ProcessedItemCount").integer(end.items + end.refused);
        out.name("ProcessedSizeBytes").integer(end.bytes);
        out.name("ImportedItemCount").integer(end.items);
        out.name("ErrorCount").integer(end.refused);
    }
}

fn write_bucket(out: &mut JsonWriter, transfer: &Transfer, name_of_prefix: &str) {
    out.name("S3Bucket").text(&transfer.bucket);
    if !transfer.prefix.is_empty() {
        out.name(name_of_prefix).text(&transfer.prefix);
    }
}

fn write_table_and_times(out: &mut JsonWriter, transfer: &Transfer) {
    out.name("TableArn").text(&transfer.table_arn);
    out.name("StartTime").timestamp(transfer.began_ms);
    if let Some(end) = &transfer.end {
        out.name("EndTime").timestamp(end.at_ms);
    }
}
