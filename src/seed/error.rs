//! Why a seed cannot be loaded.

use std::io;
use std::path::{Path, PathBuf};

use slipring_admin::failure::Failure;
use slipring_admin::json_text::JsonTextError;
use slipring_http::dynamodb::ApiError;
use thiserror::Error;

use super::plan::PlanError;

/// Why a seed cannot be loaded. The node ends before it has served any of it.
#[derive(Debug, Error)]
pub enum SeedError {
    #[error("{} cannot be read: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{}: {source}", folder.display())]
    Names { folder: PathBuf, source: PlanError },
    #[error("{} is not a regular file", path.display())]
    NotAFile { path: PathBuf },
    #[error("{}: line {line} is not UTF-8: save the file in that encoding", path.display())]
    NotText { path: PathBuf, line: usize },
    #[error("{}: {source}", path.display())]
    Malformed { path: PathBuf, source: JsonTextError },
    #[error("{}: {reason}", path.display())]
    Definition { path: PathBuf, reason: String },
    #[error("{}: CreateTable refuses it: {source}", path.display())]
    Refused { path: PathBuf, source: Box<ApiError> },
    /// The failure names the file if the file is its cause.
    #[error("the items of `{table}` cannot be loaded: {}", without_options(&source.to_string()))]
    Import { table: String, source: Box<Failure> },
    /// `remarks` has a line for each of the first bad records.
    #[error("{}", without_options(&located(path, remarks)))]
    Records { path: PathBuf, remarks: Vec<String> },
}

fn located(path: &Path, remarks: &[String]) -> String {
    remarks.iter().map(|remark| format!("{}: {remark}", path.display())).collect::<Vec<_>>().join("\n")
}

/// The messages of `import` may advise one of its options, which the node does not have.
pub(super) fn without_options(message: &str) -> String {
    match message.contains("`--") {
        true => format!("{message} (that is an option of `slipring-admin import`; for a seed, change the file)"),
        false => message.to_owned(),
    }
}
