//! The simulated world: processes, their disks and clocks, the network between them, and the faults
//! that a seed picks for them.

mod accesses;
pub(super) mod api_port;
pub(super) mod clock;
pub(super) mod cluster;
pub(super) mod defect;
pub(super) mod delay;
mod delayed_reads;
pub(crate) mod delayed_steps;
pub(super) mod device;
pub(super) mod disk;
pub(super) mod fault;
mod frame_levels;
pub(super) mod frames;
pub(super) mod http_port;
mod level_guard;
pub(super) mod log_keys;
pub(super) mod network;
mod panics;
pub(super) mod process;
mod processor;
mod readers;
pub(crate) mod receiver;
pub(super) mod resource;
pub(super) mod roster;
pub(super) mod sickness;
pub(super) mod stream;
pub(super) mod swarm;
pub(super) mod trace;
pub(super) mod trees;
pub(crate) mod virtual_time;
pub(super) mod wiretap;
pub(super) mod zone_layout;
mod zone_plans;
