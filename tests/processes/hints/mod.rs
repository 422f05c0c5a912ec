//! Writes that are kept for a node that is down.

mod a_stand_in_for_two_nodes_loses_nothing;
mod hinted_writes_survive_kill;
mod hints_of_the_coordinator;
mod hints_overflow;
