//! The pages, one file each. A page shows buttons only to visitors who may use them, and the
//! request behind each button is checked again.

pub(super) mod backups;
pub(super) mod command;
mod files;
pub(super) mod item;
pub(super) mod items;
pub(super) mod load;
mod moves;
pub(super) mod nodes;
pub(super) mod overview;
pub(super) mod repair;
pub(super) mod ring;
pub(super) mod sign_in;
mod statement;
pub(super) mod stream;
pub(super) mod tables;
