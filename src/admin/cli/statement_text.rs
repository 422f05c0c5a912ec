//! A PartiQL statement as people type it: where it begins and ends, and its parsed form.

use std::str::FromStr;

use clap::Args;
use thiserror::Error;

use crate::item::partiql::{Statement, StatementError};

/// The arguments of `sql`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct SqlArguments {
    /// The statement, in quotes
    pub statement: StatementText,
    /// The maximum number of items to show
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub limit: u32,
}

/// A well-formed statement without parameters. The node gets the text, and parses it again.
#[derive(Clone, Debug, PartialEq)]
pub struct StatementText {
    pub(crate) text: String,
    pub(crate) parsed: Box<Statement>,
}

/// Says what is wrong with a statement, and where.
#[derive(Debug, Error)]
#[error(transparent)]
pub struct MalformedStatement(StatementError);

impl FromStr for StatementText {
    type Err = MalformedStatement;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = Statement::parse(text, &[]).map_err(MalformedStatement)?;
        Ok(Self { text: text.to_owned(), parsed: Box::new(parsed) })
    }
}

/// Whether the first words are those of a statement, in any letter case.
pub(crate) fn begins_like_statement(text: &str) -> bool {
    let keyword = |word: &str| word.split(['*', '"']).next().unwrap_or(word).to_ascii_uppercase();
    let mut words = text.split_whitespace().map(keyword);
    match words.next().as_deref() {
        Some("SELECT" | "INSERT" | "UPDATE") => true,
        Some("DELETE") => words.next().as_deref() == Some("FROM"),
        _ => false,
    }
}

/// Looks for the semicolon that ends a statement, line by line.
#[derive(Default)]
pub(crate) struct StatementEnd {
    open_quote: Option<char>,
}

impl StatementEnd {
    /// Whether the next piece of the statement has a semicolon outside quotes.
    pub(crate) fn is_in(&mut self, piece: &str) -> bool {
        piece.chars().any(|next| {
            match self.open_quote {
                None if matches!(next, '\'' | '"') => self.open_quote = Some(next),
                Some(quote) if quote == next => self.open_quote = None,
                _ => {}
            }
            next == ';' && self.open_quote.is_none()
        })
    }
}
