//! Reads a policy. Whatever is not wholly understood is refused, because skipping a part of a
//! policy can grant what its author has forbidden.

use std::collections::{BTreeMap, BTreeSet};

use super::json::Json;
use super::pattern::Pattern;
use super::statement::{Effect, Selection, Statement, StatementName};

const VERSIONS: [&str; 2] = ["2012-10-17", "2008-10-17"];

const SERVICE: &str = "dynamodb";

/// An error quotes this many characters of a policy.
const QUOTED_CHARS_MAX: usize = 120;

type Members<'a> = BTreeMap<&'a str, &'a Json>;

/// The error is a sentence that names `file`.
pub(super) fn statements(file: &str, text: &str) -> Result<Vec<Statement>, String> {
    let json: Json = serde_json::from_str(text).map_err(|error| format!("{file} is not JSON: {error}"))?;
    let listed = statements_in(&json).map_err(|reason| format!("{file} {reason}"))?;
    let mut statements = Vec::new();
    for (number, json) in (1..).zip(listed) {
        let name = StatementName { file: file.to_owned(), number, sid: sid_of(json) };
        statements.push(statement(name.clone(), json).map_err(|reason| format!("{name} {reason}"))?);
    }
    Ok(statements)
}

fn statements_in(policy: &Json) -> Result<&[Json], String> {
    let members = members_of(policy, &["Version", "Id", "Statement"])?;
    match members.get("Version") {
        Some(Json::Text(version)) if VERSIONS.contains(&version.as_str()) => {}
        Some(_) => return Err(format!("has another `Version` than \"{}\"", VERSIONS[0])),
        None => {}
    }
    one_or_more("Statement", members.get("Statement").ok_or("has no `Statement`")?)
}

fn sid_of(statement: &Json) -> Option<String> {
    let Json::Object(members) = statement else { return None };
    members.iter().find_map(|member| match member {
        (name, Json::Text(sid)) if name == "Sid" && !sid.is_empty() => Some(quoted(sid)),
        _ => None,
    })
}

fn statement(name: StatementName, json: &Json) -> Result<Statement, String> {
    let members = members_of(json, &["Sid", "Effect", "Action", "NotAction", "Resource", "NotResource"])?;
    let effect = match members.get("Effect") {
        Some(Json::Text(effect)) if effect == "Allow" => Effect::Allow,
        Some(Json::Text(effect)) if effect == "Deny" => Effect::Deny,
        _ => return Err("needs the `Effect` \"Allow\" or \"Deny\"".to_owned()),
    };
    let (mut regions, mut accounts) = (BTreeSet::new(), BTreeSet::new());
    let actions = selection(&members, ["Action", "NotAction"], action_pattern)?;
    let resources = selection(&members, ["Resource", "NotResource"], |text| {
        let Some(arn) = Arn::parse(text)? else { return Ok(None) };
        let named = |part: &str| (!matches!(part, "" | "*")).then(|| quoted(part));
        regions.extend(named(arn.region));
        accounts.extend(named(arn.account));
        Ok(Some(Pattern::new(arn.path)))
    })?;
    Ok(Statement { name, effect, actions, resources, regions, accounts })
}

fn members_of<'a>(json: &'a Json, known: &[&str]) -> Result<Members<'a>, String> {
    let Json::Object(listed) = json else { return Err("is not a JSON object".to_owned()) };
    let mut members = Members::new();
    for (name, value) in listed {
        let complaint = match name.as_str() {
            "Condition" => "has a `Condition`, which Slipring does not evaluate".to_owned(),
            "Principal" | "NotPrincipal" => format!("has a `{name}`, but only identity policies are supported"),
            _ if !known.contains(&name.as_str()) => {
                format!("has the member `{}`, and may have only {}", quoted(name), known.join(", "))
            }
            _ if members.insert(name, value).is_some() => format!("has `{name}` twice"),
            _ => continue,
        };
        return Err(complaint);
    }
    Ok(members)
}

