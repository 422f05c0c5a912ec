//! The released path of [`Mode`].

pub use crate::item::Mode;
