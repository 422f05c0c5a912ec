//! Tests without a cluster: what is read, written and printed, and how the code is laid out.

mod admin_import_csv;
mod admin_import_files;
mod admin_import_limits;
mod admin_leaders;
mod admin_lines;
mod admin_views;
mod config_problems;
mod config_reference;
mod config_secret;
mod dynamodb_failures;
mod import_table_files;
mod layers;
mod links;
mod metrics_reference;
mod released_types;
mod wire_frames;
