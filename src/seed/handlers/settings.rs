//! Reads the properties of an event source, as CloudFormation or as Serverless spells them.

use std::time::Duration;

use serde_json::Value;
use slipring_config::Start;
use slipring_dynamo::triggers::backlog::Policy;
use slipring_dynamo::triggers::filter::Filter;

use crate::seed::intrinsics::Resolver;
use crate::seed::unknown::{reasons_within, text_of};

/// A local tool may build or start a function during its first call.
const COLD_START: Duration = Duration::from_secs(30);

/// Lambda's default.
const FUNCTION_TIMEOUT_S: u32 = 3;

const BATCH_SIZE_MAX: u32 = 1_000;
const PARALLEL_MAX: u32 = 10;

/// A property's name in CloudFormation and in Serverless.
type Names = (&'static str, &'static str);

const UNSUPPORTED: [Names; 3] = [
    ("MaximumBatchingWindowInSeconds", "batchWindow"),
    ("TumblingWindowInSeconds", "tumblingWindowInSeconds"),
    ("DestinationConfig", "destinations"),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Spelling {
    /// Also that of SAM and the CDK.
    CloudFormation,
    Serverless,
}

/// How a handler wants to be called.
pub(super) struct Settings {
    pub(super) start: Start,
    pub(super) is_enabled: bool,
    /// No default replaces a bad filter, because the handler would get records that it must not.
    pub(super) filters: Result<Vec<Filter>, String>,
    pub(super) policy: Policy,
    pub(super) has_partial_failures: bool,
    pub(super) timeout: Duration,
    /// The properties that are not applied, each with the reason.
    pub(super) ignored: Vec<(&'static str, String)>,
}

struct Reader<'a> {
    properties: &'a Value,
    spelling: Spelling,
    resolver: Resolver<'a>,
    ignored: Vec<(&'static str, String)>,
}

impl Settings {
    /// Reads the `properties` of an event source, and the `timeout` of its function.
    pub(super) fn read(properties: &Value, timeout: &Value, spelling: Spelling, resolver: Resolver<'_>) -> Self {
        let mut reader = Reader { properties, spelling, resolver, ignored: Vec::new() };
        for names in UNSUPPORTED {
            reader.get(names, unsupported);
        }
        let start = reader.get(("StartingPosition", "startingPosition"), position);
        let is_enabled = reader.get(("Enabled", "enabled"), switch);
        let has_partial_failures = reader.get(("FunctionResponseTypes", "functionResponseType"), reports_failures);
        let timeout_s = reader.convert(reader.name(("Timeout", "timeout")), timeout, positive);
        let policy = reader.policy();
        Self {
            start: start.unwrap_or(Start::Oldest),
            is_enabled: is_enabled.unwrap_or(true),
            filters: reader.filters(),
            policy,
            has_partial_failures: has_partial_failures.unwrap_or_default(),
            timeout: Duration::from_secs(timeout_s.unwrap_or(FUNCTION_TIMEOUT_S).into()) + COLD_START,
            ignored: reader.ignored,
        }
    }
}

impl Reader<'_> {
    fn name(&self, (cloudformation, serverless): Names) -> &'static str {
        match self.spelling {
            Spelling::CloudFormation => cloudformation,
            Spelling::Serverless => serverless,
        }
    }

    /// Returns `None` if the property is missing or cannot be applied.
    fn get<T>(&mut self, names: Names, parse: fn(&Value) -> Result<T, String>) -> Option<T> {
        let (name, properties) = (self.name(names), self.properties);
        self.convert(name, &properties[name], parse)
    }

    fn convert<T>(&mut self, name: &'static str, value: &Value, parse: fn(&Value) -> Result<T, String>) -> Option<T> {
        if value.is_null() {
            return None;
        }
        let parsed = match self.resolver.value_of(value) {
            Ok(Value::Null) => return None,
            resolved => resolved.and_then(|value| parse(&value)),
        };
        parsed.map_err(|why| self.ignored.push((name, why))).ok()
    }

    fn policy(&mut self) -> Policy {
        let default_batch_size = if self.spelling == Spelling::Serverless { 10 } else { 100 };
        let batch_size = self.get(("BatchSize", "batchSize"), positive);
        let parallel = self.get(("ParallelizationFactor", "parallelizationFactor"), positive);
        let retries = self.get(("MaximumRetryAttempts", "maximumRetryAttempts"), retries);
        let max_age_s = self.get(("MaximumRecordAgeInSeconds", "maximumRecordAgeInSeconds"), age);
        let bisects = self.get(("BisectBatchOnFunctionError", "bisectBatchOnFunctionError"), switch);
        Policy {
            batch_size: batch_size.unwrap_or(default_batch_size).min(BATCH_SIZE_MAX),
            parallel: parallel.unwrap_or(1).min(PARALLEL_MAX),
            retries: retries.flatten(),
            max_age_ms: max_age_s.flatten().map(|seconds| u64::from(seconds) * 1_000),
            bisects: bisects.unwrap_or_default(),
        }
    }

    fn filters(&self) -> Result<Vec<Filter>, String> {
        let patterns = match self.spelling {
            Spelling::CloudFormation => patterns_of_criteria(&self.properties["FilterCriteria"], self.resolver)?,
            Spelling::Serverless => patterns_of_list(&self.properties["filterPatterns"])?,
        };
        patterns.iter().map(|pattern| Filter::parse(pattern)).collect()
    }
}

