//! Commands that run in the background, so that they neither hold a request nor end with a page.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use slipring_access::Denial;
use slipring_admin::answer::Answer;
use slipring_admin::connection::report::Report;
use slipring_admin::connection::session::Session;
use slipring_admin::failure::Failure;
use slipring_dynamo::fair_share::is_within_share;
use slipring_http::relay::Chunks;
use slipring_system::boxed_task::spawn_boxed;
use tokio::time::timeout;

use super::command_line::CommandLine;

const RUNNING_MAX: usize = 8;

/// Beyond this many jobs, the oldest finished one is forgotten.
const KEPT_MAX: usize = 32;

/// A job that ends within this time is answered at once, and needs no polling.
const QUICK: Duration = Duration::from_millis(1500);

#[derive(Default)]
pub(crate) struct Jobs {
    jobs: RefCell<VecDeque<Rc<Job>>>,
    /// The files that are being downloaded. They outlive their jobs.
    downloads: RefCell<VecDeque<(String, Chunks)>>,
}

pub(crate) struct Job {
    /// A random part, a dot, and the name of the node.
    pub(crate) id: String,
    /// The id of the access key that has started the job. No other key can see it.
    owner: String,
    pub(crate) line: CommandLine,
    pub(crate) report: Report,
    /// `None` while the job runs.
    pub(crate) result: RefCell<Option<Result<Answer, Failure>>>,
    /// The name and the content of the file that the job writes, until a browser takes it.
    pub(crate) download: RefCell<Option<(String, Chunks)>>,
}

#[derive(Debug, thiserror::Error)]
#[error("{0} commands of the console are running on this node: try again when one has ended")]
pub(crate) struct Busy(usize);

impl Jobs {
    /// Registers a job, which must then be [run](Job::run). If the node `is_shared` by several
    /// keys, each of them leaves room for the others' jobs.
    pub(crate) fn add(&self, node: &str, owner: &str, is_shared: bool, line: CommandLine) -> Result<Rc<Job>, Busy> {
        let mut jobs = self.jobs.borrow_mut();
        let is_running = |job: &Rc<Job>| job.result.borrow().is_none();
        let running = jobs.iter().filter(|job| is_running(job)).count();
        let held = jobs.iter().filter(|job| is_shared && is_running(job) && job.owner == owner).count();
        if !is_within_share(held, 1, RUNNING_MAX - running) {
            return Err(Busy(running));
        }
        if let Some(oldest) = jobs.iter().position(|job| !is_running(job)).filter(|_| jobs.len() >= KEPT_MAX) {
            jobs.remove(oldest);
        }
        let id = format!("{}.{node}", uuid::Uuid::new_v4().simple());
        let (report, result, download) = Default::default();
        let job = Rc::new(Job { id, owner: owner.to_owned(), line, report, result, download });
        jobs.push_back(Rc::clone(&job));
        Ok(job)
    }

    pub(crate) fn find(&self, owner: &str, id: &str) -> Option<Rc<Job>> {
        self.jobs.borrow().iter().find(|job| job.id == id && job.owner == owner).cloned()
    }

    /// Keeps a download until its next chunk is asked for. One that was abandoned gives way.
    pub(crate) fn keep_download(&self, id: &str, chunks: Chunks) {
        let mut downloads = self.downloads.borrow_mut();
        downloads.push_front((id.to_owned(), chunks));
        downloads.truncate(2 * RUNNING_MAX);
    }

    pub(crate) fn take_download(&self, id: &str) -> Option<Chunks> {
        let mut downloads = self.downloads.borrow_mut();
        let at = downloads.iter().position(|(own, _)| own == id)?;
        downloads.remove(at).map(|(_, chunks)| chunks)
    }

    /// Forgets a job whose result has been shown, because a result may be large.
    pub(crate) fn forget_if_ended(&self, job: &Job) {
        self.jobs.borrow_mut().retain(|kept| kept.id != job.id || !kept.has_ended());
    }
}

impl Job {
    /// A small export has its result before the browser has come for the file.
    pub(crate) fn has_ended(&self) -> bool {
        self.result.borrow().as_ref().is_some_and(|result| result.is_err() || self.download.borrow().is_none())
    }

    /// Starts the work, which reports to this job, and is stopped by a `revocation` of its key's
    /// rights. The returned future waits briefly for its end.
    pub(crate) fn run<W>(
        self: &Rc<Self>,
        mut session: Session,
        revocation: LocalBoxFuture<'static, Box<Denial>>,
        work: W,
    ) -> impl Future<Output = ()> + use<W>
    where
        W: AsyncFnOnce(&Session) -> Result<Answer, Failure> + 'static,
    {
        session.report = Some(self.report.clone());
        let job = Rc::clone(self);
        let running = spawn_boxed(async move {
            let result = tokio::select! {
                biased;
                denial = revocation => Err(Failure::Revoked { reason: denial.to_string() }),
                result = Box::pin(work(&session)) => result,
            };
            job.result.replace(Some(result));
        });
        async { drop(timeout(QUICK, running).await) }
    }
}
