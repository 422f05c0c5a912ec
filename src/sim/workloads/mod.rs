//! The clients and operators that use a simulated cluster while faults strike.

pub(super) mod api_clients;
pub(super) mod api_request;
pub(super) mod backup_tasks;
pub(super) mod backups;
pub(super) mod bank;
pub(super) mod index_changes;
pub(super) mod key_value;
pub(super) mod lagging_nodes;
pub(super) mod last_write_wins;
pub(super) mod leader_tables;
pub(super) mod membership_changes;
pub(super) mod payments;
pub(super) mod point_in_time;
pub(super) mod session;
pub(super) mod setback;
pub(super) mod stage;
pub(super) mod streams;
pub(super) mod table_changes;
pub(super) mod table_client;
pub(super) mod table_model;
pub(super) mod table_requests;
