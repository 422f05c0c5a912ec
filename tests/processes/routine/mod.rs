//! Routine work: health checks, restarts, new addresses, and the rotation of secrets.

mod behind_haproxy;
mod health;
mod keys;
mod starts;
