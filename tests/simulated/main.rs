//! Tests of whole clusters in virtual time: no process, no socket, no waiting.

mod seeded;
mod virtual_cluster;

mod a_clock_outlives_a_full_disk;
mod a_cut_off_node_learns_of_the_ring;
mod a_node_runs_twice;
mod a_table_gets_another_n;
mod a_turn_is_minted_where_it_was_decided;
mod an_instant_of_a_backup;
mod changes_in_turn;
mod coordinated_requests;
mod deleted_stays_deleted;
mod experiments;
mod failure_detection;
mod hint_bounds;
mod history;
mod index_queries;
mod items_expire;
mod kv679;
mod last_write_wins;
mod leader_tables;
mod lessons_and_presets;
mod links_change_under_the_actors;
mod load_of_a_cluster;
mod metadata_log;
mod one_copy_writes;
mod promises_survive_a_crash;
mod read_routing;
mod replicas_converge_without_reads;
mod requests_together;
mod simulation;
mod simulation_finds_bugs;
mod slow_reads;
mod tombstones;
mod transactions;
mod vector_searches;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
