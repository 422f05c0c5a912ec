//! Reads the `functions` of a `serverless.yml`, as far as their `stream` events need them.
//!
//! Nothing else of a function is expanded, so a variable in its environment does not matter.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::variables::Variables;
use crate::seed::unknown::{MARK, Unresolved};

/// A function, with its variables expanded or replaced by marks.
pub(in crate::seed) struct ServiceFunction {
    pub(in crate::seed) key: String,
    pub(in crate::seed) name: Value,
    pub(in crate::seed) timeout: Value,
    pub(in crate::seed) condition: Value,
    /// The content of each `stream` event.
    pub(in crate::seed) streams: Vec<Value>,
}

#[derive(Default)]
pub(in crate::seed) struct ServiceFunctions {
    /// By the logical ids that Serverless gives them.
    pub(in crate::seed) functions: BTreeMap<String, ServiceFunction>,
    /// The parts that may hide events, each with the reason why it cannot be expanded.
    pub(in crate::seed) unreadable: BTreeMap<String, String>,
}

impl ServiceFunctions {
    /// `section` is one mapping of functions, or a list of them.
    pub(super) fn read(section: &Value, variables: &Variables<'_>) -> Self {
        let mut found = Self::default();
        match variables.open(section).as_deref() {
            Ok(Value::Array(parts)) => {
                for (at, part) in parts.iter().enumerate() {
                    found.add_part(&format!("functions[{at}]"), part, variables);
                }
            }
            _ => found.add_part("functions", section, variables),
        }
        found
    }

    fn add_part(&mut self, path: &str, part: &Value, variables: &Variables<'_>) {
        if let Err(unresolved) = self.add_functions(part, variables) {
            self.unreadable.insert(path.to_owned(), unresolved.into_reason());
        }
    }

    fn add_functions(&mut self, part: &Value, variables: &Variables<'_>) -> Result<(), Unresolved> {
        let part = variables.open(part)?;
        for (key, function) in part.as_object().into_iter().flatten() {
            variables.allowance.spend(key.len())?;
            if let Err(unresolved) = self.add_function(key, function, variables) {
                self.unreadable.insert(format!("functions.{key}"), unresolved.into_reason());
            }
        }
        Ok(())
    }

    fn add_function(&mut self, key: &str, function: &Value, variables: &Variables<'_>) -> Result<(), Unresolved> {
        let function = variables.open(function)?;
        let mut streams = Vec::new();
        let events = variables.open(&function["events"])?;
        for (at, event) in events.as_array().into_iter().flatten().enumerate() {
            variables.allowance.spend(key.len())?;
            match variables.open(event) {
                Ok(event) => streams.extend(event.get("stream").map(|stream| expand(stream, variables))),
                Err(unresolved) => {
                    self.unreadable.insert(format!("functions.{key}.events[{at}]"), unresolved.into_reason());
                }
            }
        }
        streams.retain(|stream| !stream.is_null());
        let member = |name: &str, default: Value| match expand(&function[name], variables) {
            Value::Null => expand(&default, variables),
            value => value,
        };
        let name = member("name", format!("${{self:service}}-${{sls:stage}}-{key}").into());
        let timeout = member("timeout", "${self:provider.timeout, 6}".into());
        let condition = member("condition", Value::Null);
        self.functions
            .insert(logical_id(key), ServiceFunction { key: key.to_owned(), name, timeout, condition, streams });
        Ok(())
    }
}

/// Marks a value that expands without end, like one that is unknown.
fn expand(value: &Value, variables: &Variables<'_>) -> Value {
    if value.is_null() {
        return Value::Null;
    }
    variables.expand(value).unwrap_or_else(|unbounded| json!({MARK: unbounded.to_string()}))
}

fn logical_id(key: &str) -> String {
    let mut id = key.replace('-', "Dash").replace('_', "Underscore");
    if let Some(initial) = id.get_mut(..1) {
        initial.make_ascii_uppercase();
    }
    id + "LambdaFunction"
}
