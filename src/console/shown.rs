//! Keeps a form from acting on anything other than what its page has shown.
//!
//! | field | the form confirms |
//! |---|---|
//! | `binding` | this table, and no later one of its name |
//! | `listed-at` | a backup that existed at this time, in ms since the Unix epoch |
//! | `--plan` | this plan, which the command checks by itself |

use slipring_admin::command::{BackupCommand, ClusterCommand, Command};
use slipring_admin::connection::session::Session;
use slipring_item::TableBinding;
use slipring_messages::backup::ListBackups;

use super::fields::Fields;
use super::visit::{Problem, Visit};

/// Returns the session for a form's command. Fails if the form's table has been dropped.
pub(super) async fn session_for(visit: &Visit, form: &Fields) -> Result<Session, Problem> {
    let mut session = visit.session();
    let Some(binding) = form.get("binding") else { return Ok(session) };
    let binding = TableBinding::parse(binding).ok_or(Problem::TableReplaced)?;
    if !session.tables().await?.iter().any(|table| binding.holds_for(table)) {
        return Err(Problem::TableReplaced);
    }
    session.bound_to = Some(binding);
    Ok(session)
}

/// Refuses a command whose plan or backup the visitor may not have seen.
pub(super) async fn check(session: &Session, form: &Fields, command: &Command) -> Result<(), Problem> {
    let listed_ms = form.get("listed-at").and_then(|time| time.parse::<u64>().ok());
    match (command, listed_ms) {
        (Command::Cluster(ClusterCommand::Commit { plan: None }), _) => {
            let why = "nothing was committed: add `--plan NUMBER`, or see `cluster plan` and commit it there";
            Err(Problem::Refused(why.to_owned()))
        }
        (Command::Backup(BackupCommand::Delete { name, .. }), Some(listed_ms)) => {
            let backups = session.link.ask(&ListBackups).await?;
            if backups.iter().any(|backup| backup.name == *name && backup.taken_at_ms > listed_ms) {
                let why = format!("nothing was deleted, because `{name}` is a newer backup by now: reload the page");
                return Err(Problem::Refused(why));
            }
            Ok(())
        }
        _ => Ok(()),
    }
}
