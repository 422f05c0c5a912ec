//! The meaning of whole statements.

use std::collections::BTreeSet;

use super::cursor::Cursor;
use super::error::{Mistake, Parsed, Span, StatementError};
use super::keywords::Origin;
use super::tree::{Aliased, Effect, Form, Node, Query, Returned, Write};
use super::values::{Resolver, is_path, parts, path};
use super::{Returning, Select, Statement, Verb, column_name};
use crate::expression::{DocumentPath, PathStep, Paths, Problem};
use crate::table_name::TableName;
use crate::value::AttributeValue;

impl Statement {
    /// Parses a statement as DynamoDB does. Each `?` stands for the next of the parameters.
    pub fn parse(text: &str, parameters: &[AttributeValue]) -> Result<Self, StatementError> {
        parse(text, parameters, Origin::Api)
    }

    /// Parses a statement of `slipring-admin` or the console. Fewer names need quotes there, and a
    /// table can have a name that is too short for DynamoDB.
    pub fn parse_typed(text: &str) -> Result<Self, StatementError> {
        match parse(text, &[], Origin::Typed)? {
            Self { verb: Verb::Select(Select { refusal: Some(error), .. }), .. } => Err(error),
            statement => Ok(statement),
        }
    }
}

fn parse(text: &str, parameters: &[AttributeValue], origin: Origin) -> Parsed<Statement> {
    let mut cursor = Cursor::new(text, origin)?;
    let Node { span, form } = cursor.whole()?;
    if cursor.parameters != parameters.len() {
        return Err(span.refuse(Mistake::Parameters));
    }
    let resolver = Resolver { parameters };
    match &form {
        Form::Select(query) => select(query, resolver, origin),
        Form::Write(statement) => write(statement, resolver, origin),
        Form::Call(function, arguments) if function == "exists" => match arguments.as_slice() {
            [Node { form: Form::Select(query), .. }] => exists(query, resolver, origin),
            _ => Err(span.refuse(Mistake::NoStatement(form.kind()))),
        },
        _ => Err(span.refuse(Mistake::NoStatement(form.kind()))),
    }
}

fn select(query: &Query, resolver: Resolver<'_>, origin: Origin) -> Parsed<Statement> {
    check_clauses(query)?;
    let (table, index) = source(&query.source, origin)?;
    let condition = resolver.where_clause(query.condition.as_ref())?;
    let order = query.order.iter().map(|(term, descends)| Ok((sorted_attribute(term)?, *descends)));
    let order = order.collect::<Parsed<_>>()?;
    let select = match columns(&query.columns) {
        Ok(columns) => Select { index, columns, order, refusal: None },
        Err(error) => Select { index, columns: Vec::new(), order, refusal: Some(error) },
    };
    Ok(Statement { table, condition, verb: Verb::Select(select), is_typed: origin == Origin::Typed })
}

fn exists(query: &Query, resolver: Resolver<'_>, origin: Origin) -> Parsed<Statement> {
    check_clauses(query)?;
    if let Some((term, _)) = query.order.first() {
        return Err(term.span.refuse(Mistake::Clause("ORDER BY")));
    }
    let table = table_only(&query.source, origin, Mistake::CheckOfIndex)?;
    let condition = resolver.where_clause(query.condition.as_ref())?;
    columns(&query.columns)?;
    Ok(Statement { table, condition, verb: Verb::Exists, is_typed: origin == Origin::Typed })
}

/// Refuses the parts of a query that DynamoDB lacks.
fn check_clauses(query: &Query) -> Parsed<()> {
    refuse_any(query.distinct, Mistake::Token("DISTINCT"))?;
    refuse_any(query.value, Mistake::SelectValue)?;
    refuse_any(query.join, Mistake::Join)?;
    query.further.first().map_or(Ok(()), |(clause, span)| Err(span.refuse(Mistake::Clause(clause))))
}

fn refuse_any(found: Option<Span>, mistake: Mistake) -> Parsed<()> {
    found.map_or(Ok(()), |span| Err(span.refuse(mistake)))
}

