//! Stores records, retrying through broken connections and node restarts.
//!
//! A write with an unknown outcome is retried with the context of a fresh read, so that it
//! supersedes the first attempt if that has arrived. An attempt that arrives even later would
//! become a sibling. So such records are checked again at the end.

use std::cell::{Cell, RefCell};
use std::io;
use std::time::{Duration, Instant};

use slipring_dynamo::versions::siblings::Version;
use slipring_item::TableName;
use slipring_messages::admin::DescribeStatus;
use slipring_messages::client::{Get, GetReply, Put, PutReply};

use super::progress::Progress;
use super::record::Record;
use super::summary::{FailureRow, ImportView, Prepared, Preparer};
use crate::connection::retry::{RetryTimer, send};
use crate::connection::session::Session;
use crate::exit::Exit;
use crate::failure::Failure;

/// How many failures are reported individually on standard error.
const REPORTED_MAX: u64 = 20;

/// How often a record is written again because a concurrent write left a sibling.
const MERGES_MAX: usize = 4;

/// An import under way.
pub(super) struct Store<'a> {
    session: &'a Session,
    table: String,
    retry_for: Duration,
    progress: Progress,
    summary: RefCell<ImportView>,
    /// Records for which an earlier attempt may still arrive.
    uncertain: RefCell<Vec<Prepared>>,
    last_success: Cell<Instant>,
    stopped: Cell<bool>,
    /// The rest of the file cannot be read.
    is_unreadable: Cell<bool>,
    read_bytes: Cell<u64>,
}

/// A record after preparation, before anything is sent.
pub(super) enum Candidate {
    /// The file has been read up to `read_bytes`. `item` is `None` for a duplicate of an earlier
    /// record.
    Read {
        read_bytes: u64,
        item: Result<Option<Prepared>, FailureRow>,
    },
    Unreadable(io::Error),
}

