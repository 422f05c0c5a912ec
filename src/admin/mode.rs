//! The released path of [`Mode`].

pub use slipring_item::Mode;
