//! `import`: loads the records of a file into a table. Only `--replace` overwrites an item.
//!
//! ```text
//!   source     unpack, decode, and split into records      ┐ on a thread of its own,
//!   prepare    rename, convert, check, each key once       ┘ one record at a time
//!   store      concurrently, with retries while nodes are down
//!   writer     one attempt, in the way that the table's mode allows
//! ```

mod advice;
mod column_types;
mod columns;
mod decimal_mark;
mod document;
pub(super) mod dynamodb_json;
mod expiry_time;
mod prefix;
pub(crate) mod progress;
mod record;
pub mod records;
mod source;
mod store;
mod summary;
mod writer;

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

use encoding_rs::Encoding;
use futures_util::FutureExt as _;
use futures_util::stream::{self, StreamExt as _};
use slipring_item::TableBinding;
use tokio::sync::{Semaphore, mpsc, oneshot};

pub use self::column_types::CellError;
use self::decimal_mark::DecimalMark;
pub use self::expiry_time::NoExpiryTime;
use self::progress::Progress;
use self::record::FileError;
pub use self::source::Contents;
use self::source::{Input, Kind, Options, Source};
use self::store::{Candidate, Store};
pub use self::summary::{FailureRow, ImportView, Prepared, Preparer, Refused};
use self::writer::Writer;
use crate::answer::{Answer, Format};
use crate::cli::command::ImportArguments;
use crate::cli::usage::UsageError;
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::files::foreign_formats;
use crate::files::formulas::Formulas;

pub const RUN_AGAIN: &str = "once the cause is gone, import the failed records; the whole file would also \
                             bring back the items that were deleted meanwhile";

const KEPT: &str = "the stored items that differ may be newer than the file; `--replace` overwrites them";

/// How many items are prepared ahead. Each has at most 400 KB.
const READ_AHEAD: usize = 256;

/// The size of the items in flight. Large ones gain nothing from sharing their messages and syncs.
const IN_FLIGHT_BYTES: usize = 8 << 20;

/// Detects a file's format and reads its records. The attribute `key` becomes the partition key.
pub fn read(input: Input, declared: Option<&'static Encoding>, key: &str) -> Result<Contents, FileError> {
    let options = Options { encoding: declared, key: key.to_owned(), formulas: Formulas::Escaped };
    Ok(Source::read(input, &options)?.contents)
}

/// Imports a file. Fails if the table does not exist or the file cannot be read at all. Failures of
/// single records are reported in the answer.
pub async fn run(session: &Session, arguments: &ImportArguments, format: Format) -> Result<Answer, Failure> {
    load(session, arguments, None, format).await
}

/// A file that the console has received. The arguments' path is then only its name in messages.
pub struct Upload {
    pub file: File,
    /// The import stops after this many records, because each key takes memory until the end.
    pub records_max: usize,
}

/// Imports the `upload`, or else the file that the arguments name.
pub async fn load(
    session: &Session,
    arguments: &ImportArguments,
    upload: Option<Upload>,
    format: Format,
) -> Result<Answer, Failure> {
    let table = session.served_table(&arguments.table).await?;
    let binding = TableBinding::of(&table).to_string();
    let attribute = arguments.key.clone().unwrap_or_else(|| table.partition_key.name.clone());
    let source = open(session, arguments, upload, attribute.clone()).await?;
    let progress = Progress::new(session.report.clone(), "done", source.total_bytes);
    let writer = Writer::new(session, &table, binding, arguments.replace);
    let store = Store::new(session, writer, Duration::from_secs(arguments.retry_for), progress);
    let mut preparer = Preparer::new(table, attribute).with_types(&arguments.types, decimal_mark(arguments, &source));
    preparer.skips_nulls = arguments.skip_nulls;
    let (mut candidates, mut preparer) = read_ahead(source.contents, preparer);
    {
        let candidates = stream::poll_fn(|context| candidates.poll_recv(context));
        let going_on = candidates.take_while(|_| std::future::ready(!store.has_stopped()));
        let room = Semaphore::new(IN_FLIGHT_BYTES);
        let admit = async |candidate: Candidate| (room.acquire_many(candidate.bytes()).await, candidate);
        let store_one = |(permit, candidate)| store.take(candidate).map(|()| drop(permit));
        let stored = going_on.then(admit).map(store_one).buffer_unordered(arguments.concurrency.into());
        let mut stored = std::pin::pin!(stored);
        while stored.next().await.is_some() {}
    }
    store.settle().await;
    let (view, exit) = store.finish();
    // Do not wait for the thread, because after a stop it may still be blocked on its input.
    let preparer = preparer.try_recv().ok();
    let mut answer = Answer::of(&view, format).exit(exit);
    answer.notes.extend(preparer.as_ref().and_then(Preparer::note_on_types));
    if view.differing > 0 {
        answer = answer.note(KEPT);
    }
    Ok(match (view.failed, preparer.as_ref().and_then(Preparer::advice)) {
        (0, _) => answer,
        (_, Some(advice)) if view.succeeded() == 0 => answer.note(advice),
        _ => answer.note(RUN_AGAIN),
    })
}

