//! Converts the legacy parameters into expressions. They are `Expected`, `QueryFilter`,
//! `ScanFilter`, `KeyConditions`, `AttributeUpdates` and `AttributesToGet`.
//!
//! ```text
//!   attribute -> operator, values ── condition_of ──> Test, Not …   EQ NE LE LT GE GT BETWEEN IN
//!                                                                   NULL NOT_NULL CONTAINS
//!                                                                   NOT_CONTAINS BEGINS_WITH
//!   attribute -> action, value    ── update_of ─────> Update        PUT ADD DELETE
//! ```
//!
//! They can name only top-level attributes. See the DynamoDB developer guide, "Legacy conditional
//! parameters".

pub use super::comparison_operator::ComparisonOperator;
use std::collections::{BTreeMap, BTreeSet};

use super::ast::{
    Addend, Comparator, Condition, Members, Operand, SetOperand, SetValue, Source, Test, Update, UpdateStyle,
};
use super::condition::order;
use super::document_path::DocumentPath;
use super::key_condition::{KeyConditionError, KeyTerm, KeyTerms, KeyTest, SortTest, TABLE_KEY_ATTRIBUTES_MAX};
use super::legacy_error::LegacyError;
use super::projection::Projection;
use crate::value::AttributeValue;

/// How the conditions of several attributes are combined (`ConditionalOperator`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ConditionalOperator {
    /// Each must hold.
    #[default]
    And,
    /// One must hold.
    Or,
}

/// The condition on one attribute in a legacy filter or key condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LegacyCondition {
    /// The comparison to apply.
    pub operator: ComparisonOperator,
    /// The values to compare with (`AttributeValueList`).
    pub values: Vec<AttributeValue>,
}

/// The entry of `Expected` for one attribute. Fields that the request omits are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpectedAttribute {
    /// Whether the attribute must exist.
    pub exists: Option<bool>,
    /// The value that it must have, or is compared with.
    pub value: Option<AttributeValue>,
    /// The comparison to apply.
    pub operator: Option<ComparisonOperator>,
    /// The values to compare with (`AttributeValueList`).
    pub values: Option<Vec<AttributeValue>>,
}

/// What `AttributeUpdates` does to one attribute: `Action`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum UpdateAction {
    /// Sets the attribute to the value.
    #[default]
    Put,
    /// Adds the value to the attribute.
    Add,
    /// Removes the attribute, or removes the value's members from it.
    Delete,
}

/// A change of one attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttributeUpdate {
    /// The action, which defaults to PUT.
    pub action: UpdateAction,
    /// The operand of the action.
    pub value: Option<AttributeValue>,
}

impl LegacyCondition {
    fn check(&self) -> Result<(), LegacyError> {
        let operator = self.operator;
        if !operator.takes_count(self.values.len()) {
            return Err(LegacyError::ValueCount { operator });
        }
        let kinds = || self.values.iter().map(AttributeValue::type_name);
        if kinds().any(|kind| Some(kind) != kinds().next()) {
            return Err(LegacyError::MixedTypes);
        }
        if let Some(found) = kinds().find(|kind| !operator.takes_type(kind)) {
            return Err(LegacyError::ValueType { operator, found });
        }
        match self.values.as_slice() {
            [lower, upper]
                if operator == ComparisonOperator::Between
                    && order(lower, upper).is_some_and(|order| order.is_gt()) =>
            {
                Err(LegacyError::BoundOrder)
            }
            _ => Ok(()),
        }
    }