impl Candidate {
    pub(super) fn of(record: io::Result<Record>, preparer: &mut Preparer) -> Self {
        record.map_or_else(Self::Unreadable, |record| {
            let (place, read_bytes) = (record.place, record.read_bytes);
            // A reason may quote a name or a value of any length.
            let failure = |reason: String| FailureRow { place: place.to_string(), reason: format!("{reason:.500}") };
            Self::Read { read_bytes, item: preparer.prepare(record).map_err(|refused| failure(refused.to_string())) }
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Written,
    /// Written after an attempt whose outcome is unknown.
    WrittenAgain,
    Unchanged,
}

impl<'a> Store<'a> {
    pub fn new(session: &'a Session, table: &TableName, retry_for: Duration, progress: Progress) -> Self {
        Self {
            session,
            table: table.as_str().to_owned(),
            retry_for,
            progress,
            summary: RefCell::default(),
            uncertain: RefCell::default(),
            last_success: Cell::new(Instant::now()),
            stopped: Cell::new(false),
            is_unreadable: Cell::new(false),
            read_bytes: Cell::new(0),
        }
    }

    /// Names the table by this binding in all requests.
    pub(super) fn bound_to(self, table: String) -> Self {
        Self { table, ..self }
    }

    /// Whether the import has given up.
    pub fn has_stopped(&self) -> bool {
        self.stopped.get()
    }

    /// Accepts the next record in file order, and returns the future that stores it.
    pub fn take(&self, candidate: Candidate) -> impl Future<Output = ()> {
        let prepared = match candidate {
            Candidate::Read { read_bytes, item } => {
                self.read_bytes.set(read_bytes);
                item
            }
            Candidate::Unreadable(error) => {
                self.is_unreadable.set(true);
                Err(FailureRow { place: "the rest of the file".to_owned(), reason: format!("cannot be read: {error}") })
            }
        };
        async {
            match prepared {
                Ok(Some(prepared)) => self.store(prepared).await,
                Ok(None) => self.summary.borrow_mut().unchanged += 1,
                Err(FailureRow { place, reason }) => self.fail(place, reason),
            }
            self.progress.advance(self.read_bytes.get(), self.summary.borrow().succeeded());
        }
    }

    async fn store(&self, record: Prepared) {
        match self.persist(&record).await {
            Ok(outcome) => {
                self.last_success.set(Instant::now());
                match outcome {
                    Outcome::Unchanged => self.summary.borrow_mut().unchanged += 1,
                    Outcome::Written | Outcome::WrittenAgain => self.summary.borrow_mut().written += 1,
                }
                if outcome == Outcome::WrittenAgain {
                    self.uncertain.borrow_mut().push(record);
                }
            }
            Err(failure) => {
                // One key range may be unavailable while others work. So stop only when nothing
                // succeeds any more.
                if failure.is_transient() && self.last_success.get().elapsed() >= self.retry_for {
                    self.stopped.set(true);
                }
                self.fail(record.place.to_string(), failure.to_string());
            }
        }
    }

    async fn persist(&self, record: &Prepared) -> Result<Outcome, Failure> {
        let mut retries = RetryTimer::lasting(self.retry_for);
        let mut may_be_applied = false;
        loop {
            match self.attempt(record, may_be_applied, None).await {
                Ok(_) if may_be_applied => return Ok(Outcome::WrittenAgain),
                Err(failure) if failure.is_transient() => {
                    may_be_applied |= failure.may_be_applied();
                    if !retries.wait().await {
                        return Err(failure);
                    }
                }
                settled => return settled,
            }
        }
    }

    /// Writes the record unless the stored item is equal. With `may_be_own` it writes anyway,
    /// because that item may be an earlier attempt that too few replicas hold. `r` overrides the
    /// table's read quorum.
    async fn attempt(&self, record: &Prepared, may_be_own: bool, r: Option<u8>) -> Result<Outcome, Failure> {
        let mut found = self.get(record, r).await?;
        if holds_exactly(&found.versions, record) && !may_be_own {
            return Ok(Outcome::Unchanged);
        }
        for _ in 0..MERGES_MAX {
            if self.put(record, found).await?.siblings <= 1 {
                break;
            }
            found = self.get(record, r).await?;
        }
        Ok(Outcome::Written)
    }

    async fn get(&self, record: &Prepared, r: Option<u8>) -> Result<GetReply, Failure> {
        let message = Get {
            trace: self.session.trace(),
            table: self.table.clone(),
            key: record.key.clone(),
            r,
            timeout_ms: self.session.timeout_ms,
        };
        send(&self.session.link, &message).await
    }

    async fn put(&self, record: &Prepared, found: GetReply) -> Result<PutReply, Failure> {
        let message = Put {
            trace: self.session.trace(),
            table: self.table.clone(),
            item: record.item.clone(),
            context: Some(found.context),
            ttl_ms: None,
            w: None,
            timeout_ms: self.session.timeout_ms,
        };
        send(&self.session.link, &message).await
    }

    fn fail(&self, place: String, reason: String) {
        let mut summary = self.summary.borrow_mut();
        if summary.failed < REPORTED_MAX {
            self.progress.say(&format!("{place}: {reason}"));
        }
        summary.fail(place, reason);
    }

    /// Rechecks the records for which an earlier attempt may have arrived late, and supersedes that
    /// sibling. Reads from all replicas if possible, because the earlier attempt may be only on the
    /// disk of a node that was killed and has restarted.
    pub async fn settle(&self) {
        if self.has_stopped() {
            return;
        }
        let uncertain = self.uncertain.take();
        if uncertain.is_empty() {
            return;
        }
        let status = send(&self.session.link, &DescribeStatus).await;
        let all = status.ok().map(|status| status.effective_quorum[0]);
        for record in uncertain {
            if all.is_some() && self.attempt(&record, false, all).await.is_ok() {
                continue;
            }
            if let Err(failure) = self.persist(&record).await {
                self.summary.borrow_mut().written -= 1;
                self.fail(record.place.to_string(), format!("written, but perhaps with siblings: {failure}"));
            }
        }
    }

    pub fn finish(self) -> (ImportView, Exit) {
        self.progress.finish();
        let mut view = self.summary.into_inner();
        if view.failed > REPORTED_MAX {
            self.progress.say(&format!("… and {} more", view.failed - REPORTED_MAX));
        }
        view.stopped = self.stopped.get();
        // The exit code for a stop blames the cluster, which an unreadable file must not do.
        let exit = view.exit();
        view.stopped |= self.is_unreadable.get();
        (view, exit)
    }
}

/// Whether the record's item is the only version and does not expire.
fn holds_exactly(versions: &[Version], record: &Prepared) -> bool {
    match versions {
        [version] => version.value.as_ref() == Some(&record.item) && version.expires_at_ms.is_none(),
        _ => false,
    }
}
