//! LAYER 0. MessagePack as `rmp_serde` has it, by a reader and a writer that compile faster.

mod decoder;
mod encoder;
#[cfg(test)]
mod tests;

pub use decoder::{DecodeError, Decoder, decode};
pub use encoder::{append, encode};
