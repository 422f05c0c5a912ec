//! Evaluates CloudFormation's intrinsic functions, with each parameter at its default.

use serde_json::{Map, Value};

/// Conditions may refer to each other, also in a circle.
const CONDITION_DEPTH_MAX: usize = 16;

/// Says what only a deployment could know.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unresolved(pub(super) String);

#[derive(Clone, Copy)]
pub(super) struct Resolver<'a> {
    template: &'a Value,
    condition_depth: usize,
}

impl<'a> Resolver<'a> {
    pub(super) fn new(template: &'a Value) -> Self {
        Self { template, condition_depth: 0 }
    }

    /// `AWS::NoValue` resolves to null, which lists and objects leave out.
    pub(super) fn resolve(self, value: &Value) -> Result<Value, Unresolved> {
        match value {
            Value::Array(elements) => {
                let mut resolved = elements.iter().map(|it| self.resolve(it)).collect::<Result<Vec<_>, _>>()?;
                resolved.retain(|element| !element.is_null());
                Ok(resolved.into())
            }
            Value::Object(members) => match members.iter().next() {
                Some((name, argument)) if members.len() == 1 && is_function(name) => self.call(name, argument),
                _ => self.resolve_members(members),
            },
            Value::String(text) if text.contains("${") || text.contains("{{resolve:") => {
                Err(Unresolved(format!("{text:?} has a variable")))
            }
            value => Ok(value.clone()),
        }
    }

    fn resolve_members(self, members: &Map<String, Value>) -> Result<Value, Unresolved> {
        let mut resolved = Map::new();
        for (name, value) in members {
            resolved.insert(name.clone(), self.resolve(value)?);
        }
        resolved.retain(|_, value| !value.is_null());
        Ok(resolved.into())
    }

    pub(super) fn condition(self, name: &Value) -> Result<bool, Unresolved> {
        if self.condition_depth >= CONDITION_DEPTH_MAX {
            return Err(Unresolved(format!("the condition {name} refers to itself")));
        }
        let deeper = Self { condition_depth: self.condition_depth + 1, ..self };
        let value = deeper.resolve(&self.template["Conditions"][text_of(name)])?;
        value.as_bool().ok_or_else(|| Unresolved(format!("there is no condition {name}")))
    }

    fn call(self, function: &str, argument: &Value) -> Result<Value, Unresolved> {
        match (function, argument) {
            ("Ref", Value::String(name)) => self.reference(name),
            ("Condition", name) => self.condition(name).map(Value::Bool),
            // Only the chosen branch has to be resolved.
            ("Fn::If", _) => self.resolve(if self.condition(&argument[0])? { &argument[1] } else { &argument[2] }),
            ("Fn::Sub", Value::String(text)) => self.substitute(text, &Value::Null),
            ("Fn::Sub", _) => self.substitute(&text_of(&argument[0]), &self.resolve(&argument[1])?),
            _ => {
                let arguments = self.resolve(argument)?;
                let result = arguments.as_array().and_then(|arguments| self.apply(function, arguments));
                result.ok_or_else(|| Unresolved(format!("{function} of {arguments} has no value here")))
            }
        }
    }

    fn apply(self, function: &str, arguments: &[Value]) -> Option<Value> {
        Some(match (function, arguments) {
            ("Fn::Equals", [left, right]) => (text_of(left) == text_of(right)).into(),
            ("Fn::Not", [Value::Bool(holds)]) => (!holds).into(),
            ("Fn::And", all) => all.iter().all(|holds| holds == true).into(),
            ("Fn::Or", all) => all.iter().any(|holds| holds == true).into(),
            ("Fn::Join", [Value::String(separator), Value::Array(parts)]) => {
                parts.iter().map(text_of).collect::<Vec<_>>().join(separator).into()
            }
            ("Fn::Split", [Value::String(separator), Value::String(text)]) => text.split(separator.as_str()).collect(),
            ("Fn::Select", [index, Value::Array(choices)]) => {
                let index: usize = text_of(index).parse().ok()?;
                choices.get(index)?.clone()
            }
            ("Fn::FindInMap", [map, first, second]) => {
                self.template["Mappings"][text_of(map)][text_of(first)].get(text_of(second))?.clone()
            }
            _ => return None,
        })
    }