fn one_or_more<'a>(member: &str, json: &'a Json) -> Result<&'a [Json], String> {
    match json {
        Json::List(all) if all.is_empty() => Err(format!("has an empty `{member}`")),
        Json::List(all) => Ok(all),
        one => Ok(std::slice::from_ref(one)),
    }
}

/// `pattern_of` returns `None` for a text about another service.
fn selection(
    members: &Members<'_>,
    [plain, inverted]: [&str; 2],
    mut pattern_of: impl FnMut(&str) -> Result<Option<Pattern>, String>,
) -> Result<Selection, String> {
    let (member, json) = match (members.get(plain), members.get(inverted)) {
        (Some(json), None) => (plain, json),
        (None, Some(json)) => (inverted, json),
        _ => return Err(format!("needs either `{plain}` or `{inverted}`")),
    };
    let values: Vec<&Json> = one_or_more(member, json)?.iter().filter(|value| !is_no_value(value)).collect();
    if values.is_empty() {
        return Err(format!("has an empty `{member}`"));
    }
    let mut patterns = Vec::new();
    for value in values {
        let Json::Text(text) = value else {
            return Err(format!("has a `{member}` that is not a string: fill in what a template leaves open"));
        };
        if text.contains("${") {
            return Err(format!("has a variable in `{}`: fill it in", quoted(text)));
        }
        if !text.bytes().all(|byte| byte.is_ascii_graphic()) && !is_of_other_service(text) {
            return Err(format!("has a blank or an unusual character in `{}`", quoted(text)));
        }
        patterns.extend(pattern_of(text)?);
    }
    Ok(Selection { is_inverted: member == inverted, patterns })
}

/// The CDK lists this in place of the indexes of a table that has none.
fn is_no_value(json: &Json) -> bool {
    let Json::Object(members) = json else { return false };
    matches!(&members[..], [(name, Json::Text(value))] if name == "Ref" && value == "AWS::NoValue")
}

/// The ARN of an object in S3, for example, may have any characters.
fn is_of_other_service(text: &str) -> bool {
    matches!(Arn::parse(text), Ok(None))
}

fn is_service_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

fn action_pattern(text: &str) -> Result<Option<Pattern>, String> {
    if text == "*" {
        return Ok(Some(Pattern::new("*")));
    }
    let lowered = text.to_ascii_lowercase();
    let is_name = |name: &str| !name.is_empty() && !name.contains([':', ',']);
    match lowered.split_once(':') {
        Some((service, name)) if is_service_name(service) && is_name(name) => {
            Ok((service == SERVICE).then(|| Pattern::new(name)))
        }
        _ => Err(format!("has the action `{}`, which is not like `dynamodb:GetItem`", quoted(text))),
    }
}

/// The parts of `arn:PARTITION:dynamodb:REGION:ACCOUNT:PATH`.
struct Arn<'a> {
    region: &'a str,
    account: &'a str,
    path: &'a str,
}

impl<'a> Arn<'a> {
    /// Returns `None` for a resource of another service.
    fn parse(text: &'a str) -> Result<Option<Self>, String> {
        let mut parts: Vec<&str> = text.splitn(6, ':').collect();
        // A final `*` also stands for the parts that follow.
        if parts.last() == Some(&"*") {
            parts.resize(6, "*");
        }
        let malformed =
            || format!("has the resource `{}`, which is not like `arn:aws:dynamodb:*:*:table/orders`", quoted(text));
        let (service, region, account, path) = match parts[..] {
            [first, _, service, region, account, path] if first == "arn" || text == "*" => {
                (service, region, account, path)
            }
            _ => return Err(malformed()),
        };
        if !Pattern::new(service).matches(SERVICE) {
            let is_misspelt = !is_service_name(service) || service.eq_ignore_ascii_case(SERVICE);
            return if is_misspelt { Err(malformed()) } else { Ok(None) };
        }
        let can_match = ["table/", "global-table/"].iter().any(|kind| Pattern::new(path).matches_some_after(kind));
        if !can_match && service == SERVICE {
            return Err(malformed());
        }
        Ok(Some(Self { region, account, path }))
    }
}

fn quoted(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).flat_map(char::escape_default).collect()
}
