//! The shapes that the definitions of all kinds of indexes share.

use super::words::{list, list_of, named, one_of, optional, structure, text};
use super::{Kind, List, Shape, Structure};

pub(super) const NEW_INDEX: Shape = named(Kind::NewName, 3, 255);

pub(super) const PROJECTION: Shape = structure(&PROJECTION_STRUCTURE);
static PROJECTION_STRUCTURE: Structure = Structure {
    name: "Projection",
    members: &[
        optional("ProjectionType", one_of(&["ALL", "INCLUDE", "KEYS_ONLY"])),
        optional("NonKeyAttributes", list(&NON_KEY_ATTRIBUTES)),
    ],
};
static NON_KEY_ATTRIBUTES: List = list_of(text(1, 255), 1, 20);
