//! These loads keep every core busy, so they need the machine to themselves.

mod bursts;
mod cases;
mod every_operation;
mod heavy_loads;
mod slow_follower;
