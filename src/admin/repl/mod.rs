//! The session at a terminal.
//!
//! Lines are read on a separate thread, so that the connection keeps being served while the user
//! types. So a node's restart is noticed before the next command.

mod completion;
mod history;
mod prompt;

use std::io;
use std::time::Instant;

use reedline::{
    ColumnarMenu, Emacs, KeyCode, KeyModifiers, MenuBuilder as _, Reedline, ReedlineEvent, ReedlineMenu, Signal,
    default_emacs_keybindings,
};

use self::completion::{CommandCompleter, WholeLine, quits};
use self::prompt::SessionPrompt;
use super::answer::{Answer, Format, Paint, report, say};
use super::cli::command::Command;
use super::cli::doubts;
use super::cli::habits::{Boundary, boundaries};
use super::cli::parse::{Request, parse_line};
use super::cli::usage::UsageError;
use super::commands::run::run;
use super::conclusion::{conclude, say_time_since};
use super::connection::session::Session;
use super::exit::Exit;
use super::failure::Failure;

const MENU: &str = "completions";

/// Runs the REPL until the user exits.
pub(super) async fn interact(session: Session, mut format: Format) -> Exit {
    if let Err(failure) = greet(&session).await {
        report(&failure);
        return failure.exit();
    }
    let mut editor = editor(&session);
    let mut timing = false;
    // Lines that were typed ahead of a refused `BEGIN` rely on being undone together.
    let mut last_boundary = Boundary::End;
    loop {
        let (returned, signal) = match read_line(editor).await {
            Ok(read) => read,
            Err(source) => {
                let failure = Failure::File { path: "terminal".to_owned(), source };
                report(&failure);
                return failure.exit();
            }
        };
        editor = returned;
        let line = match signal {
            Signal::Success(line) if !quits(&line) => line,
            Signal::CtrlC(_) => continue,
            _ => return Exit::Ok,
        };
        match parse_line(&line) {
            Ok(Request::Exit) => return Exit::Ok,
            Ok(Request::Json(setting)) => format.json = toggled("json", format.json, setting),
            Ok(Request::Timing(setting)) => timing = toggled("timing", timing, setting),
            Ok(Request::StopOnError(_)) => say("ON_ERROR_STOP applies only to scripts"),
            Ok(Request::Nothing) => {}
            Ok(Request::Help(text)) => {
                conclude(Ok(Answer::shows(text)));
            }
            Ok(Request::Run { command, .. }) if last_boundary == Boundary::Begin && command.writes() => {
                let text = "nothing was written, because it could not be rolled back; to write again, type `ROLLBACK`";
                report(&UsageError::Arguments { text: text.to_owned() }.into());
            }
            Ok(Request::Run { command, json }) => {
                doubts::about_line(&line).iter().for_each(|note| say(note));
                let format = Format { json: format.json || json, ..format };
                run_command(&session, &command, format, timing).await;
            }
            Err(error) => last_boundary = refuse(&line, error, last_boundary),
        }
    }
}

/// Reports a line that cannot be run, and returns the latest boundary of a transaction.
fn refuse(line: &str, error: UsageError, before: Boundary) -> Boundary {
    let after = boundaries(line).pop().unwrap_or(before);
    if (before, after) == (Boundary::Begin, Boundary::End) {
        say("nothing was written since the transaction was refused; writes now take effect at once");
    } else {
        report(&error.into());
    }
    after
}

async fn greet(session: &Session) -> Result<(), Failure> {
    let client = session.link.client().await?;
    session.tables().await?;
    let node = &client.welcome().member.member.id;
    say(&format!("connected to {node} at {}; `help` lists the commands", session.link.address().await));
    Ok(())
}

async fn run_command(session: &Session, command: &Command, format: Format, timing: bool) {
    let started = Instant::now();
    let outcome = tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => interrupted(command),
        outcome = run(session, command, format) => outcome,
    };
    conclude(outcome);
    if timing {
        say_time_since(started);
    }
}

fn interrupted(command: &Command) -> Result<Answer, Failure> {
    match command {
        // Ctrl-C is how a watch is meant to end.
        Command::Watch(_) => Ok(Answer::silent(Exit::Ok)),
        Command::Stream(stream) if stream.follow => Ok(Answer::silent(Exit::Ok)),
        _ if command.writes() => Err(Failure::Cancelled),
        _ => Err(Failure::CancelledRead),
    }
}

fn toggled(name: &str, now: bool, setting: Option<bool>) -> bool {
    let new = setting.unwrap_or(!now);
    say(&format!("{name} is {}", if new { "on" } else { "off" }));
    new
}

async fn read_line(mut editor: Reedline) -> io::Result<(Reedline, Signal)> {
    let read = tokio::task::spawn_blocking(move || {
        let signal = editor.read_line(&SessionPrompt);
        signal.map(|signal| (editor, signal)).map_err(io::Error::other)
    });
    read.await.map_err(io::Error::from)?
}

fn editor(session: &Session) -> Reedline {
    let mut keys = default_emacs_keybindings();
    let next = ReedlineEvent::UntilFound(vec![ReedlineEvent::Menu(MENU.to_owned()), ReedlineEvent::MenuNext]);
    keys.add_binding(KeyModifiers::NONE, KeyCode::Tab, next);
    let menu = ColumnarMenu::default().with_name(MENU);
    let editor = Reedline::create()
        .with_completer(Box::new(CommandCompleter::new(session.tables_shared())))
        .with_menu(ReedlineMenu::EngineCompleter(Box::new(menu)))
        .with_quick_completions(true)
        .with_partial_completions(true)
        .with_validator(Box::new(WholeLine))
        .with_ansi_colors(Paint::for_stream(&io::stdout()).colours)
        .use_bracketed_paste(true)
        .with_edit_mode(Box::new(Emacs::new(keys)));
    match history::open() {
        Ok(history) => editor.with_history(history),
        Err(_) => editor,
    }
}
