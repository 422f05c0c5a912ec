//! These tests need the machine to themselves, because a starved node looks like a hung one.

mod a_hung_peer_delays_nobody;
mod a_machine_that_is_held_up;
mod a_sick_node_is_shed;
mod behind_haproxy;
