//! The grammar of names, paths and values.

use std::collections::{BTreeMap, BTreeSet};

use super::tokens::{Cursor, Parsed, Token};
use crate::expression::{DocumentPath, PathStep, Source};
use crate::value::AttributeValue;

/// These are names only in double quotes.
const KEYWORDS: [&str; 20] = [
    "AND",
    "BETWEEN",
    "DELETE",
    "FALSE",
    "FROM",
    "IN",
    "INSERT",
    "IS",
    "MISSING",
    "NOT",
    "NULL",
    "OR",
    "ORDER",
    "REMOVE",
    "RETURNING",
    "SELECT",
    "SET",
    "TRUE",
    "UPDATE",
    "WHERE",
];

impl Cursor<'_> {
    fn next_name(&self) -> Option<String> {
        match self.peek(0) {
            Token::Word(word) if !KEYWORDS.iter().any(|keyword| keyword.eq_ignore_ascii_case(word)) => {
                Some((*word).to_owned())
            }
            Token::Quoted(name) if !name.is_empty() => Some(name.clone()),
            _ => None,
        }
    }

    pub(super) fn name(&mut self) -> Parsed<String> {
        let name = self.next_name().ok_or_else(|| self.error("expected a name"))?;
        self.advance();
        Ok(name)
    }

    pub(super) fn path(&mut self) -> Parsed<DocumentPath> {
        let (begin, attribute, mut steps) = (self.offset(), self.name()?, Vec::new());
        loop {
            if self.take(".") {
                steps.push(PathStep::Name(self.name()?));
            } else if self.take("[") {
                let step = match self.peek(0) {
                    Token::Number(digits) => digits.parse().ok().map(PathStep::Index),
                    Token::Text(name) if !name.is_empty() => Some(PathStep::Name(name.clone())),
                    _ => None,
                };
                steps.push(step.ok_or_else(|| self.error("expected a position in a list, or a name in quotes"))?);
                self.advance();
                self.expect("]")?;
            } else {
                return DocumentPath::new(attribute, steps).map_err(|error| self.error_at(begin, &error.to_string()));
            }
        }
    }

    pub(super) fn source(&mut self) -> Parsed<Source> {
        if self.next_name().is_some() {
            return self.path().map(Source::Path);
        }
        // The item's leader cannot decode a deeper value, and would close the connection.
        let (begin, value) = (self.offset(), self.value()?);
        value.validate_alone().map_err(|error| self.error_at(begin, &error.to_string()))?;
        Ok(Source::Value(value))
    }

    pub(super) fn value(&mut self) -> Parsed<AttributeValue> {
        if self.take("?") {
            return self.parameters.next().cloned().ok_or_else(|| self.error("a parameter is missing"));
        } else if self.take("[") {
            return self.deeper(|list| list.until("]", Self::value)).map(AttributeValue::L);
        } else if self.is_at("{") {
            return self.deeper(Self::map).map(AttributeValue::M);
        } else if self.is_at("<<") {
            return self.deeper(Self::set);
        }
        let sign = ["-", "+"].into_iter().find(|sign| self.take(sign)).unwrap_or_default();
        let value = match self.peek(0) {
            Token::Number(digits) => {
                AttributeValue::N(format!("{sign}{digits}").parse().map_err(|error| self.error(&format!("{error}")))?)
            }
            _ if !sign.is_empty() => return Err(self.error("expected a number")),
            Token::Text(text) => AttributeValue::S(text.clone()),
            _ if self.is_at("TRUE") || self.is_at("FALSE") => AttributeValue::Bool(self.is_at("TRUE")),
            _ if self.is_at("NULL") => AttributeValue::Null,
            _ => return Err(self.error("expected a value")),
        };
        self.advance();
        Ok(value)
    }

    fn map(&mut self) -> Parsed<BTreeMap<String, AttributeValue>> {
        let mut map = BTreeMap::new();
        self.expect("{")?;
        self.until("}", |entry| {
            let begin = entry.offset();
            let Token::Text(name) = entry.peek(0).clone() else {
                return Err(entry.error("expected a name in single quotes"));
            };
            entry.advance();
            entry.expect(":")?;
            match map.insert(name, entry.value()?) {
                Some(_) => Err(entry.error_at(begin, "the map has this name twice")),
                None => Ok(()),
            }
        })?;
        Ok(map)
    }

    fn set(&mut self) -> Parsed<AttributeValue> {
        let begin = self.offset();
        self.expect("<<")?;
        let members = self.until(">>", Self::value)?;
        let (count, mut texts, mut numbers, mut bytes) =
            (members.len(), BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for member in members {
            match member {
                AttributeValue::S(text) => texts.insert(text),
                AttributeValue::N(number) => numbers.insert(number),
                AttributeValue::B(blob) => bytes.insert(blob),
                _ => false,
            };
        }
        match count {
            0 => Err(self.error_at(begin, "a set cannot be empty")),
            _ if texts.len() == count => Ok(AttributeValue::Ss(texts)),
            _ if numbers.len() == count => Ok(AttributeValue::Ns(numbers)),
            _ if bytes.len() == count => Ok(AttributeValue::Bs(bytes)),
            _ => Err(self.error_at(begin, "a set holds distinct strings, numbers or binary values of one type")),
        }
    }
}
