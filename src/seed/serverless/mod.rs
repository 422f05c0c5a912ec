//! Turns a `serverless.yml` into the CloudFormation template that Serverless would deploy, as far
//! as its own resources go, and reads its functions.

mod functions;
mod syntax;
#[cfg(test)]
mod tests;
mod variables;

use std::cell::RefCell;

use serde_json::{Value, json};

use super::allowance::{Allowance, Unbounded};
use super::unknown::{MARK, Supplied, reason_of};
pub(super) use functions::{ServiceFunction, ServiceFunctions};
use variables::{Included, Variables};

/// Returns the template of a document, with its variables expanded, or `None` if it has none.
///
/// A plain template is expanded too, because it may be written for a `serverless.yml` to include.
/// `read` gets the path of each included file once, and returns `None` if there is no such file.
pub(super) fn template_of(
    document: &Value,
    supplied: &Supplied,
    read: impl FnMut(&str) -> Result<Option<Value>, String>,
) -> Result<Option<Value>, Unbounded> {
    if is_service(document) {
        with_variables(Some(document), supplied, read, |variables| merged_resources(document, variables)).map(Some)
    } else if document.get("Resources").is_some() {
        with_variables(None, supplied, read, |variables| variables.expand(document)).map(Some)
    } else {
        Ok(None)
    }
}

/// Returns the functions of a document, which has none unless it is a `serverless.yml`.
pub(super) fn functions_of(
    document: &Value,
    supplied: &Supplied,
    read: impl FnMut(&str) -> Result<Option<Value>, String>,
) -> ServiceFunctions {
    if !is_service(document) {
        return ServiceFunctions::default();
    }
    let Ok(functions) = with_variables(Some(document), supplied, read, |variables| {
        Ok::<_, !>(ServiceFunctions::read(&document["functions"], variables))
    });
    functions
}

fn is_service(document: &Value) -> bool {
    document.get("resources").is_some() || document.get("service").is_some()
}

/// Repeats `expand` until all files that it asks for have been read.
fn with_variables<T, E>(
    service: Option<&Value>,
    supplied: &Supplied,
    mut read: impl FnMut(&str) -> Result<Option<Value>, String>,
    expand: impl Fn(&Variables<'_>) -> Result<T, E>,
) -> Result<T, E> {
    let (allowance, wanted, mut included) = (Allowance::default(), RefCell::default(), Included::new());
    // Included files may include others, so each round gets one level further.
    loop {
        let variables = Variables { service, included: &included, wanted: &wanted, supplied, allowance: &allowance };
        let expanded = expand(&variables)?;
        let paths = wanted.take();
        if paths.is_empty() {
            return Ok(expanded);
        }
        for path in paths {
            let content = read(&path);
            included.insert(path, content);
        }
    }
}

/// `resources` is one template, or a list of them that share their sections.
fn merged_resources(service: &Value, variables: &Variables<'_>) -> Result<Value, Unbounded> {
    let parameters = json!({
        "AWS::Region": {"Default": "${aws:region}"},
        "AWS::StackName": {"Default": "${self:provider.stackName, '${self:service}-${sls:stage}'}"},
    });
    let mut template = json!({"Parameters": variables.expand(&parameters)?, "Resources": {}});
    let parts = match variables.expand(&service["resources"])? {
        Value::Array(parts) => parts,
        part => vec![part],
    };
    for (at, part) in parts.into_iter().enumerate() {
        match unusable(&part).or_else(|| unusable(&part["Resources"])) {
            // It stands in as a resource, so that a warning names it.
            Some(reason) => template["Resources"][format!("resources[{at}]")] = json!({MARK: reason}),
            None => merge(&mut template, part),
        }
    }
    let extensions = template["extensions"].take();
    for (id, extension) in extensions.as_object().into_iter().flatten() {
        extend(&mut template["Resources"], id, extension);
    }
    Ok(template)
}

fn unusable(section: &Value) -> Option<String> {
    let is_mapping = section.is_object() || section.is_null();
    reason_of(section).or((!is_mapping).then_some("it is not a mapping")).map(str::to_owned)
}

/// Merges mappings at every depth. Any other value replaces the earlier one.
fn merge(earlier: &mut Value, later: Value) {
    match (earlier, later) {
        (Value::Object(members), Value::Object(later)) => {
            for (name, value) in later {
                merge(members.entry(name).or_insert(Value::Null), value);
            }
        }
        (_, Value::Null) => {}
        (earlier, later) => *earlier = later,
    }
}

/// An extension replaces whole properties of a resource, or its condition.
fn extend(resources: &mut Value, id: &str, extension: &Value) {
    let Some(Value::Object(resource)) = resources.get_mut(id) else { return };
    if let Some(condition) = extension.get("Condition") {
        resource.insert("Condition".to_owned(), condition.clone());
    }
    if let Value::Object(properties) = resource.entry("Properties").or_insert(json!({})) {
        properties.extend(extension["Properties"].as_object().cloned().unwrap_or_default());
    }
}
