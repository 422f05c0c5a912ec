//! The parts from which pages are made. `maud` escapes every value, and nothing here bypasses it.
//!
//! The scripts in `assets` know these classes and attributes:
//!
//! | mark | meaning |
//! |---|---|
//! | `.live` with an id | is brought up to date from the same element of a fresh page |
//! | `.own` | belongs to a script or to the visitor, and is left alone by a refresh |
//! | `.swap` with an id | in a reply to a form, replaces the element with that id |
//! | `.outcome` | in a reply to a form, is shown there if it failed, and else as a toast |
//! | `data-opens` | opens that dialog, and copies the button's value into its `.subject` |
//! | `data-check` | while the form is edited, that address supplies its `.check` |
//! | `data-load` | that address supplies the content, once the element can be seen |
//! | `data-about` | the same within a dialog, for the `subject` of its opener |
//! | `data-then` | the page to show after a success |

pub(super) mod blocks;
pub(super) mod changes;
pub(super) mod chart;
pub(super) mod code;
pub(crate) mod drawing;
pub(super) mod forms;
pub(super) mod layout;
pub(super) mod outcome;
pub(super) mod panel;
pub(super) mod parts;
pub(super) mod ring;
mod words;
