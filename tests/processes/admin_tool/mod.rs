//! The commands of `slipring-admin` against real nodes.

mod admin_end_to_end;
mod bulk_changes;
mod csv_files;
mod damaged_files;
mod habits;
mod import_again;
mod import_export;
mod import_settles_with_all_replicas;
mod lost_connections;
mod names;
mod settings;
mod spreadsheets;
mod sql;
mod terminal;
mod whole_results;
