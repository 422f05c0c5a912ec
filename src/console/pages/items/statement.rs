//! A PartiQL statement in the query field of the page Items.

use maud::{Html, html};
use slipring_admin::command::Command;
use slipring_admin::statement_text::{MalformedStatement, SqlArguments, StatementText, begins_like_statement};
use slipring_item::TableSchema;
use slipring_item::expression::Condition;

use crate::console::command_line::CommandLine;
use crate::console::html::forms::{binding, hidden};
use crate::console::permissions::needs;
use crate::console::visit::{Problem, Visit};

/// `update > 3` is a condition on the attribute `update`.
pub(super) fn is_statement(text: &str) -> bool {
    (begins_like_statement(text) || goes_on_like_statement(text)) && Condition::from_plain_text(text).is_err()
}

/// Recognizes a statement whose first word is mistyped, by a keyword before any comparison.
fn goes_on_like_statement(text: &str) -> bool {
    let head = text.split(['=', '<', '>', '(', '\'']).next().unwrap_or_default();
    let is_keyword = |word: &str| ["*", "FROM", "INTO", "SET"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword));
    head.split_whitespace().skip(1).any(is_keyword)
}

/// Parses a statement, and refuses a visitor who may not run it with `sql`.
pub(super) fn allowed_statement(
    visit: &Visit,
    text: &str,
) -> Result<Result<StatementText, MalformedStatement>, Problem> {
    let parsed = text.parse::<StatementText>();
    if let Ok(statement) = &parsed {
        let command = Command::Sql(SqlArguments { statement: statement.clone(), limit: None });
        // The text is left out of a record, because it has the values of items.
        let _ = visit.authorize(&"sql", &needs(&command)?)?;
    }
    Ok(parsed)
}

pub(super) fn sql_line(text: &str) -> CommandLine {
    CommandLine::new("sql", &[text], &[])
}

/// The query is sent by GET, which a link or a reload can do too. So a write needs another click.
pub(super) fn confirmation(table: &TableSchema, statement: &StatementText) -> Html {
    html! {
        form.own.inline.once #statement action="run" method="post" {
            (hidden("command", "sql")) (hidden("argument", &statement.text))
            (binding(table))
            p { "This statement writes, so it runs only when you confirm it." }
            pre tabindex="0" { (statement.text) }
            div.row { button.primary { "Run the statement" } }
            div.result role="status" {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{StatementText, is_statement};

    #[test]
    fn a_mistyped_verb_is_the_mistake_of_a_statement() {
        for text in ["SELEC *", "selct name from people", r#"UPDTE "a-b" SET n = 1"#, "INSRT INTO t VALUE {'a': 1}"] {
            assert!(is_statement(text), "{text}");
            let mistake = text.parse::<StatementText>().unwrap_err().to_string();
            assert!(mistake.contains("expected SELECT") && mistake.ends_with("column 1"), "{mistake}");
        }
        for text in ["update > 3", "not set = 1", r#"note = "far from here" and"#, "updated >"] {
            assert!(!is_statement(text), "{text}");
        }
    }
}
