//! The DynamoDB API and its clients.

mod changes_in_turn;
mod clients;
mod compatibility;
mod exports_and_imports;
mod filtered_scans;
mod hostile_requests;
mod indexes;
mod items_expire;
mod javascript_clients;
mod odd_requests;
mod older_items;
mod pages;
mod rust_sdk;
mod selects_equal_queries;
mod statements;
mod statements_equal_requests;
mod table_arns;
mod transaction_tokens;
mod transactions_survive_kill;
mod update_sizes;
mod update_table;
mod writes_stay_written;
mod writes_survive_kill;
