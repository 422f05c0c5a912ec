//! Shows the progress of a job, and delivers its file. A job's id names the node that runs it, and
//! any other node asks that one over the bridge.

use std::rc::Rc;
use std::time::Duration;

use actix_web::http::header;
use bytes::Bytes;
use slipring_client::Client;
use slipring_http::relay::{Chunks, Reply, ReplyBody};
use slipring_messages::admin::DescribeNodes;
use slipring_messages::console::{JobPart, JobQuestion, JobReply, ReadJob};
use slipring_system::boxed_task::spawn_boxed;
use tokio::sync::mpsc::{Sender, UnboundedReceiver};
use tokio::time::timeout;

use super::html::outcome::{Detail, Outcome};
use super::jobs::Jobs;
use super::reply::HTML;
use super::state::State;
use super::visit::{Problem, Visit};

/// A request for a chunk is answered without one after this time, well before it times out.
const CHUNK_WAIT: Duration = Duration::from_millis(500);

pub(super) async fn show(visit: &Visit) -> Result<Reply, Problem> {
    let is_detailed = visit.query.get("all").is_some();
    let JobReply::Part(html) = AskedJob::of(visit).await?.read(JobPart::Outcome { is_detailed }).await? else {
        return Err(forgotten());
    };
    Ok(Reply::new(HTML, ReplyBody::Whole(html)))
}

pub(super) async fn download(visit: &Visit) -> Result<Reply, Problem> {
    let job = AskedJob::of(visit).await?;
    let JobReply::Part(name) = job.read(JobPart::FileName).await? else {
        return Err(Problem::Refused("this file is not available any more: export it again".to_owned()));
    };
    let (sender, chunks) = Chunks::channel();
    spawn_boxed(job.copy_file(sender));
    let disposition = format!("attachment; filename=\"{}\"", String::from_utf8_lossy(&name));
    Ok(Reply::new("application/octet-stream", ReplyBody::Streamed(chunks))
        .with_header(header::CONTENT_DISPOSITION, disposition))
}

fn forgotten() -> Problem {
    Problem::Refused(
        "the outcome of this command is not known any more, perhaps because the node has restarted".to_owned(),
    )
}

fn no_answer() -> Problem {
    Problem::Refused(
        "the outcome of this command is not known, because the node that runs it does not answer".to_owned(),
    )
}

/// The job that an address names.
struct AskedJob {
    key_id: String,
    id: String,
    state: Rc<State>,
    /// `None` if this node runs the job.
    member: Option<Client>,
}

impl AskedJob {
    async fn of(visit: &Visit) -> Result<Self, Problem> {
        let id = visit.query.text("id");
        let (_, node) = id.split_once('.').ok_or_else(forgotten)?;
        let mut member = None;
        if node != visit.state.parts.config.node.name.as_str() {
            let link = visit.session().link;
            let members = link.ask(&DescribeNodes).await?;
            let runner = members.iter().find(|member| member.name.as_str() == node).ok_or_else(forgotten)?;
            member = Some(link.elsewhere(&runner.address).await.map_err(|_| no_answer())?);
        }
        Ok(Self { key_id: visit.key_id().to_owned(), id: id.to_owned(), state: Rc::clone(&visit.state), member })
    }

    async fn read(&self, part: JobPart) -> Result<JobReply, Problem> {
        let request = ReadJob { key_id: self.key_id.clone(), id: self.id.clone(), part };
        match &self.member {
            Some(member) => member.request(&request).await.map_err(|_| no_answer()),
            None => Ok(answer(&self.state.jobs, &request).await.unwrap_or(JobReply::Unknown)),
        }
    }

    /// After any failure the download ends without its last mark, so that it never looks complete.
    async fn copy_file(self, browser: Sender<Option<Bytes>>) {
        while !browser.is_closed() {
            match self.read(JobPart::FileChunk).await {
                Ok(JobReply::Part(chunk)) if chunk.is_empty() => {}
                Ok(JobReply::Part(chunk)) => drop(browser.send(Some(chunk)).await),
                Ok(JobReply::EndOfFile) => return drop(browser.send(None).await),
                Ok(JobReply::Unknown) | Err(_) => break,
            }
        }
        // If this does not arrive, the job times out.
        let _ = self.read(JobPart::CloseFile).await;
    }
}

/// Answers the consoles of other members.
pub(super) async fn serve_members(state: Rc<State>, mut questions: UnboundedReceiver<JobQuestion>) {
    while let Some((request, reply)) = questions.recv().await {
        let state = Rc::clone(&state);
        spawn_boxed(async move { reply.send(answer(&state.jobs, &request).await.unwrap_or(JobReply::Unknown)) });
    }
}

async fn answer(jobs: &Jobs, ReadJob { key_id, id, part }: &ReadJob) -> Option<JobReply> {
    let bytes = match part {
        JobPart::Outcome { is_detailed } => {
            let job = jobs.find(key_id, id)?;
            jobs.forget_if_ended(&job);
            let detail = if *is_detailed { Detail::All } else { Detail::Sentences };
            Outcome::of_job(&job, detail).into_markup().into_string().into()
        }
        JobPart::FileName => {
            let (name, chunks) = jobs.find(key_id, id)?.download.take()?;
            jobs.keep_download(id, chunks);
            name.into()
        }
        JobPart::FileChunk => {
            let mut chunks = jobs.take_download(id)?;
            let next = timeout(CHUNK_WAIT, chunks.next()).await.unwrap_or(Ok(Some(Bytes::new())));
            let Some(chunk) = next.ok()? else { return Some(JobReply::EndOfFile) };
            jobs.keep_download(id, chunks);
            chunk
        }
        JobPart::CloseFile => return jobs.take_download(id).map(|_| JobReply::EndOfFile),
    };
    Some(JobReply::Part(bytes))
}
