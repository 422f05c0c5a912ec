//! The pages, one module each. A page shows buttons only to visitors who may use them, and the
//! request behind each button is checked again.

pub(super) mod backups;
pub(super) mod command;
mod first_steps;
pub(super) mod frame;
pub(super) mod history;
pub(super) mod item;
pub(super) mod items;
pub(super) mod load;
mod moves;
pub(super) mod node;
pub(super) mod nodes;
pub(super) mod overview;
mod panels;
pub(super) mod pulse;
pub(super) mod repair;
pub(super) mod ring;
pub(super) mod settings;
pub(super) mod sign_in;
pub(super) mod sizes;
pub(super) mod slow;
pub(super) mod stream;
pub(super) mod tables;
