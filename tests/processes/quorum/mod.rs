//! Reads, writes and their quorums.

mod a_put_reply_covers_only_what_its_writer_saw;
mod a_restarted_node_serves_at_once;
mod acknowledged_writes_survive_kill;
mod changed_quorums;
mod quorum_with_nodes_down;
mod read_repair;
mod shopping_cart;
mod sloppy_quorum;
mod two_workers;