fn patterns_of_criteria(criteria: &Value, resolver: Resolver<'_>) -> Result<Vec<String>, String> {
    const SHAPE: &str = "FilterCriteria must have a list of Filters, each with a Pattern";
    if criteria.is_null() {
        return Ok(Vec::new());
    }
    let criteria = resolver.value_of(criteria)?;
    if criteria.is_null() || criteria.as_object().is_some_and(|members| members.is_empty()) {
        return Ok(Vec::new());
    }
    let filters = criteria["Filters"].as_array().ok_or(SHAPE)?;
    filters.iter().map(|filter| filter.get("Pattern").map(text_of).ok_or_else(|| SHAPE.to_owned())).collect()
}

/// Serverless turns its patterns into strings, so CloudFormation evaluates nothing within them.
fn patterns_of_list(patterns: &Value) -> Result<Vec<String>, String> {
    if let Some(why) = reasons_within(patterns).first() {
        return Err((*why).to_owned());
    }
    match patterns {
        Value::Null => Ok(Vec::new()),
        Value::Array(patterns) => Ok(patterns.iter().map(text_of).collect()),
        _ => Err("filterPatterns must be a list".to_owned()),
    }
}

/// Accepts only the values that turn a feature off.
fn unsupported(value: &Value) -> Result<(), String> {
    let is_off = matches!(text_of(value).as_str(), "0" | "{}");
    if is_off { Ok(()) } else { Err("the node does not support it".to_owned()) }
}

fn position(value: &Value) -> Result<Start, String> {
    match value.as_str() {
        Some("TRIM_HORIZON") => Ok(Start::Oldest),
        Some("LATEST") => Ok(Start::AfterSeed),
        _ => Err("it must be TRIM_HORIZON or LATEST".to_owned()),
    }
}

fn switch(value: &Value) -> Result<bool, String> {
    text_of(value).to_ascii_lowercase().parse().map_err(|_| "it must be true or false".to_owned())
}

fn reports_failures(value: &Value) -> Result<bool, String> {
    let types = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    if types.iter().all(|kind| kind == "ReportBatchItemFailures") {
        Ok(!types.is_empty())
    } else {
        Err("it must be ReportBatchItemFailures".to_owned())
    }
}

fn positive(value: &Value) -> Result<u32, String> {
    let number = text_of(value).parse().ok();
    number.filter(|number| *number > 0).ok_or_else(|| "it must be a positive whole number".to_owned())
}

fn retries(value: &Value) -> Result<Option<u32>, String> {
    match text_of(value).as_str() {
        "-1" => Ok(None),
        text => text.parse().map(Some).map_err(|_| "it must be a whole number, or -1 for no limit".to_owned()),
    }
}

fn age(value: &Value) -> Result<Option<u32>, String> {
    match text_of(value).as_str() {
        "-1" => Ok(None),
        _ => positive(value).map(Some),
    }
}
