//! The stream handlers of a seed's templates, and the triggers that call them.
//!
//! ```text
//!   find       a template ──▶ its handlers, each with its function and its table
//!   arns       stands in for the ARNs by which a template's resources refer to each other
//!   settings   the properties of one event source, in either spelling
//!   endpoint   `--lambda-endpoint`, and the URL of a function
//!   triggers   handlers ──▶ triggers, or warnings
//! ```
//!
//! Finding handlers never fails, because a seed that calls none must load whatever its functions
//! look like. Each problem is kept as a text, which only `triggers` may turn into an error.

mod arns;
mod endpoint;
mod find;
mod settings;
#[cfg(test)]
mod tests;
mod triggers;

pub use endpoint::{LambdaEndpoint, LambdaEndpointError};
pub(super) use find::Handlers;
pub use triggers::{SeedTriggers, SeedTriggersError};
