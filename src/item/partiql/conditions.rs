//! The grammar of `WHERE`. `NOT` binds tighter than `AND`, and `AND` tighter than `OR`.

use super::tokens::{Cursor, Parsed};
use crate::expression::{AttributeType, Comparator, Condition, ExpressionKind, Operand, Source, Test};
use crate::value::AttributeValue;

const COMPARATORS: [(&str, Comparator); 7] = [
    ("=", Comparator::Equal),
    ("<>", Comparator::NotEqual),
    ("!=", Comparator::NotEqual),
    ("<", Comparator::Less),
    ("<=", Comparator::LessOrEqual),
    (">", Comparator::Greater),
    (">=", Comparator::GreaterOrEqual),
];

/// The types that `IS` tests for.
const TYPES: [(&str, AttributeType); 9] = [
    ("NULL", AttributeType::Null),
    ("STRING", AttributeType::S),
    ("NUMERIC", AttributeType::N),
    ("BLOB", AttributeType::B),
    ("BOOL", AttributeType::Bool),
    ("BOOLEAN", AttributeType::Bool),
    ("LIST", AttributeType::L),
    ("STRUCT", AttributeType::M),
    ("TUPLE", AttributeType::M),
];

impl Cursor<'_> {
    /// The condition passes the checks of a condition expression, and so stays within its limits.
    pub(super) fn where_clause(&mut self) -> Parsed<Option<Condition>> {
        if !self.take("WHERE") {
            return Ok(None);
        }
        let (begin, printed) = (self.offset(), self.disjunction()?.print());
        let checked = Condition::parse(ExpressionKind::Condition, &printed.text, &mut printed.placeholders());
        checked.map(Some).map_err(|error| self.error_at(begin, &error.to_string()))
    }

    fn disjunction(&mut self) -> Parsed<Condition> {
        self.separated("OR", |all| all.separated("AND", Self::negation).map(Condition::all)).map(Condition::any)
    }

    fn negation(&mut self) -> Parsed<Condition> {
        if self.take("NOT") {
            self.deeper(Self::negation).map(negated)
        } else if self.take("(") {
            let condition = self.deeper(Self::disjunction)?;
            self.expect(")").map(|()| condition)
        } else if let Some(test) = self.function()? {
            self.compared_with_truth(test.into())
        } else {
            self.comparison()
        }
    }

    /// Parses the `= TRUE` or `= FALSE` that may follow a function.
    fn compared_with_truth(&mut self, function: Condition) -> Parsed<Condition> {
        if !self.take("=") {
            return Ok(function);
        }
        let begin = self.offset();
        match self.value()? {
            AttributeValue::Bool(true) => Ok(function),
            AttributeValue::Bool(false) => Ok(negated(function)),
            _ => Err(self.error_at(begin, "expected TRUE or FALSE")),
        }
    }

    fn function(&mut self) -> Parsed<Option<Test>> {
        let test = if self.take_call("begins_with") {
            Test::BeginsWith { operand: self.first_argument()?, prefix: self.operand()? }
        } else if self.take_call("contains") {
            Test::Contains { container: self.first_argument()?, element: self.operand()? }
        } else if self.take_call("attribute_exists") {
            Test::Exists(self.path()?)
        } else if self.take_call("attribute_not_exists") {
            Test::NotExists(self.path()?)
        } else if self.take_call("attribute_type") {
            let (operand, begin) = (self.first_argument()?, self.offset());
            let expected =
                if let AttributeValue::S(name) = self.value()? { AttributeType::of_name(&name) } else { None };
            Test::HasType {
                operand,
                expected: expected.ok_or_else(|| self.error_at(begin, "expected a type such as 'S'"))?,
            }
        } else {
            return Ok(None);
        };
        self.expect(")").map(|()| Some(test))
    }

    fn first_argument(&mut self) -> Parsed<Operand> {
        let operand = self.operand()?;
        self.expect(",").map(|()| operand)
    }

    fn operand(&mut self) -> Parsed<Operand> {
        if !self.take_call("size") {
            return self.source().map(Operand::Of);
        }
        let source = self.source()?;
        self.expect(")").map(|()| Operand::SizeOf(source))
    }

    fn comparison(&mut self) -> Parsed<Condition> {
        let (begin, operand) = (self.offset(), self.operand()?);
        if let Some((_, comparator)) = COMPARATORS.into_iter().find(|(sign, _)| self.take(sign)) {
            return Ok(Test::Compare { left: operand, comparator, right: self.operand()? }.into());
        }
        let (is, not) = (self.take("IS"), self.take("NOT"));
        let test = if is && self.take("MISSING") {
            let Operand::Of(Source::Path(path)) = operand else { return Err(self.error_at(begin, "expected a name")) };
            Test::NotExists(path)
        } else if is {
            let named = TYPES.into_iter().find(|(name, _)| self.take(name));
            let unknown = || self.error("expected MISSING, NULL, STRING, NUMERIC, BLOB, BOOLEAN, LIST or STRUCT");
            let (_, expected) = named.ok_or_else(unknown)?;
            Test::HasType { operand, expected }
        } else if self.take("BETWEEN") {
            let lower = self.operand()?;
            self.expect("AND")?;
            Test::Between { operand, lower, upper: self.operand()? }
        } else if self.take("IN") {
            let closing = if self.take("(") { ")" } else { self.expect("[").map(|()| "]")? };
            let alternatives = self.separated(",", Self::operand)?;
            self.expect(closing)?;
            Test::In { operand, alternatives }
        } else {
            return Err(self.error("expected a comparison"));
        };
        Ok(if not { negated(test.into()) } else { test.into() })
    }
}

/// The expression language has no `NOT NOT`.
fn negated(condition: Condition) -> Condition {
    match condition {
        Condition::Not(inner) => *inner,
        other => Condition::Not(Box::new(other)),
    }
}
