//! `import`: the records of a file into a table, so that a second time changes nothing.
//!
//! ```text
//!   file ── Text ── Records   on a thread of its own
//!   prepare                   in the file's order: rename, check, is it the first of its key?
//!   store                     many at a time, and again while nodes are down:
//!                             get, and unless it is equal, put with the context of the get
//! ```

mod advice;
mod columns;
mod dynamodb_json;
pub mod progress;
pub mod records;
mod store;
mod summary;

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::time::Duration;

use encoding_rs::Encoding;
use futures_util::stream::{self, Stream, StreamExt as _};
use tokio::sync::mpsc;

use self::columns::Found;
use self::progress::Progress;
use self::records::{FileError, Record, Records};
use self::store::Store;
pub use self::summary::{FailureRow, ImportView, Prepared, Preparer, Refused};
use super::answer::{Answer, Format};
use super::command::ImportArguments;
use super::exit::Exit;
use super::failure::Failure;
use super::session::Session;
use super::usage::UsageError;
#[doc(hidden)]
pub use crate::admin::encoding;
use crate::admin::encoding::Text;

/// How many records are read ahead.
const READ_AHEAD: usize = 256;

type Input = Box<dyn BufRead + Send>;

/// The records of a file, in order.
pub struct Contents {
    /// Each record, or what the system says instead.
    pub records: Box<dyn Iterator<Item = io::Result<Record>> + Send>,
    /// Whether the file is read as it is stored: neither unpacked nor decoded.
    pub is_as_stored: bool,
}

/// Finds out what a file is, and reads the records whose attribute `key` becomes the partition key.
///
/// # Errors
///
/// The file cannot be read, or is nothing that is known here.
pub fn read(input: Input, declared: Option<&'static Encoding>, key: &str) -> Result<Contents, FileError> {
    let Text { reader, decoded_from, is_unpacked } = encoding::open(input, declared)?;
    let is_as_stored = decoded_from.is_none() && !is_unpacked;
    Ok(match columns::open(reader, key, decoded_from)? {
        Found::Columns(records) => Contents { records, is_as_stored },
        Found::Other { input, names } => {
            // A damaged first line may look like names of columns: what has records is no table.
            let records = Records::decoded(input, key, decoded_from).map_err(|error| match (error, names) {
                (FileError::NotRecords(_), Some(names)) => FileError::NoKeyColumn { key: key.to_owned(), names },
                (error, _) => error,
            })?;
            Contents { records: Box::new(records), is_as_stored }
        }
    })
}

/// Imports a file.
///
/// # Errors
///
/// There is no such table, or the file cannot be read at all. What happens to single records is in
/// the answer.
pub async fn run(session: &Session, arguments: &ImportArguments, format: Format) -> Result<Answer, Failure> {
    let table = session.table(&arguments.table).await?;
    let attribute = arguments.key.clone().unwrap_or_else(|| table.partition_key.name.clone());
    let (input, total_bytes) = open(&arguments.file, session)?;
    let (records, is_as_stored) = read_ahead(arguments, input, attribute.clone()).await?;
    // How much of the file is read is known in its own bytes only.
    let progress = Progress::new("done", total_bytes.filter(|_| is_as_stored));
    let retry_for = Duration::from_secs(arguments.retry_for);
    let store = Store::new(session, Preparer::new(table, attribute), retry_for, progress);
    {
        let going_on = records.take_while(|_| std::future::ready(!store.has_stopped()));
        let stored = going_on.map(|record| store.take(record)).buffer_unordered(arguments.concurrency.into());
        let mut stored = std::pin::pin!(stored);
        while stored.next().await.is_some() {}
    }
    store.settle().await;
    let advice = store.advice();
    let view = store.finish();
    let answer = Answer::of(&view, format).exit(view.exit());
    Ok(match (view.exit(), advice) {
        (Exit::Ok, _) => answer,
        (_, Some(advice)) if view.succeeded() == 0 => answer.note(advice),
        _ => answer.note("run the import again once the cause is gone: what is written already is left alone"),
    })
}

fn open(path: &Path, session: &Session) -> Result<(Input, Option<u64>), Failure> {
    if path == Path::new("-") {
        if session.input_taken {
            return Err(UsageError::InputTaken.into());
        }
        return Ok((Box::new(BufReader::new(io::stdin())), None));
    }
    let failure = |source| Failure::File { path: path.display().to_string(), source };
    let file = File::open(path).map_err(failure)?;
    let metadata = file.metadata().map_err(failure)?;
    if metadata.is_dir() {
        return Err(failure(io::ErrorKind::IsADirectory.into()));
    }
    Ok((Box::new(BufReader::new(file)), metadata.is_file().then_some(metadata.len())))
}

/// Reads in a thread of its own: a slow input must not hold up the answers of the node.
async fn read_ahead(
    arguments: &ImportArguments,
    input: Input,
    key: String,
) -> Result<(impl Stream<Item = io::Result<Record>> + use<>, bool), Failure> {
    let path = arguments.file.display().to_string();
    let stopped = |source: io::Error| Failure::File { path: path.clone(), source };
    let declared = arguments.encoding;
    let opened = tokio::task::spawn_blocking(move || read(input, declared, &key)).await;
    let Contents { records, is_as_stored } = match opened.map_err(|error| stopped(error.into()))? {
        Ok(opened) => opened,
        Err(FileError::Io(source)) => return Err(stopped(source)),
        Err(FileError::NotRecords(reason)) => return Err(UsageError::NotRecords { path, reason }.into()),
        Err(FileError::NotText { line, reason }) => return Err(UsageError::NotText { path, line, reason }.into()),
        Err(error @ (FileError::NoKeyColumn { .. } | FileError::ColumnTwice { .. })) => {
            return Err(UsageError::BadColumns { path, reason: error.to_string() }.into());
        }
    };
    let (sender, receiver) = mpsc::channel(READ_AHEAD);
    std::thread::spawn(move || {
        // The receiver is gone once the import has stopped.
        for record in records {
            if sender.blocking_send(record).is_err() {
                break;
            }
        }
    });
    let records = stream::unfold(receiver, async |mut receiver| receiver.recv().await.map(|record| (record, receiver)));
    Ok((records, is_as_stored))
}
