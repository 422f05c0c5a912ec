//! The DynamoDB API: turns HTTP into typed requests, and replies and errors back into HTTP.
//!
//! ```text
//!   POST /  X-Amz-Target: DynamoDB_20120810.GetItem
//!     │
//!     ├ endpoint    reads the body, checks the signature, sends the reply with its headers
//!     ├ signature   AWS Signature Version 4, without I/O
//!     ├ operation   the operation that the header names
//!     ├ shapes      checks the parameters, with DynamoDB's messages for invalid ones
//!     ├ arn         checks the region and the account of their ARNs
//!     ├ requests    declares them: Request::GetItem(GetItem { table_name, key, ... })
//!     ├ operations  executes the request
//!     ├ json_out    writes the reply as JSON
//!     └ error       ApiError: status, type and message as DynamoDB spells them
//! ```
//!
//! Visible behavior follows DynamoDB. The sources are its API reference, its developer guide, and
//! the service model that AWS publishes with its client libraries. Error messages follow replies
//! that others have recorded from DynamoDB.
//!
//! No client input makes this code panic or reply with a 5xx status. Only the operations return
//! such a status.

mod absent;
mod arn;
mod demand;
pub(crate) mod endpoint;
mod error;
mod expressions;
mod json;
mod json_out;
mod operation;
pub(crate) mod operations;
mod phases;
pub mod requests;
mod shapes;
pub mod signature;
mod stored_item;

pub use absent::AbsentOperation;
pub use endpoint::{Api, Caller, Endpoint, Reply};
pub use error::{ApiError, CancellationCode, CancellationReason, Message};
pub(crate) use json_out::JsonWriter;
pub use operation::Operation;
pub(super) use operations::LambdaRecord;
pub use operations::refusal_of_select;
pub use requests::Request;
