//! Says in the terms of a form what `slipring-admin` says in those of a command line.
//!
//! A message of `slipring-admin` puts each option and each command into backquotes. For the
//! visitor of a form, these become the labels of the controls that stand for them. The Command page
//! takes command lines, so its messages stay as they are.

use slipring_admin::command::Command;
use slipring_admin::failure::Failure;
use slipring_admin::usage::UsageError;
use slipring_admin::words::{quoted, split};
use slipring_item::{Mode, TableName};

pub(super) const BARE_CELLS: &str = "Keep the apostrophe of a cell such as '=1+1";
pub(super) const DECIMAL_MARK: &str = "Decimal mark";
pub(super) const ENCODING: &str = "Encoding";
pub(super) const KEY: &str = "Attribute that becomes the partition key";
pub(super) const REPLACE: &str = "Replace the stored items that differ from the file";
pub(super) const SKIP_NULLS: &str = "Leave out the attributes that are null";
pub(super) const SORT: &str = "Sort key";
pub(super) const TTL_ATTRIBUTE: &str = "Attribute for the time to live";
pub(super) const TYPES: &str = "Types of the columns";
pub(super) const WITHOUT_TTL: &str = "Leave out the time to live";

/// Each option that a message names, with the kind and the label of its control.
const CONTROLS: [(&str, &str, &str); 10] = [
    ("--bare-cells", "option", BARE_CELLS),
    ("--decimal-mark", "field", DECIMAL_MARK),
    ("--encoding", "field", ENCODING),
    ("--key", "field", KEY),
    ("--replace", "option", REPLACE),
    ("--skip-nulls", "option", SKIP_NULLS),
    ("--sort", "field", SORT),
    ("--ttl-attribute", "field", TTL_ATTRIBUTE),
    ("--type", "field", TYPES),
    ("--without-ttl", "option", WITHOUT_TTL),
];

/// Replaces the options and the commands of a message by their controls.
pub(super) fn reworded(message: &str) -> String {
    let (mut text, mut rest) = (String::new(), message);
    // A quoted value may have a backquote of its own, so each one is tried as a beginning.
    while let Some((before, behind)) = rest.split_once('`') {
        let replaced = behind.split_once('`').and_then(|(code, after)| Some((control_for(code)?, after)));
        let (replacement, after) = replaced.unwrap_or_else(|| ("`".to_owned(), behind));
        text.extend([before, &replacement]);
        rest = after;
    }
    text + rest
}

fn control_for(code: &str) -> Option<String> {
    let words: Vec<&str> = code.split(' ').collect();
    Some(match words[..] {
        ["alter", _, "--w", quorum] => format!("“Change replication” with W = {quorum}"),
        ["create", "TABLE", "--key", ref key @ ..] => format!("“Create a table” with the key `{}`", key.join(" ")),
        ["sql", .., "--limit", "N"] => "the field “Page size”".to_owned(),
        ["truncate", _, "--confirm", _] => "the button “Empty”".to_owned(),
        _ => return control_of_option(code),
    })
}

fn control_of_option(code: &str) -> Option<String> {
    let name = code.split([' ', '=']).next()?;
    let (option, kind, label) = CONTROLS.iter().find(|(option, ..)| *option == name)?;
    let control = format!("the {kind} “{label}”");
    let is_placeholder = |value: &str| value.bytes().all(|byte| byte.is_ascii_uppercase());
    let words = split(code).ok()?;
    let values = words.iter().map(|word| word.trim_start_matches(option).trim_start_matches('='));
    let values: Vec<String> = values.filter(|value| !value.is_empty() && !is_placeholder(value)).map(quoted).collect();
    Some(if values.is_empty() { control } else { format!("`{}` in {control}", values.join(" ")) })
}

/// Says why the command of a form has failed.
pub(super) fn explained(failure: &Failure) -> String {
    match failure {
        Failure::Usage(UsageError::Unquoted { name }) => format!(
            "`{name}` has no quotes: for a string, type `\"{name}\"`; for an attribute, put its name in backquotes"
        ),
        _ => reworded(&failure.to_string()),
    }
}

/// Rewords the refusal of the parser, which names the option that has an invalid value.
pub(super) fn unparsed(error: UsageError) -> UsageError {
    let message = error.to_string();
    let parts = message.split_once(" for '--").and_then(|(value, rest)| Some((value, rest.split_once('\'')?.1)));
    let Some((value, reason)) = parts else { return error };
    UsageError::Arguments { text: reworded(&format!("{value}{reason}")) }
}

/// Refuses a table that DynamoDB clients could not name. `create` allows one if its mode is given,
/// but the form always gives a mode.
pub(super) fn check_name(command: &Command) -> Result<(), UsageError> {
    let Command::Create(create) = command else { return Ok(()) };
    if create.mode == Some(Mode::Siblings) || TableName::new(&create.table)?.fits_dynamodb() {
        return Ok(());
    }
    let text =
        format!("DynamoDB clients cannot use the name `{}`: choose one of at least three characters", create.table);
    Err(UsageError::Arguments { text })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{reworded, unparsed};
    use crate::console::command_line::CommandLine;

    #[test]
    fn options_and_commands_become_controls() {
        for (message, expected) in [
            ("name it with `--encoding`", "name it with the field “Encoding”"),
            ("`--key COLUMN` says so", "the field “Attribute that becomes the partition key” says so"),
            ("`--decimal-mark ,` reads it", "`,` in the field “Decimal mark” reads it"),
            ("`--type a:N --type 'b c':N --type=-d:B`", "`a:N 'b c:N' -d:B` in the field “Types of the columns”"),
            ("has \"a`b\": `--decimal-mark`", "has \"a`b\": the field “Decimal mark”"),
            ("use `truncate t --confirm t`", "use the button “Empty”"),
        ] {
            assert_eq!(reworded(message), expected);
        }
        let of_a_user = "has \"--encoding\" in `notes`, and `--encodings`";
        assert_eq!(reworded(of_a_user), of_a_user);
    }

    #[test]
    fn an_invalid_value_is_refused_without_its_option() {
        let error = CommandLine::new("create", &["orders"], &[("--key", "a,b")]).request().unwrap_err();
        let message = unparsed(error).to_string();
        assert!(message.starts_with("invalid value 'a,b': ") && !message.contains("--"), "{message}");
    }

    #[test]
    fn each_option_that_an_import_or_an_export_names_has_a_control() {
        let admin = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/admin");
        let folders = ["commands/import", "files"].map(|folder| std::fs::read_dir(admin.join(folder)).unwrap());
        let files = folders.into_iter().flatten().map(|entry| entry.unwrap().path());
        for file in files.chain([admin.join("commands/export.rs")]) {
            let source = std::fs::read_to_string(&file).unwrap();
            for line in source.lines().filter(|line| !line.trim_start().starts_with("//")) {
                let line = reworded(line);
                assert!(!line.contains("`--") && !line.contains(" --"), "{}: {line}", file.display());
            }
        }
    }
}
