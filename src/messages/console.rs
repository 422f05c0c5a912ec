//! Behind a load balancer, a browser asks any node about a job that one node's console runs. These
//! messages take its request to that console.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use super::admin::AdminError;

/// Requests a part of a job.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<JobReply, AdminError>")]
pub struct ReadJob {
    /// The access key with which the visitor has signed in at the asking node.
    pub key_id: String,
    pub id: String,
    pub part: JobPart,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum JobPart {
    /// The progress or the result, as HTML.
    Outcome { is_detailed: bool },
    /// Begins the download of the job's file, which is possible once.
    FileName,
    /// The next bytes of that file. There may be none yet. The request must not be repeated.
    FileChunk,
    /// The browser has cancelled the download.
    CloseFile,
}

/// The answer to [`ReadJob`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JobReply {
    /// The console has no such job, or its file is gone.
    Unknown,
    Part(Bytes),
    EndOfFile,
}

/// A request, and the channel for its reply.
pub type JobQuestion = (ReadJob, oneshot::Sender<JobReply>);

/// Says where the requests about jobs go.
#[derive(Message)]
#[rtype(result = "()")]
pub struct AttachConsole(pub mpsc::UnboundedSender<JobQuestion>);
