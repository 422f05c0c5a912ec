//! Tests with real processes, in modules by subject.
//!
//! Several tests run at a time. A test that other clusters would disturb begins with
//! [`machine::alone`]. A test that needs more than the Rust toolchain is ignored by default, and
//! stands in a module such as `needs_python`, by which `scripts/test` selects it.

mod archives;
mod backup_folders;
mod backups;
mod backups_in_a_bucket;
mod backups_under_faults;
mod cluster;
mod console;
mod dynamodb;
mod failures;
mod fault_proxy;
mod haproxy;
mod history;
mod hostile;
mod http_client;
mod in_memory;
mod leader_tables;
mod machine;
mod operator_cases;
#[cfg(target_os = "linux")]
mod overload;
mod pages;
mod python;
mod restores;
mod routine;
mod security;
mod streams;
mod sync;
mod vectors;

/// Reads, writes and their quorums.
mod quorum {
    mod a_put_reply_covers_only_what_its_writer_saw;
    mod a_restarted_node_serves_at_once;
    mod acknowledged_writes_survive_kill;
    mod quorum_with_nodes_down;
    mod read_repair;
    mod shopping_cart;
    mod sloppy_quorum;
    mod two_workers;
}

/// Writes that are kept for a node that is down.
mod hints {
    mod a_stand_in_for_two_nodes_loses_nothing;
    mod hinted_writes_survive_kill;
    mod hints_of_the_coordinator;
    mod hints_overflow;
}

/// What replicas do by themselves.
mod replicas {
    mod a_lost_disk_is_filled_again;
    mod expiry;
    mod tombstones_go;
}

/// Nodes that join, leave and are replaced; tables.
mod membership {
    mod another_address;
    mod feature_level;
    mod former_members;
    mod members;
    mod rebalance;
    mod rolling_restart;
    mod tables;
    mod top;
}

/// Dead, hung and cut-off nodes, broken links and full disks.
mod faults {
    mod a_dead_process_is_called_down;
    mod a_hung_peer_delays_nobody;
    mod a_machine_that_is_held_up;
    mod bad_start;
    mod broken_links;
    mod disk_full;
    mod partitions;
}

/// The protocol between nodes, and of native clients.
mod bridge {
    mod bad_frames;
    mod bad_requests;
    mod client_router;
    mod large_messages;
}

/// The DynamoDB API.
mod dynamodb_api {
    mod backups_at_once;
    mod changes_in_turn;
    mod clients;
    mod compatibility;
    mod exports_and_imports;
    mod hostile_requests;
    mod indexes;
    mod items_expire;
    mod javascript_clients;
    mod odd_requests;
    mod rust_sdk;
    mod selects_equal_queries;
    mod statements;
    mod statements_equal_requests;
    mod table_arns;
    mod transactions_survive_kill;
    mod update_table;
    mod writes_stay_written;
    mod writes_survive_kill;
}

mod kv_api;

/// `slipring-admin`.
mod admin_tool {
    mod admin_end_to_end;
    mod csv_files;
    mod import_export;
    mod import_settles_with_all_replicas;
    mod sql;
}

/// Few open files, a closed log, a wrong clock, an earlier release's data.
mod ordinary_day {
    mod a_node_runs_twice;
    #[cfg(target_os = "linux")]
    mod clocks;
    mod log_lines;
    mod lost_voters;
    mod open_files;
    #[cfg(target_os = "linux")]
    pub mod preload;
    mod released_data;
    mod rolled_back_disk;
    #[cfg(target_os = "linux")]
    mod slow_disk;
    mod stopping;
    mod web_pages;
}

/// What comes with the programs: pages whose commands are run, alerts, containers, the shop.
mod shipped {
    mod alerts;
    mod containers;
    mod kv_page;
    mod opening_examples;
    pub mod playground;
    mod quickstart_page;
    mod shop;
    mod systemd;
    mod testing_page;
}