    fn reference(self, name: &str) -> Result<Value, Unresolved> {
        let parameter = &self.template["Parameters"][name];
        // The default of such a parameter is only the path of its value.
        let is_in_aws = text_of(&parameter["Type"]).starts_with("AWS::SSM::");
        match parameter.get("Default") {
            _ if name == "AWS::NoValue" => Ok(Value::Null),
            Some(default) if !is_in_aws => Ok(default.clone()),
            None if parameter.is_object() => Err(Unresolved(format!("the parameter {name} has no Default"))),
            _ => Err(Unresolved(format!("only a deployment knows {name}"))),
        }
    }

    fn substitute(self, text: &str, variables: &Value) -> Result<Value, Unresolved> {
        let mut result = String::new();
        let mut rest = text;
        while let Some((before, opened)) = rest.split_once("${")
            && let Some((name, after)) = opened.split_once('}')
        {
            let value = match (name.strip_prefix('!'), variables.get(name)) {
                (Some(literal), _) => format!("${{{literal}}}"),
                (None, Some(value)) => text_of(value),
                (None, None) => text_of(&self.reference(name)?),
            };
            result.push_str(before);
            result.push_str(&value);
            rest = after;
        }
        result.push_str(rest);
        Ok(result.into())
    }
}

fn is_function(name: &str) -> bool {
    name == "Ref" || name == "Condition" || name.starts_with("Fn::")
}

/// CloudFormation treats all scalars as strings.
fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Resolver, Unresolved};
    use crate::seed::yaml;

    const TEMPLATE: &str = "
        Parameters: {Stage: {Default: dev}, Units: {Default: 5}, Owner: {Type: String}}
        Mappings: {Sizes: {dev: {Read: 7}}}
        Conditions:
          IsProd: !Equals [!Ref Stage, prod]
          IsSmall: !And [!Not [!Condition IsProd], !Equals [!Ref Units, '5']]
          Circle: !Or [!Condition Circle]
    ";

    fn resolve(text: &str) -> Result<Value, Unresolved> {
        Resolver::new(&yaml::parse(TEMPLATE).unwrap()).resolve(&yaml::parse(text).unwrap())
    }

    #[test]
    fn functions_take_the_defaults_of_parameters() {
        for (text, expected) in [
            ("!Sub '${Stage}-${Units}-${!x}.'", json!("dev-5-${x}.")),
            ("!Sub ['${a}', {a: !Ref Stage}]", json!("dev")),
            ("!Join ['_', [orders, !Select [1, !Split [',', 'a,b']]]]", json!("orders_b")),
            ("!FindInMap [Sizes, !Ref Stage, Read]", json!(7)),
            ("!If [IsSmall, small, !Ref Owner]", json!("small")),
            ("[1, !If [IsProd, 2, !Ref 'AWS::NoValue'], {a: !Ref 'AWS::NoValue'}]", json!([1, {}])),
        ] {
            assert_eq!(resolve(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn what_cannot_be_resolved_is_named() {
        for (text, expected) in [
            ("!Ref Owner", "Owner has no Default"),
            ("!Sub '${AWS::StackName}-orders'", "knows AWS::StackName"),
            ("'{{resolve:ssm:name}}'", "resolve:ssm"),
            ("!ImportValue name", "Fn::ImportValue"),
            ("!If [Circle, 1, 2]", "refers to itself"),
            ("!If [Missing, 1, 2]", "no condition \"Missing\""),
            ("${self:custom.table}", "self:custom.table"),
        ] {
            let Unresolved(reason) = resolve(text).unwrap_err();
            assert!(reason.contains(expected), "{text}: {reason}");
        }
    }
}
