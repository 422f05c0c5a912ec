//! Commands that run in the background, so that they neither hold a request nor end with a page.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::timeout;

use super::command_line::CommandLine;
use crate::admin::answer::Answer;
use crate::admin::connection::report::Report;
use crate::admin::connection::session::Session;
use crate::admin::failure::Failure;
use crate::http::relay::Chunks;

const RUNNING_MAX: usize = 8;

/// Beyond this many jobs, the oldest finished one is forgotten.
const KEPT_MAX: usize = 32;

/// A job that ends within this time is answered at once, and needs no polling.
const QUICK: Duration = Duration::from_millis(1500);

#[derive(Default)]
pub(crate) struct Jobs(RefCell<VecDeque<Rc<Job>>>);

pub(crate) struct Job {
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
#[error("{RUNNING_MAX} commands of the console are running on this node: try again when one has ended")]
pub(crate) struct Busy;

impl Jobs {
    /// Registers a job, which must then be [run](Job::run).
    pub(crate) fn add(&self, owner: &str, line: CommandLine) -> Result<Rc<Job>, Busy> {
        let mut jobs = self.0.borrow_mut();
        let is_running = |job: &Rc<Job>| job.result.borrow().is_none();
        if jobs.iter().filter(|job| is_running(job)).count() >= RUNNING_MAX {
            return Err(Busy);
        }
        if let Some(oldest) = jobs.iter().position(|job| !is_running(job)).filter(|_| jobs.len() >= KEPT_MAX) {
            jobs.remove(oldest);
        }
        let (id, (report, result, download)) = (uuid::Uuid::new_v4().simple().to_string(), Default::default());
        let job = Rc::new(Job { id, owner: owner.to_owned(), line, report, result, download });
        jobs.push_back(Rc::clone(&job));
        Ok(job)
    }

    pub(crate) fn find(&self, owner: &str, id: &str) -> Option<Rc<Job>> {
        self.0.borrow().iter().find(|job| job.id == id && job.owner == owner).cloned()
    }

    /// Forgets a job whose result has been shown, because a result may be large.
    pub(crate) fn forget_if_ended(&self, job: &Job) {
        self.0.borrow_mut().retain(|kept| kept.id != job.id || !kept.has_ended());
    }
}

impl Job {
    /// A small export has its result before the browser has come for the file.
    pub(crate) fn has_ended(&self) -> bool {
        self.result.borrow().as_ref().is_some_and(|result| result.is_err() || self.download.borrow().is_none())
    }

    /// Starts the work, which reports to this job. The returned future waits briefly for its end.
    pub(crate) fn run<W>(self: &Rc<Self>, mut session: Session, work: W) -> impl Future<Output = ()> + use<W>
    where
        W: AsyncFnOnce(&Session) -> Result<Answer, Failure> + 'static,
    {
        session.report = Some(self.report.clone());
        let job = Rc::clone(self);
        let running = actix_rt::spawn(async move {
            let result = Box::pin(work(&session)).await;
            job.result.replace(Some(result));
        });
        async { drop(timeout(QUICK, running).await) }
    }
}
