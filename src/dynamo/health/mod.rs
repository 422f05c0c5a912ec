//! Which nodes and links are sick: they work, but far worse than their peers.

mod diagnosis;

pub use diagnosis::{Diagnosis, Symptom};
