//! Broken links, dead and hung peers, and the load balancer.

mod a_dead_process_is_called_down;
mod abandoned_writes;
mod alone;
mod broken_links;
mod missed_changes;
mod partitions;
