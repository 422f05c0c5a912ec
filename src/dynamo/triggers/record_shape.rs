//! Checks that a filter names only fields that a stream record can have. Lambda accepts any others,
//! and then discards every record without a word.

use serde_json::Value;

const TYPES: &str = "S, N, B, BOOL, NULL, SS, NS, BS, L and M";

/// What stands at some place in a record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Record,
    Change,
    Identity,
    /// The attributes of an item or a map.
    Attributes,
    /// An attribute's value, under the name of its type.
    Typed,
    EventName,
    Text,
    Number,
    Boolean,
}

pub(super) fn check(pattern: &Value) -> Result<(), String> {
    check_at(Place::Record, "", pattern)
}

fn check_at(place: Place, name: &str, pattern: &Value) -> Result<(), String> {
    let Value::Object(fields) = pattern else { return check_values(place, name, pattern) };
    for (field, pattern) in fields {
        match pattern {
            Value::Array(choices) if field == "$or" => choices.iter().try_for_each(|it| check_at(place, name, it))?,
            _ => check_at(place.member(name, field)?, field, pattern)?,
        }
    }
    Ok(())
}

fn check_values(place: Place, name: &str, values: &Value) -> Result<(), String> {
    let mut literals = values.as_array().into_iter().flatten().filter(|value| !value.is_object());
    let has_numeric = values.as_array().into_iter().flatten().any(|value| value.get("numeric").is_some());
    match place {
        _ if has_numeric && place != Place::Number => Err(
            "`numeric` matches only ApproximateCreationDateTime and SizeBytes, because an item's numbers are strings"
                .to_owned(),
        ),
        Place::Typed => Err(format!(r#"`{name}` needs its type, as in {{"{name}": {{"S": […]}}}}"#)),
        Place::Record | Place::Change | Place::Identity | Place::Attributes => {
            Err(format!("`{name}` is an object, so name one of its fields"))
        }
        Place::EventName if !literals.all(|it| it == "INSERT" || it == "MODIFY" || it == "REMOVE") => {
            Err("`eventName` is INSERT, MODIFY or REMOVE".to_owned())
        }
        Place::Text if !literals.all(Value::is_string) => Err(format!("the values of `{name}` must be in quotes")),
        Place::EventName | Place::Text | Place::Number | Place::Boolean => Ok(()),
    }
}

impl Place {
    /// Returns the place of `field` within this one, which is called `name`.
    fn member(self, name: &str, field: &str) -> Result<Self, String> {
        Ok(match (self, field) {
            (Self::Record, "dynamodb") => Self::Change,
            (Self::Record, "userIdentity") => Self::Identity,
            (Self::Record, "eventName") => Self::EventName,
            (Self::Record, "eventID" | "eventVersion" | "eventSource" | "eventSourceARN" | "awsRegion")
            | (Self::Change, "SequenceNumber" | "StreamViewType")
            | (Self::Identity, "type" | "principalId")
            | (Self::Typed, "S" | "N" | "B" | "SS" | "NS" | "BS") => Self::Text,
            (Self::Change, "ApproximateCreationDateTime" | "SizeBytes") => Self::Number,
            (Self::Typed, "BOOL" | "NULL") => Self::Boolean,
            (Self::Change, "Keys" | "NewImage" | "OldImage") | (Self::Typed, "M") => Self::Attributes,
            (Self::Attributes, _) | (Self::Typed, "L") => Self::Typed,
            (Self::Record, _) => {
                return Err(format!(
                    "a record has no `{field}`: it has eventName, and attributes in dynamodb.NewImage"
                ));
            }
            (Self::Typed, _) => return Err(format!("`{field}` is no type of `{name}`: the types are {TYPES}")),
            _ => return Err(format!("`{name}` has no field `{field}`")),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::check;

    fn new(image: Value) -> Value {
        json!({"dynamodb": {"NewImage": image}})
    }

    #[test]
    fn a_pattern_that_no_record_can_match_is_explained() {
        for (pattern, expected) in [
            (json!({"eventname": ["INSERT"]}), "no `eventname`"),
            (json!({"$or": [{"eventName": ["INSERT"]}, {"eventName": ["DELETE"]}]}), "REMOVE"),
            (json!({"dynamodb": {"newImage": {"a": {"S": ["x"]}}}}), "no field `newImage`"),
            (json!({"dynamodb": {"OldImage": [{"exists": true}]}}), "name one of its fields"),
            (new(json!({"state": ["paid"]})), "`state` needs its type"),
            (new(json!({"address": {"city": {"S": ["Oslo"]}}})), "`city` is no type of `address`"),
            (new(json!({"total": {"N": [5]}})), "in quotes"),
        ] {
            let reason = check(&pattern).unwrap_err();
            assert!(reason.contains(expected), "{pattern}: {reason}");
        }
        let nested = json!({"lines": {"L": {"M": {"paid": {"BOOL": [true]}, "sku": {"S": [{"prefix": "a"}]}}}}});
        assert_eq!(check(&new(nested)), Ok(()));
        assert_eq!(check(&json!({"dynamodb": {"ApproximateCreationDateTime": [{"numeric": [">", 1]}]}})), Ok(()));
    }
}
