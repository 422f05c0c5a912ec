use fearless_simd::Level;
use proptest::prelude::*;

use super::definition::DefinitionError;
use super::distance::Ruler;
use super::query::QueryError;
use super::{Distance, VectorIndex, VectorQuery, check_definitions, floats_of};
use crate::expression::Condition;
use crate::{AttributeValue, Item, KeyAttribute, KeyKind, TableSchema};

fn bytes(vector: &[f32]) -> Vec<u8> {
    vector.iter().flat_map(|element| element.to_le_bytes()).collect()
}

fn two_vectors(element: impl Strategy<Value = f32> + Clone) -> impl Strategy<Value = (Vec<f32>, Vec<f32>)> {
    prop::collection::vec((element.clone(), element), 1..70).prop_map(|pairs| pairs.into_iter().unzip())
}

fn distance() -> impl Strategy<Value = Distance> {
    prop::sample::select([Distance::Cosine, Distance::Euclidean, Distance::DotProduct].as_slice())
}

fn textbook_score(distance: Distance, one: &[f32], other: &[f32]) -> f64 {
    let sum =
        |term: fn(f64, f64) -> f64| one.iter().zip(other).map(|(a, b)| term((*a).into(), (*b).into())).sum::<f64>();
    match distance {
        Distance::Cosine => 1.0 - sum(|a, b| a * b) / sum(|a, _| a * a).sqrt() / sum(|_, b| b * b).sqrt(),
        Distance::Euclidean => sum(|a, b| (a - b).powi(2)).sqrt(),
        Distance::DotProduct => sum(|a, b| a * b),
    }
}

proptest! {
    #[test]
    fn scores_are_those_of_the_textbook(distance in distance(), (one, other) in two_vectors(-9.0..9.0_f32)) {
        let score = distance.score(Ruler::new(distance, &bytes(&one)).cost(&bytes(&other)));
        prop_assert!((score - textbook_score(distance, &one, &other)).abs() < 1e-9);
    }

    #[test]
    fn all_processors_give_any_vector_the_same_finite_cost(
        distance in distance(),
        (one, other) in two_vectors(prop_oneof![any::<f32>(), Just(0.0), Just(f32::MAX), Just(f32::MIN)]),
    ) {
        let cost = |level| Ruler::at_level(distance, &bytes(&one), level).cost(&bytes(&other));
        prop_assert!(cost(Level::new()).is_finite());
        prop_assert_eq!(cost(Level::new()).to_bits(), cost(Level::baseline()).to_bits());
    }

    #[test]
    fn a_number_is_rounded_as_its_text_is_or_else_refused(text in "-?[1-9]\\.[0-9]{0,30}e-?([0-9]|3[6-9]|4[4-6])") {
        let floats = floats_of(&[AttributeValue::N(text.parse().unwrap())]).ok();
        let expected: f32 = text.parse().unwrap();
        prop_assert_eq!(floats, expected.is_finite().then(|| vec![expected]));
    }
}

#[test]
fn a_vector_of_zeros_has_the_cosine_distance_one() {
    let [zeros, ones] = [[0.0; 3], [1.0; 3]].map(|vector| bytes(&vector));
    let cost = |query, stored| Ruler::new(Distance::Cosine, query).cost(stored).to_string();
    assert_eq!([cost(&zeros, &ones), cost(&ones, &zeros), cost(&ones, &ones)], ["1", "1", "0"]);
}

fn text_attribute(name: &str) -> KeyAttribute {
    KeyAttribute { name: name.to_owned(), kind: KeyKind::S }
}

/// An index of `v`, with the `HASH` attribute `shop` and the filter `colour`.
fn by_shop() -> VectorIndex {
    let plain = VectorIndex::new("near".to_owned(), "v".to_owned(), 1, Distance::Euclidean);
    VectorIndex { partition_key: Some(text_attribute("shop")), filters: vec![text_attribute("colour")], ..plain }
}

fn query(condition: &str) -> Result<VectorQuery, QueryError> {
    VectorQuery::new(&by_shop(), &[1.0], Some(&Condition::from_plain_text(condition).unwrap()))
}

#[test]
fn only_a_valid_vector_of_a_matching_item_is_rated() {
    let query = query("shop = 'a' AND colour <> 'red'").unwrap();
    let rate = |shop: &str, colour: &str, vector: &[i64]| {
        let vector = AttributeValue::L(vector.iter().map(|element| AttributeValue::N((*element).into())).collect());
        let texts = [("shop", shop), ("colour", colour)].map(|(name, text)| (name, AttributeValue::S(text.into())));
        let item: Item = texts.into_iter().chain([("v", vector)]).collect();
        query.rater(0).rate(&by_shop().layout(), &item.to_bytes())
    };
    assert_eq!(rate("a", "blue", &[4]), Some(3.0));
    assert_eq!([rate("b", "blue", &[4]), rate("a", "red", &[4]), rate("a", "blue", &[4, 4])], [None; 3]);
}

#[test]
fn a_condition_must_fit_the_search_schema() {
    let shop = || "shop".to_owned();
    let cases = [
        ("colour = 'red'", QueryError::NoEquality(shop())),
        ("shop = 'a' OR colour = 'red'", QueryError::NoEquality(shop())),
        ("shop = 1", QueryError::InvalidKey(shop())),
        ("shop = 'a' AND price = 1", QueryError::NotSearchable("price".to_owned())),
    ];
    for (condition, expected) in cases {
        assert_eq!(query(condition), Err(expected), "{condition}");
    }
}

#[test]
fn indexes_that_contradict_each_other_are_refused() {
    let second = VectorIndex { name: "second".to_owned(), ..by_shop() };
    let check = |second| check_definitions(&TableSchema::kv().with_leader(), &[by_shop(), second]);
    assert_eq!(check(second.clone()), Ok(()));
    let numbered = KeyAttribute { kind: KeyKind::N, ..text_attribute("shop") };
    let cases = [
        (by_shop(), DefinitionError::DuplicateName("near".to_owned())),
        (VectorIndex { dimensions: 2, ..second.clone() }, DefinitionError::OtherDimensions("v".to_owned())),
        (VectorIndex { partition_key: Some(numbered), ..second.clone() }, DefinitionError::TwoTypes("shop".to_owned())),
        (VectorIndex { attribute: "key".to_owned(), ..second }, DefinitionError::VectorIsKey("key".to_owned())),
    ];
    for (second, expected) in cases {
        assert_eq!(check(second), Err(expected));
    }
    assert_eq!(check_definitions(&TableSchema::kv(), &[by_shop()]), Err(DefinitionError::Siblings));
}
