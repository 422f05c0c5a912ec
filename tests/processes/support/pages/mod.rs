//! Runs the commands of the README and the manual as a reader would type them.
//!
//! In an indented block, a line that begins with `$ ` is a command, and the lines after it are its
//! output. A command continues on the next line after a `\`. In the output, `...` matches any text,
//! and a last line of only `...` matches all remaining lines. Consecutive lines that begin with
//! `slipring> ` are one admin session, whose output is not compared. `varying` says what else may
//! differ from the page.

mod terminal;
mod varying;

use std::path::Path;

pub use terminal::Terminal;

/// The access key that examples find in `$ID` and `$SECRET`.
pub const KEY: [&str; 2] = ["AKIDEXAMPLE", "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"];

/// A command of a page, and the output that the page shows for it.
#[derive(Debug, Default)]
pub struct Step {
    pub command: String,
    pub prints: Vec<String>,
    is_session: bool,
}

impl Step {
    /// Whether this output is what the page shows.
    pub fn matches(&self, printed: &str) -> bool {
        let lines: Vec<&str> = printed.trim_end().lines().map(str::trim_end).collect();
        let (prints, has_more) = match self.prints.split_last() {
            Some(_) if varying::is_report(&self.command) => (&self.prints[..1], true),
            Some((last, prints)) if last == "..." => (prints, true),
            _ => (&self.prints[..], self.is_session),
        };
        (lines.len() == prints.len() || has_more && lines.len() > prints.len())
            && lines.iter().zip(prints).all(|(line, pattern)| {
                is_like(line, pattern) || is_like(&varying::masked(line), &varying::masked(pattern))
            })
    }
}

/// The text of a page, by its path in the repository.
pub fn read(path: &str) -> String {
    let read = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path));
    read.unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The commands of a text, in order.
pub fn steps(text: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let (mut in_example, mut blank_lines) = (false, 0);
    for line in text.lines() {
        if line.is_empty() {
            blank_lines += 1;
            continue;
        }
        let blanks = std::iter::repeat_n(String::new(), std::mem::take(&mut blank_lines));
        let Some(line) = line.strip_prefix("    ") else {
            in_example = false;
            continue;
        };
        let last = steps.last_mut().filter(|_| in_example);
        if let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { command: command.to_owned(), ..Step::default() });
            in_example = true;
        } else if let Some(typed) = line.strip_prefix("slipring> ") {
            if let Some(session) = last.filter(|last| last.is_session) {
                session.command = session.command.replace("\nEND", &format!("\n{typed}\nEND"));
            } else {
                let command = format!("slipring-admin <<'END'\n{typed}\nEND");
                steps.push(Step { command, prints: Vec::new(), is_session: true });
            }
            in_example = true;
        } else if let Some(last) = last {
            if last.command.ends_with('\\') {
                last.command = format!("{}\n{line}", last.command);
            } else {
                last.prints.extend(blanks.chain([line.to_owned()]));
            }
        }
    }
    steps
}

/// Whether a line has the parts of the pattern in this order, with any text between them.
fn is_like(line: &str, pattern: &str) -> bool {
    let mut parts = pattern.split("...");
    let Some(mut rest) = parts.next().and_then(|first| line.strip_prefix(first)) else { return false };
    let parts: Vec<&str> = parts.collect();
    let Some((last, between)) = parts.split_last() else { return rest.is_empty() };
    for part in between {
        match rest.find(part) {
            Some(at) => rest = &rest[at + part.len()..],
            None => return false,
        }
    }
    rest.ends_with(last)
}

#[test]
fn patterns_are_compared() {
    assert!(is_like(r#"{"context":"AQ","n":1}"#, r#"{"context":"...","n":1}"#));
    assert!(!is_like(r#"{"context":"AQ","n":2}"#, r#"{"context":"...","n":1}"#));
    assert!(!is_like("404 x", "404"));
    assert!(!is_like("304", "404 ..."));
    assert!(is_like("a b c", "a ... c") && !is_like("a c", "a ... c"));
}

#[test]
fn commands_are_told_from_their_output_and_from_other_blocks() {
    let steps = steps("    $ one \\\n      two\n    a\n\n    b\n\ntext\n\n    not run\n    $ three\n");
    assert_eq!(steps.iter().map(|step| step.command.as_str()).collect::<Vec<_>>(), ["one \\\n  two", "three"]);
    assert!(steps[0].matches("a\n\nb\n") && !steps[0].matches("a\n\nb\nc\n"));
    assert!(steps[1].matches("") && !steps[1].matches("error\n"));
}