    fn condition_of(self, attribute: String) -> Result<Condition, LegacyError> {
        self.check()?;
        let operator = self.operator;
        let path = DocumentPath::attribute(attribute);
        let mut values = self.values.into_iter().map(Operand::from);
        let mut next = || values.next().ok_or(LegacyError::ValueCount { operator });
        let test = match operator {
            ComparisonOperator::NotNull => Test::Exists(path),
            ComparisonOperator::Null => Test::NotExists(path),
            ComparisonOperator::In => Test::In { operand: path.into(), alternatives: values.collect() },
            ComparisonOperator::Between => Test::Between { operand: path.into(), lower: next()?, upper: next()? },
            ComparisonOperator::BeginsWith => Test::BeginsWith { operand: path.into(), prefix: next()? },
            ComparisonOperator::Contains => Test::Contains { container: path.into(), element: next()? },
            ComparisonOperator::NotContains => {
                // Unlike NE, NOT_CONTAINS does not hold for a missing attribute.
                let contains = Test::Contains { container: path.clone().into(), element: next()? };
                let not = Condition::Not(Box::new(contains.into()));
                return Ok(Condition::All(vec![Test::Exists(path).into(), not]));
            }
            ComparisonOperator::Eq => compared(path, Comparator::Equal, next()?),
            ComparisonOperator::Ne => compared(path, Comparator::NotEqual, next()?),
            ComparisonOperator::Le => compared(path, Comparator::LessOrEqual, next()?),
            ComparisonOperator::Lt => compared(path, Comparator::Less, next()?),
            ComparisonOperator::Ge => compared(path, Comparator::GreaterOrEqual, next()?),
            ComparisonOperator::Gt => compared(path, Comparator::Greater, next()?),
        };
        Ok(test.into())
    }

    fn key_test(self) -> Result<KeyTest<AttributeValue>, LegacyError> {
        let operator = self.operator;
        let mut values = self.values.into_iter();
        let mut next = || values.next().ok_or(LegacyError::ValueCount { operator });
        Ok(KeyTest::Range(match operator {
            ComparisonOperator::Eq => SortTest::Equal(next()?),
            ComparisonOperator::Lt => SortTest::Less(next()?),
            ComparisonOperator::Le => SortTest::LessOrEqual(next()?),
            ComparisonOperator::Gt => SortTest::Greater(next()?),
            ComparisonOperator::Ge => SortTest::GreaterOrEqual(next()?),
            ComparisonOperator::Between => SortTest::Between(next()?, next()?),
            ComparisonOperator::BeginsWith => SortTest::BeginsWith(next()?),
            _ => return Ok(KeyTest::NotIndexable),
        }))
    }
}

fn compared(path: DocumentPath, comparator: Comparator, right: Operand) -> Test {
    Test::Compare { left: path.into(), comparator, right }
}

impl Condition {
    /// Converts a `QueryFilter` or `ScanFilter`. Returns `None` if it is empty.
    ///
    /// # Errors
    ///
    /// [`LegacyError`] with DynamoDB's message.
    pub fn of_filter(
        filter: BTreeMap<String, LegacyCondition>,
        operator: Option<ConditionalOperator>,
    ) -> Result<Option<Self>, LegacyError> {
        let conditions = filter.into_iter().map(|(attribute, condition)| condition.condition_of(attribute));
        joined(conditions.collect::<Result<_, _>>()?, operator)
    }

    /// Converts `Expected`. Returns `None` if it is empty.
    ///
    /// # Errors
    ///
    /// [`LegacyError`] with DynamoDB's message.
    pub fn of_expected(
        expected: BTreeMap<String, ExpectedAttribute>,
        operator: Option<ConditionalOperator>,
    ) -> Result<Option<Self>, LegacyError> {
        let conditions = expected.into_iter().map(|(attribute, expected)| expected.condition_of(attribute));
        joined(conditions.collect::<Result<_, _>>()?, operator)
    }
}

fn joined(conditions: Vec<Condition>, operator: Option<ConditionalOperator>) -> Result<Option<Condition>, LegacyError> {
    match (conditions.len(), operator) {
        (0, None) => Ok(None),
        (0, Some(_)) => Err(LegacyError::NothingToJoin),
        (1, Some(_)) => Err(LegacyError::OneToJoin),
        (_, Some(ConditionalOperator::Or)) => Ok(Some(Condition::any(conditions))),
        (_, Some(ConditionalOperator::And) | None) => Ok(Some(Condition::all(conditions))),
    }
}

