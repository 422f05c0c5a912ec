//! The tokens of a statement, and a cursor over them that the grammar moves.

use std::slice;

use crate::value::AttributeValue;

/// DynamoDB's limit on the length of a statement.
pub const CHARS_MAX: usize = 8_192;

/// Deeper parentheses, negations or values are refused, so that no statement exhausts the stack.
const DEPTH_MAX: usize = 40;

/// The longer signs come first.
const SIGNS: [&str; 23] = [
    "<<", ">>", "<=", ">=", "<>", "!=", "<", ">", "=", "(", ")", "[", "]", "{", "}", ",", ":", ".", "*", "+", "-", "?",
    ";",
];

/// Why a statement was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatementError {
    #[error("Statement wasn't well formed, can't be processed: {what} at line {line}, column {column}")]
    Malformed { what: String, line: usize, column: usize },
    #[error("Number of parameters in request and statement don't match.")]
    Parameters,
    #[error("Duplicate identifiers in select clause: {0}")]
    DuplicateColumn(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A keyword, a function, or a name without quotes.
    Word(&'a str),
    /// A name in double quotes.
    Quoted(String),
    /// A string in single quotes.
    Text(String),
    Number(&'a str),
    Sign(&'static str),
    End,
}

pub(super) struct Cursor<'a> {
    text: &'a str,
    /// Each with its offset in the text. The last is [`Token::End`].
    tokens: Vec<(usize, Token<'a>)>,
    next: usize,
    depth: usize,
    pub(super) parameters: slice::Iter<'a, AttributeValue>,
}

pub(super) type Parsed<T> = Result<T, StatementError>;

/// Returns the size of a valid statement's parameters and literals. A number in the text counts as
/// one byte, which is the least that it can have.
pub fn value_bytes(text: &str, parameters: &[AttributeValue]) -> usize {
    let tokens = Cursor::new(text, parameters).map(|cursor| cursor.tokens).unwrap_or_default();
    let literals = tokens.iter().map(|(_, token)| match token {
        Token::Text(literal) => literal.len(),
        Token::Number(_) => 1,
        _ => 0,
    });
    literals.chain(parameters.iter().map(AttributeValue::size)).sum()
}

impl<'a> Cursor<'a> {
    pub(super) fn new(text: &'a str, parameters: &'a [AttributeValue]) -> Parsed<Self> {
        if let Some((offset, _)) = text.char_indices().nth(CHARS_MAX) {
            return Err(malformed(text, offset, &format!("it exceeds {CHARS_MAX} characters")));
        }
        let (mut tokens, mut rest) = (Vec::new(), without_leading_comments(text));
        while !rest.is_empty() {
            let offset = text.len() - rest.len();
            let (token, length) = first_token(rest).map_err(|what| malformed(text, offset, what))?;
            tokens.push((offset, token));
            rest = without_leading_comments(&rest[length..]);
        }
        if tokens.iter().filter(|(_, token)| *token == Token::Sign("?")).count() != parameters.len() {
            return Err(StatementError::Parameters);
        }
        tokens.push((text.len(), Token::End));
        Ok(Self { text, tokens, next: 0, depth: 0, parameters: parameters.iter() })
    }

    /// Returns the token that lies `ahead` of the next one.
    pub(super) fn peek(&self, ahead: usize) -> &Token<'a> {
        self.tokens.get(self.next + ahead).map_or(&Token::End, |(_, token)| token)
    }

    pub(super) fn advance(&mut self) {
        self.next += 1;
    }

    /// Whether the next token is this sign, or this keyword in any case.
    pub(super) fn is_at(&self, wanted: &str) -> bool {
        matches!(self.peek(0), Token::Word(found) | Token::Sign(found) if found.eq_ignore_ascii_case(wanted))
    }

    /// Skips a sign or a keyword, and returns whether it was there.
    pub(super) fn take(&mut self, wanted: &str) -> bool {
        let is_there = self.is_at(wanted);
        self.next += usize::from(is_there);
        is_there
    }

    pub(super) fn expect(&mut self, wanted: &str) -> Parsed<()> {
        if self.take(wanted) { Ok(()) } else { Err(self.error(&format!("expected {wanted}"))) }
    }

    /// Skips the name of a function and its opening parenthesis.
    pub(super) fn take_call(&mut self, function: &str) -> bool {
        *self.peek(1) == Token::Sign("(") && self.take(function) && self.take("(")
    }

    /// Parses one or more things with a sign or a keyword between them.
    pub(super) fn separated<T>(&mut self, by: &str, mut one: impl FnMut(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut all = vec![one(self)?];
        while self.take(by) {
            all.push(one(self)?);
        }
        Ok(all)
    }

    /// Parses any number of things with commas between them, and the closing sign.
    pub(super) fn until<T>(&mut self, closing: &str, one: impl FnMut(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let all = if self.is_at(closing) { Vec::new() } else { self.separated(",", one)? };
        self.expect(closing).map(|()| all)
    }

    /// Every recursion of the grammar goes through here.
    pub(super) fn deeper<T>(&mut self, parse: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        if self.depth == DEPTH_MAX {
            return Err(self.error(&format!("more than {DEPTH_MAX} levels are nested")));
        }
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    /// Returns the position of the next token, for a later [`error_at`](Self::error_at).
    pub(super) fn offset(&self) -> usize {
        self.tokens.get(self.next).map_or(self.text.len(), |(offset, _)| *offset)
    }

    pub(super) fn error(&self, what: &str) -> StatementError {
        self.error_at(self.offset(), what)
    }

    pub(super) fn error_at(&self, offset: usize, what: &str) -> StatementError {
        malformed(self.text, offset, what)
    }
}

fn malformed(text: &str, offset: usize, what: &str) -> StatementError {
    let lines = || text[..offset].split('\n');
    let column = lines().next_back().map_or(0, |line| line.chars().count()) + 1;
    StatementError::Malformed { what: what.to_owned(), line: lines().count(), column }
}

/// Skips white space and comments, except for a comment that is never closed.
pub fn without_leading_comments(text: &str) -> &str {
    let mut rest = text.trim_start();
    loop {
        if rest.starts_with("--") {
            rest = rest.split_once(['\n', '\r']).map_or("", |(_, after)| after.trim_start());
        } else if let Some((_, after)) = rest.strip_prefix("/*").and_then(|comment| comment.split_once("*/")) {
            rest = after.trim_start();
        } else {
            return rest;
        }
    }
}

/// Returns the names that stand where a table can, without building any value. If the statement is
/// valid, its table is among them.
pub fn possible_tables(text: &str) -> Vec<String> {
    let mut tables = Vec::new();
    let mut rest = without_leading_comments(&text[..text.floor_char_boundary(4 * CHARS_MAX)]);
    let mut expects_table = false;
    while let Ok((token, length)) = first_token(rest) {
        match token {
            Token::Word(name) if expects_table => tables.push(name.to_owned()),
            Token::Quoted(name) if expects_table => tables.push(name),
            _ => {}
        }
        expects_table = ["FROM", "INTO", "UPDATE"].iter().any(|word| word.eq_ignore_ascii_case(&rest[..length]));
        rest = without_leading_comments(&rest[length..]);
    }
    tables
}

/// Returns the token with which `rest` begins, and its length.
fn first_token(rest: &str) -> Result<(Token<'_>, usize), &'static str> {
    let end_of = |belongs: fn(char) -> bool| rest.find(|c| !belongs(c)).unwrap_or(rest.len());
    match rest.chars().next() {
        Some('\'') => quoted(rest, '\'').map(|(text, length)| (Token::Text(text), length)),
        Some('"') => quoted(rest, '"').map(|(name, length)| (Token::Quoted(name), length)),
        Some(_) if rest.strip_prefix('.').unwrap_or(rest).starts_with(|c: char| c.is_ascii_digit()) => {
            // Letters belong to the token, so that `1x` is a wrong number and not two tokens.
            let mut length = end_of(|c| c.is_ascii_alphanumeric() || c == '.');
            if rest[..length].ends_with(['e', 'E']) && rest[length..].starts_with(['+', '-']) {
                length += 1 + rest[length + 1..].bytes().take_while(u8::is_ascii_digit).count();
            }
            Ok((Token::Number(&rest[..length]), length))
        }
        Some(first) if first.is_alphabetic() || first == '_' => {
            let length = end_of(|c| c.is_alphanumeric() || c == '_');
            Ok((Token::Word(&rest[..length]), length))
        }
        _ if rest.starts_with("/*") => Err("a comment is never closed"),
        _ => {
            let sign = SIGNS.into_iter().find(|sign| rest.starts_with(sign)).ok_or("unexpected character")?;
            Ok((Token::Sign(sign), sign.len()))
        }
    }
}

/// Reads a text in quotes, in which two quotes stand for one.
fn quoted(rest: &str, quote: char) -> Result<(String, usize), &'static str> {
    let (mut text, mut length) = (String::new(), 1);
    loop {
        let part = rest[length..].split_once(quote).ok_or("a quote is never closed")?.0;
        text.push_str(part);
        length += part.len() + 1;
        if !rest[length..].starts_with(quote) {
            return Ok((text, length));
        }
        text.push(quote);
        length += 1;
    }
}
