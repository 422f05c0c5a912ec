//! Turns a form into a command of `slipring-admin`, and shows it as a shell would take it.
//!
//! | field | meaning |
//! |---|---|
//! | `command` | fixed words, such as `index create` or `--full` |
//! | `argument` | the next positional argument |
//! | `argument...` | a further positional argument for each word of the value |
//! | `--name` | an option, which is left out if its value is empty |
//! | `--name...` | the same option for each word of the value |
//! | `:` and `=` | appends this sign and the value to the option before it, as in `--key id:N` |
//! | `line` | a whole command or a statement, as typed in a session; the other fields add options |

use std::fmt;

use slipring_admin::command::Command;
use slipring_admin::parse::{Request, parse_words, words_of};
use slipring_admin::usage::UsageError;
use slipring_admin::words::{self, quoted};

use super::fields::Fields;

/// The words of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommandLine(Vec<String>);

impl CommandLine {
    /// No argument is ever taken for an option, and no value of an option for another one.
    pub(crate) fn new(command: &str, arguments: &[&str], options: &[(&str, &str)]) -> Self {
        let mut words: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
        let options = options.iter().filter(|(_, value)| !value.is_empty()).flat_map(|(name, value)| {
            if value.starts_with('-') {
                vec![format!("{name}={value}")]
            } else {
                vec![(*name).to_owned(), (*value).to_owned()]
            }
        });
        let positional = arguments.iter().map(ToString::to_string);
        if arguments.iter().any(|argument| argument.starts_with('-')) {
            words.extend(options.chain(["--".to_owned()]).chain(positional));
        } else {
            let flags = words.split_off(words.iter().position(|word| word.starts_with('-')).unwrap_or(words.len()));
            words.extend(positional.chain(options).chain(flags));
        }
        Self(words)
    }

    pub(crate) fn of_form(fields: &Fields) -> Result<Self, UsageError> {
        let all = |name| fields.all(name).collect::<Vec<_>>();
        let mut options: Vec<(&str, String)> = Vec::new();
        for (name, value) in fields.iter() {
            match (name, options.last_mut()) {
                (":" | "=", Some((_, last))) if !last.is_empty() && !value.is_empty() => last.extend([name, value]),
                _ if name.starts_with("--") && name.ends_with("...") => {
                    let name = name.trim_end_matches('.');
                    options.extend(values_of(name, value)?.into_iter().map(|value| (name, value)));
                }
                _ if name.starts_with("--") => options.push((name, value.to_owned())),
                _ => {}
            }
        }
        let options: Vec<(&str, &str)> = options.iter().map(|(name, value)| (*name, value.as_str())).collect();
        if let Some(line) = typed_line(fields) {
            let flags: Vec<&str> = fields.all("command").filter(|word| word.starts_with("--")).collect();
            let mut words = words_of(line)?;
            // Behind the arguments, they might follow a `--`.
            let arguments = words.split_off(words.len().min(1));
            return Ok(Self([words, Self::new(&flags.join(" "), &[], &options).0, arguments].concat()));
        }
        let mut arguments = all("argument");
        let listed = fields.all("argument...").flat_map(|list| list.split([' ', ',']));
        arguments.extend(listed.filter(|word| !word.is_empty()));
        Ok(Self::new(&all("command").join(" "), &arguments, &options))
    }

    pub(crate) fn without_arguments(&self) -> Self {
        Self(self.0.iter().take(1).cloned().collect())
    }

    pub(crate) fn request(&self) -> Result<Request, UsageError> {
        parse_words(self.0.clone())
    }

    pub(crate) fn command(&self) -> Result<Command, UsageError> {
        match self.request()? {
            Request::Run { command, .. } => Ok(*command),
            _ => Err(UsageError::Arguments { text: format!("`{self}` is not a command") }),
        }
    }
}

impl From<&str> for CommandLine {
    fn from(command: &str) -> Self {
        Self::new(command, &[], &[])
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("slipring-admin")?;
        self.0.iter().try_for_each(|word| write!(f, " {}", quoted(word)))
    }
}

/// Returns the field `line` without the program's name.
pub(super) fn typed_line(fields: &Fields) -> Option<&str> {
    let line = fields.get("line")?.trim();
    Some(line.strip_prefix("slipring-admin ").unwrap_or(line))
}

/// Splits a list of values. It may have been pasted from a command line, with the option's name.
fn values_of(option: &str, list: &str) -> Result<Vec<String>, UsageError> {
    let prefix = format!("{option}=");
    let values = words::split(list)?.into_iter().filter(|word| word != option);
    Ok(values.map(|word| word.trim_start_matches(&prefix).trim_end_matches(',').to_owned()).collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use slipring_admin::words;

    use super::{Command, CommandLine, Fields};

    #[test]
    fn a_form_spells_its_command() {
        let form = b"command=create&argument=people&--key=id&:=N&--sort=&:=S&--mode=leader&other=x";
        let line = CommandLine::of_form(&Fields::parse(form)).unwrap();
        assert_eq!(line.to_string(), "slipring-admin create people --key id:N --mode leader");
        let form = b"command=backup+create&argument=it's&command=--full";
        let line = CommandLine::of_form(&Fields::parse(form)).unwrap();
        assert_eq!(line.to_string(), r"slipring-admin backup create 'it'\''s' --full");
        let form = b"command=x&--table=a&%3D=b&--table=&%3D=unchecked&--type...=a:N,+--type+'b+c':JSON";
        let line = CommandLine::of_form(&Fields::parse(form)).unwrap();
        assert_eq!(line.to_string(), "slipring-admin x --table a=b --type a:N --type 'b c:JSON'");
        let form = b"command=export&line=export+--+-t&--ttl-attribute=until&command=--bom";
        let line = CommandLine::of_form(&Fields::parse(form)).unwrap();
        assert_eq!(line.to_string(), "slipring-admin export --ttl-attribute until --bom -- -t");
    }

    fn text() -> impl Strategy<Value = String> {
        prop_oneof!["-{0,2}[a-z=]{1,4}", "--help|--json|-h|--|-", "[ '\"\\\\$`\n;*é]{1,6}"]
    }

    proptest! {
        #[test]
        fn any_text_stays_the_value_that_it_was_given_as(table in text(), key in text(), sort in text()) {
            let line = CommandLine::new("where", &[&table, &key], &[("--sort", &sort)]);
            let Ok(Command::Where(parsed)) = line.command() else { panic!("{line} is not `where`") };
            prop_assert_eq!((parsed.table, parsed.key, parsed.sort), (table, key, Some(sort)));
            prop_assert_eq!(&words::split(&line.to_string()).unwrap()[1..], &line.0);
        }
    }
}