impl ExpectedAttribute {
    fn condition_of(self, attribute: String) -> Result<Condition, LegacyError> {
        if self.value.is_some() && self.values.is_some() {
            return Err(LegacyError::ValueAndList { attribute });
        }
        match self.operator {
            Some(_) if self.exists.is_some() => Err(LegacyError::ExistsAndOperator { attribute }),
            Some(operator) => {
                let needs_values = !matches!(operator, ComparisonOperator::Null | ComparisonOperator::NotNull);
                let values = self.values.or_else(|| self.value.map(|value| vec![value]));
                match values {
                    None if needs_values => Err(LegacyError::NoValues { operator, attribute }),
                    values => LegacyCondition { operator, values: values.unwrap_or_default() }.condition_of(attribute),
                }
            }
            None if self.values.is_some() => Err(LegacyError::ListWithoutOperator { attribute }),
            None => Self::existence(attribute, self.exists, self.value),
        }
    }

    fn existence(
        attribute: String,
        exists: Option<bool>,
        value: Option<AttributeValue>,
    ) -> Result<Condition, LegacyError> {
        match (exists, value) {
            (None | Some(true), Some(value)) => {
                let path = DocumentPath::attribute(attribute);
                Ok(compared(path, Comparator::Equal, value.into()).into())
            }
            (Some(false), None) => Ok(Test::NotExists(DocumentPath::attribute(attribute)).into()),
            (exists, None) => Err(LegacyError::ExistsWithoutValue { exists, attribute }),
            (Some(false), Some(_)) => Err(LegacyError::ValueOfNothing { attribute }),
        }
    }
}

impl KeyTerms {
    /// Converts `KeyConditions`.
    ///
    /// # Errors
    ///
    /// [`LegacyError`] for the faults that DynamoDB reports before it looks at the table.
    pub fn of_key_conditions(conditions: BTreeMap<String, LegacyCondition>) -> Result<Self, LegacyError> {
        let terms = Self::of_index_key_conditions(conditions)?;
        if terms.0.len() > TABLE_KEY_ATTRIBUTES_MAX { Err(KeyConditionError::Count.into()) } else { Ok(terms) }
    }

    /// The terms of `KeyConditions` on an index, whose key may have more than two attributes.
    #[doc(hidden)]
    pub fn of_index_key_conditions(conditions: BTreeMap<String, LegacyCondition>) -> Result<Self, LegacyError> {
        if conditions.is_empty() {
            return Err(KeyConditionError::Count.into());
        }
        conditions.values().try_for_each(LegacyCondition::check)?;
        let terms = conditions.into_iter().map(|(attribute, condition)| {
            let test = condition.key_test()?;
            Ok(KeyTerm { attribute, test })
        });
        terms.collect::<Result<_, _>>().map(Self)
    }
}

impl Update {
    /// Converts `AttributeUpdates`.
    ///
    /// # Errors
    ///
    /// [`LegacyError`] for the faults that DynamoDB reports before it looks at the item.
    pub fn of_attribute_updates(updates: BTreeMap<String, AttributeUpdate>) -> Result<Self, LegacyError> {
        let style = UpdateStyle::AttributeUpdates;
        let mut update = Self::nothing(style);
        for (attribute, AttributeUpdate { action, value }) in updates {
            let path = DocumentPath::attribute(attribute);
            match (action, value) {
                (UpdateAction::Delete, None) => update.removes.push(path),
                (UpdateAction::Put | UpdateAction::Add, None) => return Err(LegacyError::UpdateWithoutValue),
                (UpdateAction::Put, Some(value)) => update.sets.push((path, SetValue::Of(Source::Value(value).into()))),
                (UpdateAction::Add, Some(value)) => update.add(path, value)?,
                (UpdateAction::Delete, Some(value)) => {
                    let members = Members::try_from(value);
                    let members = members.map_err(|not| LegacyError::CannotDelete { found: not.found })?;
                    update.deletes.push((path, members));
                }
            }
        }
        Ok(update)
    }

    /// Unlike the ADD of an expression, the legacy ADD also accepts a list, which it appends.
    fn add(&mut self, path: DocumentPath, value: AttributeValue) -> Result<(), LegacyError> {
        match value {
            AttributeValue::N(number) => self.adds.push((path, Addend::Number(number))),
            AttributeValue::L(_) => {
                let empty = Source::Value(AttributeValue::L(Vec::new()));
                let found = SetOperand { first_of: vec![path.clone()], otherwise: empty };
                self.sets.push((path, SetValue::Appended(found, Source::Value(value).into())));
            }
            other => {
                let members = Members::try_from(other);
                let members = members.map_err(|not| LegacyError::CannotAdd { found: not.found })?;
                self.adds.push((path, Addend::Members(members)));
            }
        }
        Ok(())
    }
}