/// Returns the names of a table and its index.
fn source(Aliased { node, alias }: &Aliased, origin: Origin) -> Parsed<(String, Option<String>)> {
    refuse_any(*alias, Mistake::Alias)?;
    if !is_path(node) {
        return Err(node.span.refuse(Mistake::NoTable));
    }
    let (table, steps) = parts(node)?;
    let index = match steps.as_slice() {
        [] => None,
        [PathStep::Name(index)] => Some(index.clone()),
        [PathStep::Index(_)] => return Err(node.span.refuse(Mistake::NoTable)),
        _ => return Err(node.span.refuse(Mistake::LongSource)),
    };
    if origin == Origin::Api && !TableName::is_valid_in_dynamodb(&table) {
        return Err(node.span.refuse(Mistake::TableName));
    }
    Ok((table, index))
}

fn table_only(target: &Aliased, origin: Origin, for_index: Mistake) -> Parsed<String> {
    match source(target, origin)? {
        (table, None) => Ok(table),
        (_, Some(_)) => Err(target.node.span.refuse(for_index)),
    }
}

fn sorted_attribute(term: &Node) -> Parsed<String> {
    match term.form {
        Form::Name(_) => Ok(parts(term)?.0),
        _ => Err(term.span.refuse(Mistake::OrderTerm(term.form.kind()))),
    }
}

/// Returns no paths for `*`.
fn columns(listed: &[Aliased]) -> Parsed<Vec<DocumentPath>> {
    let (mut paths, mut names) = (Vec::new(), BTreeSet::new());
    for Aliased { node, alias } in listed.iter().filter(|column| !matches!(column.node.form, Form::Star)) {
        refuse_any(*alias, Mistake::Alias)?;
        let path = path(node)?;
        if let Some(name) = names.replace(column_name(&path)) {
            return Err(node.span.refuse(Mistake::RepeatedColumn(name)));
        }
        paths.push(path);
    }
    let mut earlier = BTreeSet::new();
    for (path, column) in paths.iter().zip(listed) {
        if let Some(problem) = clash(path, &earlier) {
            return Err(column.node.span.refuse(problem.into()));
        }
        earlier.insert(path.clone());
    }
    Ok(paths)
}

/// The earlier paths do not clash with each other, so only a neighbour can clash with this one.
fn clash(path: &DocumentPath, earlier: &BTreeSet<DocumentPath>) -> Option<Problem> {
    let neighbours = [earlier.range(..path).next_back(), earlier.range(path..).next()];
    neighbours.into_iter().flatten().find_map(|other| {
        let both = || Box::new(Paths { one: path.clone(), two: other.clone() });
        if path.contains(other) || other.contains(path) {
            Some(Problem::PathsOverlap(both()))
        } else {
            path.conflicts_with(other).then(|| Problem::PathsConflict(both()))
        }
    })
}

fn write(statement: &Write, resolver: Resolver<'_>, origin: Origin) -> Parsed<Statement> {
    let Write { target, effect, condition, returning: returned } = statement;
    let is_insert = matches!(effect, Effect::Insert(_) | Effect::InsertAll(_));
    let table = table_only(target, origin, if is_insert { Mistake::InsertIntoIndex } else { Mistake::ChangeOfIndex })?;
    let verb = match (effect, returning(returned)?) {
        (Effect::InsertAll(span), _) => return Err(span.refuse(Mistake::SeveralItems)),
        (Effect::Insert(_), Some((span, _))) => return Err(span.refuse(Mistake::ReturningOfInsert)),
        (Effect::Insert(item), None) => Verb::Insert(resolver.item(item)?),
        (Effect::Update(changes), returning) => {
            Verb::Update(resolver.update(changes, target.node.span)?, returning.map(|(_, which)| which))
        }
        (Effect::Delete, Some((span, which))) if which.only_modified || which.is_new => {
            return Err(span.refuse(Mistake::ReturningOfDelete(which.keywords())));
        }
        (Effect::Delete, returning) => Verb::Delete(returning.map(|(_, which)| which)),
    };
    let condition = resolver.where_clause(condition.as_ref())?;
    Ok(Statement { table, condition, verb, is_typed: origin == Origin::Typed })
}

fn returning(elements: &[Returned]) -> Parsed<Option<(Span, Returning)>> {
    match elements {
        [] => Ok(None),
        [Returned { span, which, column: Node { form: Form::Star, .. } }] => Ok(Some((*span, *which))),
        [only] => Err(only.column.span.refuse(Mistake::ReturnedColumn)),
        [_, second, ..] => Err(second.span.refuse(Mistake::SeveralReturnings)),
    }
}
