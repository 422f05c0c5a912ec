//! Backups, archives and restores.

pub mod archives;
mod at_once;
pub mod buckets;
mod create_and_restore;
mod encrypted;
mod folders;
mod restores;
mod under_faults;