impl Projection {
    /// Converts `AttributesToGet`.
    ///
    /// # Errors
    ///
    /// [`LegacyError::DuplicateAttribute`].
    pub fn of_attributes_to_get(attributes: Vec<String>) -> Result<Self, LegacyError> {
        let mut seen = BTreeSet::new();
        if let Some(attribute) = attributes.iter().find(|attribute| !seen.insert(attribute.as_str())) {
            return Err(LegacyError::DuplicateAttribute { attribute: attribute.clone() });
        }
        Ok(Self::new(attributes.into_iter().map(DocumentPath::attribute).collect()))
    }
}

/// Tests the conversion of the legacy parameters, and every way in which they are refused.
#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};

    use super::{
        AttributeUpdate, ComparisonOperator, Condition, ConditionalOperator, ExpectedAttribute, KeyTerms,
        LegacyCondition, Projection, Update, UpdateAction,
    };
    use crate::{AttributeValue, Item, item_from_dynamodb_json, value_from_dynamodb_json};

    const INVALID: &str = "One or more parameter values were invalid: ";

    fn value(json: &Value) -> AttributeValue {
        value_from_dynamodb_json(json).unwrap()
    }

    fn values(json: &Value) -> Vec<AttributeValue> {
        json.as_array().unwrap().iter().map(value).collect()
    }

    fn item(json: Value) -> Item {
        item_from_dynamodb_json(&json).unwrap()
    }

    fn condition(operator: &str, list: Value) -> LegacyCondition {
        LegacyCondition { operator: ComparisonOperator::of_name(operator).unwrap(), values: values(&list) }
    }

    fn filter(operator: &str, list: Value) -> Result<Condition, String> {
        let filter = BTreeMap::from([("a".to_owned(), condition(operator, list))]);
        Condition::of_filter(filter, None).map(Option::unwrap).map_err(|error| error.to_string())
    }

    #[test]
    fn each_operator_matches_the_expected_items() {
        let items = [
            item(json!({"a": {"N": "2"}})),
            item(json!({"a": {"S": "cat"}})),
            item(json!({"a": {"NS": ["1", "2"]}})),
            item(json!({"a": {"L": [{"S": "cat"}]}})),
            item(json!({"b": {"N": "2"}})),
        ];
        let table = [
            ("EQ", json!([{"N": "2.0"}]), [1, 0, 0, 0, 0]),
            ("EQ", json!([{"NS": ["2", "1"]}]), [0, 0, 1, 0, 0]),
            ("EQ", json!([{"L": [{"S": "cat"}]}]), [0, 0, 0, 1, 0]),
            ("NE", json!([{"N": "2"}]), [0, 1, 1, 1, 1]),
            ("IN", json!([{"N": "1"}, {"N": "2"}]), [1, 0, 0, 0, 0]),
            ("LE", json!([{"N": "2"}]), [1, 0, 0, 0, 0]),
            ("LT", json!([{"N": "2"}]), [0, 0, 0, 0, 0]),
            ("GE", json!([{"S": "c"}]), [0, 1, 0, 0, 0]),
            ("GT", json!([{"N": "1"}]), [1, 0, 0, 0, 0]),
            ("BETWEEN", json!([{"S": "car"}, {"S": "cat"}]), [0, 1, 0, 0, 0]),
            ("NOT_NULL", json!([]), [1, 1, 1, 1, 0]),
            ("NULL", json!([]), [0, 0, 0, 0, 1]),
            ("CONTAINS", json!([{"N": "2"}]), [0, 0, 1, 0, 0]),
            ("CONTAINS", json!([{"S": "at"}]), [0, 1, 0, 0, 0]),
            ("CONTAINS", json!([{"S": "cat"}]), [0, 1, 0, 1, 0]),
            ("NOT_CONTAINS", json!([{"N": "2"}]), [1, 1, 0, 1, 0]),
            ("BEGINS_WITH", json!([{"S": "ca"}]), [0, 1, 0, 0, 0]),
        ];
        for (operator, list, expected) in table {
            let condition = filter(operator, list.clone()).unwrap();
            let holds = items.each_ref().map(|item| i32::from(condition.holds(item)));
            assert_eq!(holds, expected, "{operator} {list}");
        }
    }

    #[test]
    fn operators_take_their_number_and_types_of_values() {
        let count =
            |operator: &str| format!("{INVALID}Invalid number of argument(s) for the {operator} ComparisonOperator");
        let kind = |operator: &str, kind: &str| {
            format!("{INVALID}ComparisonOperator {operator} is not valid for {kind} AttributeValue type")
        };
        for operator in ["EQ", "NE", "LE", "LT", "GE", "GT", "CONTAINS", "NOT_CONTAINS", "BEGINS_WITH"] {
            assert_eq!(filter(operator, json!([])), Err(count(operator)));
            assert_eq!(filter(operator, json!([{"S": "a"}, {"S": "a"}])), Err(count(operator)));
        }
        for (operator, list) in [
            ("IN", json!([])),
            ("BETWEEN", json!([{"S": "a"}])),
            ("BETWEEN", json!([{"S": "a"}, {"S": "a"}, {"S": "a"}])),
            ("NULL", json!([{"S": "a"}])),
            ("NOT_NULL", json!([{"S": "a"}])),
        ] {
            assert_eq!(filter(operator, list), Err(count(operator)));
        }
        let of_type = [
            ("S", json!({"S": "a"})),
            ("N", json!({"N": "1"})),
            ("B", json!({"B": "AA=="})),
            ("BOOL", json!({"BOOL": true})),
            ("NULL", json!({"NULL": true})),
            ("SS", json!({"SS": ["a"]})),
            ("NS", json!({"NS": ["1"]})),
            ("BS", json!({"BS": ["AA=="]})),
            ("M", json!({"M": {}})),
            ("L", json!({"L": []})),
        ];
        for (name, value) in of_type {
            let scalar = matches!(name, "S" | "N" | "B");
            for operator in ["LT", "LE", "GT", "GE", "IN"] {
                assert_eq!(filter(operator, json!([value])).err(), (!scalar).then(|| kind(operator, name)));
            }
            assert_eq!(filter("BETWEEN", json!([value, value])).err(), (!scalar).then(|| kind("BETWEEN", name)));
            let begins = !matches!(name, "S" | "B");
            assert_eq!(filter("BEGINS_WITH", json!([value])).err(), begins.then(|| kind("BEGINS_WITH", name)));
            let contains = matches!(name, "SS" | "NS" | "BS" | "M" | "L");
            for operator in ["CONTAINS", "NOT_CONTAINS"] {
                assert_eq!(filter(operator, json!([value])).err(), contains.then(|| kind(operator, name)));
            }
        }
        let mixed = format!("{INVALID}AttributeValues inside AttributeValueList must be of same type");
        assert_eq!(filter("IN", json!([{"S": "a"}, {"N": "1"}])), Err(mixed));
        let bounds = "The BETWEEN condition was provided a range where the lower bound is greater than the upper bound";
        assert_eq!(filter("BETWEEN", json!([{"N": "10"}, {"N": "9"}])), Err(bounds.to_owned()));
    }

    #[test]
    fn conditions_are_joined_as_the_request_says() {
        let two = || BTreeMap::from([("a", condition("NULL", json!([]))), ("b", condition("NULL", json!([])))]);
        let join = |conditions: BTreeMap<&str, LegacyCondition>, operator| {
            let conditions = conditions.into_iter().map(|(name, condition)| (name.to_owned(), condition)).collect();
            Condition::of_filter(conditions, operator).map_err(|error| error.to_string())
        };
        let only_a = item(json!({"a": {"S": "x"}}));
        let and = Some(ConditionalOperator::And);
        let or = Some(ConditionalOperator::Or);
        assert!(!join(two(), None).unwrap().unwrap().holds(&only_a));
        assert!(!join(two(), and).unwrap().unwrap().holds(&only_a));
        assert!(join(two(), or).unwrap().unwrap().holds(&only_a));
        assert_eq!(join(BTreeMap::new(), None), Ok(None));
        let alone = "ConditionalOperator can only be used when Filter or Expected has two or more elements";
        let one = BTreeMap::from([("a", condition("NULL", json!([])))]);
        assert_eq!(join(one, or), Err(alone.to_owned()));
        let nothing = "ConditionalOperator cannot be used without Filter or Expected";
        assert_eq!(join(BTreeMap::new(), and), Err(nothing.to_owned()));
    }

    fn expected(expected: ExpectedAttribute) -> Result<Condition, String> {
        let expected = BTreeMap::from([("a".to_owned(), expected)]);
        Condition::of_expected(expected, None).map(Option::unwrap).map_err(|error| error.to_string())
    }

    #[test]
    fn expected_is_a_value_or_a_comparison() {
        let one = value(&json!({"N": "1"}));
        let (with, without) = (item(json!({"a": {"N": "1"}})), Item::new());
        let is_one = ExpectedAttribute { value: Some(one.clone()), ..Default::default() };
        let exists = ExpectedAttribute { exists: Some(true), value: Some(one.clone()), ..Default::default() };
        for expect in [is_one, exists] {
            let condition = expected(expect).unwrap();
            assert!(condition.holds(&with) && !condition.holds(&without));
        }
        let absent = expected(ExpectedAttribute { exists: Some(false), ..Default::default() }).unwrap();
        assert!(!absent.holds(&with) && absent.holds(&without));
        let less = Some(ComparisonOperator::Lt);
        let compared = expected(ExpectedAttribute { operator: less, value: Some(one.clone()), ..Default::default() });
        assert!(!compared.unwrap().holds(&with));
    }

    #[test]
    fn expected_is_refused_in_these_words() {
        let one = || Some(value(&json!({"N": "1"})));
        let (eq, between) = (Some(ComparisonOperator::Eq), Some(ComparisonOperator::Between));
        let nothing = ExpectedAttribute::default();
        let table = [
            (nothing.clone(), "Value must be provided when Exists is null for Attribute: a"),
            (
                ExpectedAttribute { exists: Some(true), ..nothing.clone() },
                "Value must be provided when Exists is true for Attribute: a",
            ),
            (
                ExpectedAttribute { exists: Some(false), value: one(), ..nothing.clone() },
                "Value cannot be used when Exists is false for Attribute: a",
            ),
            (
                ExpectedAttribute { operator: eq, ..nothing.clone() },
                "Value or AttributeValueList must be used with ComparisonOperator: EQ for Attribute: a",
            ),
            (
                ExpectedAttribute { operator: eq, exists: Some(true), ..nothing.clone() },
                "Exists and ComparisonOperator cannot be used together for Attribute: a",
            ),
            (
                ExpectedAttribute { operator: eq, value: one(), values: Some(vec![]), ..nothing.clone() },
                "Value and AttributeValueList cannot be used together for Attribute: a",
            ),
            (
                ExpectedAttribute { values: Some(vec![]), exists: Some(true), ..nothing.clone() },
                "AttributeValueList can only be used with a ComparisonOperator for Attribute: a",
            ),
            (
                ExpectedAttribute { operator: between, value: one(), ..nothing.clone() },
                "Invalid number of argument(s) for the BETWEEN ComparisonOperator",
            ),
        ];
        for (expect, text) in table {
            assert_eq!(expected(expect), Err(format!("{INVALID}{text}")));
        }
    }

    fn updated(action: UpdateAction, with: Option<Value>, old: Value) -> Result<Item, String> {
        let update = AttributeUpdate { action, value: with.map(|with| value(&with)) };
        let update = Update::of_attribute_updates(BTreeMap::from([("a".to_owned(), update)]));
        let update = update.map_err(|error| error.to_string())?;
        let updated = update.apply(Some(&item(old)), &Item::new()).map_err(|error| error.to_string())?;
        Ok(updated.unwrap())
    }

    #[test]
    fn updates_put_add_and_delete() {
        use UpdateAction::{Add, Delete, Put};
        let table = [
            (Put, Some(json!({"S": "x"})), json!({"a": {"N": "1"}}), json!({"a": {"S": "x"}})),
            (Delete, None, json!({"a": {"N": "1"}, "b": {"N": "1"}}), json!({"b": {"N": "1"}})),
            (Delete, Some(json!({"SS": ["x"]})), json!({"a": {"SS": ["x", "y"]}}), json!({"a": {"SS": ["y"]}})),
            (Delete, Some(json!({"SS": ["x"]})), json!({"a": {"SS": ["x"]}}), json!({})),
            (Add, Some(json!({"N": "2"})), json!({"a": {"N": "1"}}), json!({"a": {"N": "3"}})),
            (Add, Some(json!({"N": "2"})), json!({}), json!({"a": {"N": "2"}})),
            (Add, Some(json!({"NS": ["2"]})), json!({"a": {"NS": ["1"]}}), json!({"a": {"NS": ["1", "2"]}})),
            (
                Add,
                Some(json!({"L": [{"S": "y"}]})),
                json!({"a": {"L": [{"S": "x"}]}}),
                json!({"a": {"L": [{"S": "x"}, {"S": "y"}]}}),
            ),
            (Add, Some(json!({"L": [{"S": "y"}]})), json!({}), json!({"a": {"L": [{"S": "y"}]}})),
        ];
        for (action, with, old, new) in table {
            assert_eq!(updated(action, with.clone(), old), Ok(item(new)), "{action:?} {with:?}");
        }
        let nothing = Update::of_attribute_updates(BTreeMap::new()).unwrap();
        let key = item(json!({"id": {"S": "k"}}));
        assert_eq!(nothing.apply(None, &key), Ok(Some(key.clone())));
    }

    #[test]
    fn updates_are_refused_in_these_words() {
        use UpdateAction::{Add, Delete, Put};
        let table = [
            (Put, None, "Only DELETE action is allowed when no attribute value is specified"),
            (Add, None, "Only DELETE action is allowed when no attribute value is specified"),
            (Add, Some(json!({"S": "x"})), "ADD action is not supported for the type S"),
            (Add, Some(json!({"M": {}})), "ADD action is not supported for the type M"),
            (Delete, Some(json!({"N": "1"})), "DELETE action with value is not supported for the type N"),
        ];
        for (action, with, text) in table {
            assert_eq!(updated(action, with, json!({})), Err(format!("{INVALID}{text}")));
        }
        for (action, with) in [
            (Delete, json!({"NS": ["1"]})),
            (Add, json!({"NS": ["1"]})),
            (Add, json!({"N": "1"})),
            (Add, json!({"L": []})),
        ] {
            let mismatch = "Type mismatch for attribute to update".to_owned();
            assert_eq!(updated(action, Some(with), json!({"a": {"SS": ["x"]}})), Err(mismatch));
        }
    }

    #[test]
    fn attributes_to_get_are_a_projection() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let projection = Projection::of_attributes_to_get(names(&["b", "x.y"])).unwrap();
        let old = item(json!({"a": {"S": "1"}, "b": {"S": "2"}, "x.y": {"S": "3"}, "x": {"M": {"y": {"S": "4"}}}}));
        assert_eq!(projection.apply(&old), item(json!({"b": {"S": "2"}, "x.y": {"S": "3"}})));
        let twice = Projection::of_attributes_to_get(names(&["a", "b", "a"])).unwrap_err();
        assert_eq!(twice.to_string(), format!("{INVALID}Duplicate value in attribute name: a"));
    }

    #[test]
    fn key_conditions_are_checked_before_they_are_counted() {
        let terms = |conditions: Vec<(&str, LegacyCondition)>| {
            let conditions = conditions.into_iter().map(|(name, condition)| (name.to_owned(), condition)).collect();
            KeyTerms::of_key_conditions(conditions).map_err(|error| error.to_string())
        };
        let null = || condition("NULL", json!([]));
        let three = vec![("a", condition("EQ", json!([]))), ("b", null()), ("c", null())];
        assert_eq!(terms(three), Err(format!("{INVALID}Invalid number of argument(s) for the EQ ComparisonOperator")));
        let count = "Conditions can be of length 1 or 2 only".to_owned();
        assert_eq!(terms(vec![("a", null()), ("b", null()), ("c", null())]), Err(count.clone()));
        assert_eq!(terms(vec![]), Err(count));
        assert!(terms(vec![("a", null())]).is_ok());
    }
}