async fn open(
    session: &Session,
    arguments: &ImportArguments,
    upload: Option<Upload>,
    key: String,
) -> Result<Source, Failure> {
    if arguments.file == Path::new("-") && session.input_taken {
        return Err(UsageError::InputTaken.into());
    }
    let (file, path) = (arguments.file.clone(), arguments.file.display().to_string());
    let options = Options { encoding: arguments.encoding, key, formulas: Formulas::of(arguments.bare_cells) };
    let opened = tokio::task::spawn_blocking(move || match upload {
        Some(upload) => upload.open(&options),
        None => Source::open(&file, &options),
    })
    .await;
    let opened = opened.unwrap_or_else(|error| Err(FileError::Io(error.into())));
    let source = opened.map_err(|error| file_failure(&arguments.file, error))?;
    let names = match &source.kind {
        Kind::Csv { names, layout, .. } => {
            if layout.title_rows > 0 {
                session.say(&format!("the header is in line {}: the lines above it are skipped", layout.header_line));
            }
            names.as_slice()
        }
        Kind::JsonLines | Kind::JsonDocument => {
            if arguments.decimal_mark.is_some() {
                session.say("`--decimal-mark` has no effect on JSON");
            }
            if arguments.bare_cells {
                session.say("`--bare-cells` has no effect on JSON");
            }
            &[]
        }
    };
    if let Some(unknown) = arguments.types.iter().find(|column| !names.contains(&column.name)) {
        let reason = format!("`--type` names {:?}, and the file has no such column of CSV", unknown.name);
        return Err(UsageError::BadColumns { path, reason }.into());
    }
    Ok(source)
}

impl Upload {
    fn open(self, options: &Options) -> Result<Source, FileError> {
        let (mut source, max) = (Source::of_file(self.file, options)?, self.records_max);
        let too_many = move || io::Error::other(format!("more than {max} records need `slipring-admin import`"));
        let records = source.contents.records.take(max + 1).enumerate();
        source.contents.records =
            Box::new(records.map(move |(at, record)| if at < max { record } else { Err(too_many()) }));
        Ok(source)
    }
}

fn decimal_mark(arguments: &ImportArguments, source: &Source) -> DecimalMark {
    let Kind::Csv { separator, .. } = source.kind else { return DecimalMark::Assumed };
    DecimalMark::of(arguments.decimal_mark.as_ref().and_then(|mark| mark.chars().next()), separator)
}

fn file_failure(file: &Path, error: FileError) -> Failure {
    let path = file.display().to_string();
    let is_about_contents = match &error {
        FileError::Io(error) => error.kind() == io::ErrorKind::Unsupported,
        _ => true,
    };
    if is_about_contents && let Some(source) = foreign_formats::refusal_by_name(file) {
        return Failure::File { path, source };
    }
    match error {
        FileError::Io(error) if error.kind() == io::ErrorKind::InvalidData => {
            UsageError::Malformed { path, reason: error.to_string() }.into()
        }
        FileError::MorePages { .. } => UsageError::Malformed { path, reason: error.to_string() }.into(),
        FileError::Io(source) => Failure::File { path, source },
        FileError::NotRecords(reason) => UsageError::NotRecords { path, reason }.into(),
        FileError::NotText { line, reason } => UsageError::NotText { path, line, reason }.into(),
        FileError::NoKeyColumn { .. } | FileError::ColumnTwice { .. } => {
            UsageError::BadColumns { path, reason: error.to_string() }.into()
        }
    }
}

/// Reads and prepares records on a separate thread, because a slow input must not delay the node's
/// replies. The thread returns the preparer before it closes the channel of candidates.
fn read_ahead(contents: Contents, mut preparer: Preparer) -> (mpsc::Receiver<Candidate>, oneshot::Receiver<Preparer>) {
    let ((sender, candidates), (give_back, returned)) = (mpsc::channel(READ_AHEAD), oneshot::channel());
    std::thread::spawn(move || {
        for record in contents.records {
            // The receiver is gone once the import has stopped.
            if sender.blocking_send(Candidate::of(record, &mut preparer)).is_err() {
                return;
            }
        }
        let _ = give_back.send(preparer);
    });
    (candidates, returned)
}
