//! What clients wrote and read, and the rules that such a history must obey.

pub(super) mod bits;
pub(super) mod operations;
pub(super) mod rules;
pub(super) mod writes;
