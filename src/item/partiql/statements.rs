//! The grammar of whole statements.

use std::collections::BTreeSet;

use super::tokens::{Cursor, Parsed, StatementError, Token};
use super::{Returning, Select, Statement, Verb, column_name};
use crate::expression::{Addend, DocumentPath, Members, SetOperand, SetValue, Update, UpdateStyle};
use crate::value::AttributeValue;

impl Statement {
    /// Parses a statement, in which each `?` stands for the next of the parameters.
    pub fn parse(text: &str, parameters: &[AttributeValue]) -> Parsed<Self> {
        let mut cursor = Cursor::new(text, parameters)?;
        let statement = cursor.statement()?;
        cursor.take(";");
        match cursor.peek(0) {
            Token::End => Ok(statement),
            _ if cursor.is_at("LIMIT") => {
                Err(cursor.error("use the parameter Limit or the command `sql \"STATEMENT\" --limit N`, not LIMIT"))
            }
            _ => Err(cursor.error("expected the end of the statement")),
        }
    }
}

impl Cursor<'_> {
    fn statement(&mut self) -> Parsed<Statement> {
        if self.take("SELECT") {
            self.select()
        } else if self.take("INSERT") {
            self.insert()
        } else if self.take("UPDATE") {
            let (table, update, condition) = (self.written_table()?, self.update()?, self.where_clause()?);
            Ok(Statement { table, condition, verb: Verb::Update(update, self.returning()?) })
        } else if self.take("FROM") {
            let (table, condition, update) = (self.written_table()?, self.where_clause()?, self.update()?);
            Ok(Statement { table, condition, verb: Verb::Update(update, self.returning()?) })
        } else if self.take("DELETE") {
            self.delete()
        } else if self.take_call("EXISTS") {
            self.expect("SELECT")?;
            self.columns()?;
            let statement =
                Statement { table: self.written_table()?, condition: self.where_clause()?, verb: Verb::Exists };
            self.expect(")").map(|()| statement)
        } else {
            Err(self.error("expected SELECT, INSERT, UPDATE, DELETE or EXISTS"))
        }
    }

    fn written_table(&mut self) -> Parsed<String> {
        let table = self.name()?;
        if self.is_at(".") { Err(self.error("only a SELECT can name an index")) } else { Ok(table) }
    }

    /// Also skips the `FROM` behind them.
    fn columns(&mut self) -> Parsed<Vec<DocumentPath>> {
        let columns = if self.take("*") { Vec::new() } else { self.separated(",", Self::path)? };
        self.expect("FROM")?;
        let mut names = BTreeSet::new();
        match columns.iter().map(column_name).find(|name| !names.insert(name.clone())) {
            Some(name) => Err(StatementError::DuplicateColumn(name)),
            None => Ok(columns),
        }
    }

    fn select(&mut self) -> Parsed<Statement> {
        let (columns, table) = (self.columns()?, self.name()?);
        let index = if self.take(".") { Some(self.name()?) } else { None };
        let (condition, mut order) = (self.where_clause()?, Vec::new());
        if self.take("ORDER") {
            self.expect("BY")?;
            order = self.separated(",", |term| Ok((term.name()?, !term.take("ASC") && term.take("DESC"))))?;
        }
        Ok(Statement { table, condition, verb: Verb::Select(Select { index, columns, order }) })
    }

    fn insert(&mut self) -> Parsed<Statement> {
        self.expect("INTO")?;
        let table = self.written_table()?;
        self.expect("VALUE")?;
        let begin = self.offset();
        let AttributeValue::M(item) = self.value()? else { return Err(self.error_at(begin, "expected an item")) };
        Ok(Statement { table, condition: None, verb: Verb::Insert(item.into_iter().collect()) })
    }

    fn delete(&mut self) -> Parsed<Statement> {
        self.expect("FROM")?;
        let (table, condition, begin) = (self.written_table()?, self.where_clause()?, self.offset());
        match self.returning()? {
            Some(Returning { only_modified, is_new }) if only_modified || is_new => {
                Err(self.error_at(begin, "a DELETE can only have RETURNING ALL OLD *"))
            }
            returning => Ok(Statement { table, condition, verb: Verb::Delete(returning) }),
        }
    }

    fn returning(&mut self) -> Parsed<Option<Returning>> {
        if !self.take("RETURNING") {
            return Ok(None);
        }
        let returning =
            Returning { only_modified: self.either("MODIFIED", "ALL")?, is_new: self.either("NEW", "OLD")? };
        self.expect("*").map(|()| Some(returning))
    }

    /// Skips one of two keywords, and returns whether it was the first.
    fn either(&mut self, first: &str, second: &str) -> Parsed<bool> {
        let is_first = self.take(first);
        if is_first || self.take(second) {
            Ok(is_first)
        } else {
            Err(self.error(&format!("expected {first} or {second}")))
        }
    }

    /// The update passes the checks of an update expression, such as that no paths overlap.
    fn update(&mut self) -> Parsed<Update> {
        let (begin, mut update) = (self.offset(), Update::nothing(UpdateStyle::Expression));
        loop {
            if self.either("SET", "REMOVE")? {
                self.separated(",", |assignment| assignment.assignment(&mut update))?;
            } else {
                update.removes.extend(self.separated(",", Self::path)?);
            }
            if !self.is_at("SET") && !self.is_at("REMOVE") {
                break;
            }
        }
        let printed = update.print();
        Update::parse(&printed.text, &mut printed.placeholders())
            .map_err(|error| self.error_at(begin, &error.to_string()))
    }

    fn assignment(&mut self, update: &mut Update) -> Parsed<()> {
        let path = self.path()?;
        self.expect("=")?;
        if self.take_call("set_add") {
            let members = self.members_for(&path)?;
            update.adds.push((path, Addend::Members(members)));
        } else if self.take_call("set_delete") {
            let members = self.members_for(&path)?;
            update.deletes.push((path, members));
        } else {
            update.sets.push((path, self.set_value()?));
        }
        Ok(())
    }

    /// Parses the arguments of `set_add` or `set_delete`.
    fn members_for(&mut self, path: &DocumentPath) -> Parsed<Members> {
        let begin = self.offset();
        if self.path()? != *path {
            return Err(self.error_at(begin, "expected the attribute that is set"));
        }
        self.expect(",")?;
        let begin = self.offset();
        let members = Members::try_from(self.value()?).map_err(|error| self.error_at(begin, &error.to_string()))?;
        self.expect(")").map(|()| members)
    }

    fn set_value(&mut self) -> Parsed<SetValue> {
        if self.take_call("list_append") {
            let first = self.set_operand()?;
            self.expect(",")?;
            let second = self.set_operand()?;
            return self.expect(")").map(|()| SetValue::Appended(first, second));
        }
        let first = self.set_operand()?;
        Ok(if self.take("+") {
            SetValue::Sum(first, self.set_operand()?)
        } else if self.take("-") {
            SetValue::Difference(first, self.set_operand()?)
        } else {
            SetValue::Of(first)
        })
    }

    fn set_operand(&mut self) -> Parsed<SetOperand> {
        if !self.take_call("if_not_exists") {
            return Ok(SetOperand { first_of: Vec::new(), otherwise: self.source()? });
        }
        let first_of = vec![self.path()?];
        self.expect(",")?;
        let otherwise = self.source()?;
        self.expect(")").map(|()| SetOperand { first_of, otherwise })
    }
}
