//! Finds the functions of a template that handle the streams of tables.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use serde_json::Value;
use slipring_item::TableName;

use super::arns::{self, StandIns};
use super::settings::{Settings, Spelling};
use crate::seed::allowance::Allowance;
use crate::seed::intrinsics::Resolver;
use crate::seed::serverless::{ServiceFunction, ServiceFunctions};
use crate::seed::unknown::{Supplied, Unresolved, text_of};

/// CloudFormation's limit for a logical id. The name of a function is shorter still.
const NAME_CHARS_MAX: usize = 255;

/// A mapping may name an alias, which names a version, which names the function.
const REFERENCES_MAX: usize = 3;

/// A mapping with one of these properties reads from Kafka or DocumentDB.
const OF_OTHER_SOURCES: [&str; 2] = ["Topics", "DocumentDBEventSourceConfig"];

/// One function with one stream.
pub(super) struct Handler {
    /// The function's logical id, or its key in a `serverless.yml`.
    pub(super) label: String,
    /// The name under which a local tool serves the function, or why it cannot be called.
    pub(super) function: Result<String, String>,
    /// The stream's table, or why that is unknown.
    pub(super) table: Result<TableName, String>,
    pub(super) settings: Settings,
}

/// The stream handlers of all templates of a seed.
#[derive(Default)]
pub(in crate::seed) struct Handlers {
    pub(super) found: Vec<Handler>,
    /// Names what else may consume a stream, and is never called.
    pub(super) warnings: Vec<String>,
}

struct Function<'a> {
    label: &'a str,
    /// Its name on AWS. Serverless's tool serves it under that name, and SAM's under its label.
    deployed_name: &'a Value,
    timeout: &'a Value,
    condition: &'a Value,
    spelling: Spelling,
}

/// The functions of a template by their logical ids.
type Functions<'a> = BTreeMap<&'a str, Function<'a>>;

struct Finder<'a> {
    /// Evaluates conditions and settings.
    resolver: Resolver<'a>,
    /// Evaluates references to resources.
    linker: Resolver<'a>,
    functions: &'a Functions<'a>,
    /// The logical ids of the functions by their names on AWS. Few templates need it.
    ids: OnceCell<BTreeMap<String, &'a str>>,
}

impl Handlers {
    /// Adds the handlers of a template. `tables` has the name of each table by its logical id.
    pub(in crate::seed) fn add(
        &mut self,
        template: &Value,
        service: &ServiceFunctions,
        tables: &BTreeMap<String, String>,
        supplied: &Supplied,
    ) {
        let functions = functions_of(template, service);
        let stand_ins = arns::stand_ins(template, tables, functions.keys().copied());
        let resolver = Resolver { template, supplied, stand_ins: &StandIns::new(), allowance: &Allowance::default() };
        let linker = Resolver { stand_ins: &stand_ins, ..resolver };
        let finder = Finder { resolver, linker, functions: &functions, ids: OnceCell::new() };
        for (id, resource) in template["Resources"].as_object().into_iter().flatten() {
            match resource["Type"].as_str() {
                Some("AWS::Serverless::Function") => self.found.extend(finder.events_of_sam(id, resource)),
                Some("AWS::Lambda::EventSourceMapping") => self.found.extend(finder.mapping(id, resource)),
                Some("AWS::Pipes::Pipe") if finder.is_pipe_from_table(resource) => {
                    self.warnings.push(format!("{id} is not applied, because the node does not support Pipes"));
                }
                _ => {}
            }
        }
        for function in service.functions.values() {
            self.found.extend(finder.events_of_serverless(function));
        }
        for (part, why) in &service.unreadable {
            self.warnings.push(format!("{part} is not expanded, so any stream handlers in it are not called: {why}"));
        }
    }
}

fn functions_of<'a>(template: &'a Value, service: &'a ServiceFunctions) -> Functions<'a> {
    let mut functions = Functions::new();
    for (id, resource) in template["Resources"].as_object().into_iter().flatten() {
        let properties = &resource["Properties"];
        let timeout = match resource["Type"].as_str() {
            Some("AWS::Serverless::Function") if properties["Timeout"].is_null() => {
                &template["Globals"]["Function"]["Timeout"]
            }
            Some("AWS::Serverless::Function" | "AWS::Lambda::Function") => &properties["Timeout"],
            _ => continue,
        };
        let (deployed_name, condition) = (&properties["FunctionName"], &resource["Condition"]);
        let spelling = Spelling::CloudFormation;
        functions.insert(id, Function { label: id, deployed_name, timeout, condition, spelling });
    }
    functions.extend(service.functions.iter().map(|(id, function)| (id.as_str(), Function::of(function))));
    functions
}

impl<'a> Function<'a> {
    fn of(function: &'a ServiceFunction) -> Self {
        let ServiceFunction { key, name, timeout, condition, .. } = function;
        Self { label: key, deployed_name: name, timeout, condition, spelling: Spelling::Serverless }
    }
}

