//! Reads YAML as JSON. CloudFormation's short forms, such as `!Sub`, become their long forms.

use serde_json::{Value, json};
use yaml_serde::Value as Yaml;

pub(super) fn parse(text: &str) -> Result<Value, yaml_serde::Error> {
    let mut document: Yaml = yaml_serde::from_str(text)?;
    document.apply_merge()?;
    Ok(to_json(document))
}

fn to_json(yaml: Yaml) -> Value {
    match yaml {
        Yaml::Null => Value::Null,
        Yaml::Bool(value) => value.into(),
        Yaml::Number(number) => number.as_i64().map_or_else(|| number.to_string().into(), Value::from),
        Yaml::String(text) => text.into(),
        Yaml::Sequence(elements) => elements.into_iter().map(to_json).collect(),
        Yaml::Mapping(members) => members.into_iter().map(|(key, value)| (to_name(key), to_json(value))).collect(),
        Yaml::Tagged(tagged) => {
            let function = match tagged.tag.to_string().trim_start_matches('!') {
                name @ ("Ref" | "Condition") => name.to_owned(),
                name => format!("Fn::{name}"),
            };
            json!({function: to_json(tagged.value)})
        }
    }
}

fn to_name(key: Yaml) -> String {
    match key {
        Yaml::String(name) => name,
        other => to_json(other).to_string(),
    }
}
