//! Imports an upload, and exports a table as a download. The browser never names a path.

use std::cell::RefCell;
use std::io::{self, Write};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use slipring_access::Action;
use slipring_admin::answer::{Format, output_failure};
use slipring_admin::command::Command;
use slipring_admin::commands::export::stream;
use slipring_admin::commands::import::{Upload, load};
use slipring_admin::connection::session::Session;
use slipring_admin::view::units::bytes;
use slipring_http::relay::{Chunks, Reply};
use slipring_messages::admin::DescribeStatus;
use tokio::io::{AsyncSeekExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc::Sender;

use super::actions::{add_job, reply_about};
use super::command_line::CommandLine;
use super::html::outcome::Detail;
use super::visit::{Problem, Visit};
use super::{controls, shown};

/// Larger files need `slipring-admin import`, which takes no memory or disk space from a node.
pub(super) const UPLOAD_BYTES_MAX: u64 = 256 << 20;

const RECORDS_MAX: usize = 2_000_000;

/// A chunk may have to pass through another node, in one frame.
const CHUNK_BYTES: usize = 256 << 10;

/// An export fails if the browser takes nothing for this long.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// The body is the file, so the form's other fields are in the query string.
pub(super) async fn import(visit: &Visit) -> Result<Reply, Problem> {
    let line = CommandLine::of_form(&visit.query)?;
    let arguments = match line.command().map_err(controls::unparsed)? {
        Command::Import(arguments) if is_checked(visit, &arguments.table) => arguments,
        _ => return Err(not_this_table()),
    };
    let upload = Upload { file: receive(visit).await?, records_max: RECORDS_MAX };
    let session = shown::session_for(visit, &visit.query).await?;
    let job = add_job(visit, line)?;
    let revocation = visit.revocation(&"import", vec![Action::PUT_ITEM.on_table(visit.table())]);
    let importing = async move |session: &Session| load(session, &arguments, Some(upload), Format::default()).await;
    job.run(session, revocation, importing).await;
    Ok(reply_about(visit, &job, Detail::Sentences))
}

/// Keeps the upload in a file without a name, because an import reads some formats twice, and
/// because an upload that is cut off must import nothing.
async fn receive(visit: &Visit) -> Result<std::fs::File, Problem> {
    let (config, status) = (&visit.state.parts.config, visit.session().link.ask(&DescribeStatus).await?);
    let max = UPLOAD_BYTES_MAX.min(status.disk_free_bytes.saturating_sub(config.storage.reserve_bytes) / 4);
    let mut file = tokio::fs::File::from_std(tempfile::tempfile_in(&config.node.data_dir)?);
    let (mut chunks, mut received) = (visit.body()?, 0);
    while let Some(chunk) = chunks.next().await? {
        received += chunk.len() as u64;
        if received > max {
            let max = bytes(max);
            return Err(Problem::Refused(format!(
                "this node has room for an upload of {max}: use `slipring-admin import`"
            )));
        }
        file.write_all(&chunk).await?;
    }
    file.flush().await?;
    file.rewind().await?;
    Ok(file.into_std().await)
}

/// Starts an export, which then waits for its download.
pub(super) async fn export(visit: &Visit) -> Result<Reply, Problem> {
    let line = CommandLine::of_form(&visit.form().await?)?;
    let arguments = match line.command().map_err(controls::unparsed)? {
        Command::Export(arguments) if is_checked(visit, &arguments.table) => arguments,
        _ => return Err(not_this_table()),
    };
    let table = visit.session().served_table(&arguments.table).await?;
    let asked = arguments.file.as_ref().and_then(|file| file.file_name()?.to_str()).unwrap_or(table.name.as_str());
    let name = asked.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "_");
    let (job, (sender, chunks)) = (add_job(visit, line)?, Chunks::channel());
    job.download.replace(Some((name, chunks)));
    let revocation = visit.revocation(&"export", vec![Action::SCAN.on_table(visit.table())]);
    let running = job.run(visit.session(), revocation, async move |session| {
        let written = Written::default();
        let answer = stream(session, &arguments, written.clone(), async || written.send(&sender).await).await?;
        written.send(&sender).await.map_err(output_failure)?;
        send(&sender, None).await.map_err(output_failure)?;
        Ok(answer)
    });
    drop(running);
    Ok(reply_about(visit, &job, Detail::Sentences))
}

/// The router has checked the rights only on the table of the address.
fn is_checked(visit: &Visit, table: &str) -> bool {
    visit.query.get("table") == Some(table)
}

fn not_this_table() -> Problem {
    Problem::Refused("the form does not name the table of its address".to_owned())
}

/// The part of an export that has not been sent yet.
#[derive(Clone, Default)]
struct Written(Rc<RefCell<Vec<u8>>>);

impl Written {
    async fn send(&self, sender: &Sender<Option<Bytes>>) -> io::Result<()> {
        let written = self.0.take();
        for chunk in written.chunks(CHUNK_BYTES) {
            send(sender, Some(Bytes::copy_from_slice(chunk))).await?;
        }
        Ok(())
    }
}

impl Write for Written {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Write::write(&mut *self.0.borrow_mut(), bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

async fn send(sender: &Sender<Option<Bytes>>, chunk: Option<Bytes>) -> io::Result<()> {
    sender.send_timeout(chunk, DOWNLOAD_TIMEOUT).await.map_err(|_| io::ErrorKind::BrokenPipe.into())
}