impl<'a> Finder<'a> {
    fn events_of_sam(&self, id: &str, resource: &Value) -> Vec<Handler> {
        let Some(function) = self.functions.get(id) else { return Vec::new() };
        let events = resource["Properties"]["Events"].as_object().into_iter().flat_map(|events| events.values());
        let streams = events.filter(|event| event["Type"] == "DynamoDB").map(|event| &event["Properties"]);
        let handler = |properties: &Value| {
            let table = self.table_of(&properties["Stream"])?;
            Some(self.handler(function, table, properties, Spelling::CloudFormation))
        };
        streams.filter_map(handler).collect()
    }

    fn events_of_serverless(&self, function: &ServiceFunction) -> Vec<Handler> {
        let handler = |stream: &Value| {
            let table = self.table_of(stream.get("arn").unwrap_or(stream))?;
            Some(self.handler(&Function::of(function), table, stream, Spelling::Serverless))
        };
        function.streams.iter().filter(|stream| stream["type"] != "kinesis").filter_map(handler).collect()
    }

    fn mapping(&self, id: &str, resource: &Value) -> Option<Handler> {
        let properties = &resource["Properties"];
        let table = self.table_of(properties.get("EventSourceArn")?)?;
        let is_queue = properties["StartingPosition"].is_null();
        if table.is_err() && (is_queue || OF_OTHER_SOURCES.iter().any(|name| properties.get(name).is_some())) {
            return None;
        }
        let mut handler = match self.function_of(&properties["FunctionName"]) {
            Ok(function) => self.handler(function, table, properties, Spelling::CloudFormation),
            Err(why) => {
                let settings = Settings::read(properties, &Value::Null, Spelling::CloudFormation, self.resolver);
                Handler { label: shortened(id), function: Err(why), table, settings }
            }
        };
        self.apply_condition(&resource["Condition"], &mut handler);
        Some(handler)
    }

    fn is_pipe_from_table(&self, resource: &Value) -> bool {
        let properties = &resource["Properties"];
        let has_parameters = properties["SourceParameters"].get("DynamoDBStreamParameters").is_some();
        has_parameters || matches!(self.table_of(&properties["Source"]), Some(Ok(_)))
    }

    fn handler(
        &self,
        function: &Function<'_>,
        table: Result<TableName, String>,
        properties: &Value,
        spelling: Spelling,
    ) -> Handler {
        let name = match function.spelling {
            Spelling::CloudFormation => Ok(shortened(function.label)),
            Spelling::Serverless => self.text_of(function.deployed_name, "name").map(|name| shortened(&name)),
        };
        let settings = Settings::read(properties, function.timeout, spelling, self.resolver);
        let mut handler = Handler { label: shortened(function.label), function: name, table, settings };
        self.apply_condition(function.condition, &mut handler);
        handler
    }

    fn apply_condition(&self, condition: &Value, handler: &mut Handler) {
        let is_ruled_out = !handler.settings.is_enabled && handler.function.is_err();
        if condition.is_null() || is_ruled_out {
            return;
        }
        match self.resolver.condition(condition).map_err(Unresolved::into_reason) {
            Ok(true) => {}
            Ok(false) => {
                handler.function = Err("its condition is false".to_owned());
                handler.settings.is_enabled = false;
            }
            Err(why) => handler.function = Err(format!("its condition cannot be resolved: {why}")),
        }
    }

    /// Returns `None` if the source belongs to another service, such as Kinesis or SQS.
    fn table_of(&self, source: &Value) -> Option<Result<TableName, String>> {
        let arn = match self.text_of(source, "stream") {
            Ok(arn) => arn,
            Err(why) => return Some(Err(why)),
        };
        if arns::service_in(&arn).is_some_and(|service| service != "dynamodb") {
            return None;
        }
        let table = arns::table_in(&arn).and_then(|name| TableName::new(name).ok());
        let form = "arn:aws:dynamodb:REGION:ACCOUNT:table/NAME/stream/LABEL";
        Some(table.ok_or_else(|| format!("its stream is `{arn:.200}`, which does not have the form {form}")))
    }

    /// Follows the `FunctionName` of a mapping.
    fn function_of(&self, reference: &Value) -> Result<&'a Function<'a>, String> {
        let mut reference = reference;
        for _ in 0..REFERENCES_MAX {
            let text = self.text_of(reference, "function")?;
            let name = arns::function_in(&text);
            let resource = &self.linker.template["Resources"][name];
            if !arns::is_alias(resource) {
                let function = self.functions.get(name).or_else(|| self.functions.get(self.ids().get(name)?));
                return function.ok_or_else(|| format!("its function `{name:.200}` is not in the template"));
            }
            reference = &resource["Properties"]["FunctionName"];
        }
        Err("its aliases lead to no function".to_owned())
    }

    fn ids(&self) -> &BTreeMap<String, &'a str> {
        self.ids.get_or_init(|| {
            let named = self.functions.iter().filter(|(_, function)| !function.deployed_name.is_null());
            named.filter_map(|(id, function)| Some((self.text_of(function.deployed_name, "name").ok()?, *id))).collect()
        })
    }

    fn text_of(&self, value: &Value, what: &str) -> Result<String, String> {
        match self.linker.value_of(value) {
            Ok(Value::Null) => Err(format!("it has no {what}")),
            Ok(value) => Ok(text_of(&value)),
            Err(why) => Err(format!("its {what} cannot be resolved: {why}")),
        }
    }
}

fn shortened(name: &str) -> String {
    name.chars().take(NAME_CHARS_MAX).collect()
}
