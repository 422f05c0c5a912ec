use serde_json::{Value, json};

use crate::ConditionKey::{self, Attributes, FullTableScan, LeadingKeys, Select};
use crate::{Action, Facts, Need, Policies, Policy, Principal, Reason, Resource, Rights};

const APP: &str = "arn:aws:dynamodb:*:*:table/app";

fn policies(statements: &Value) -> Result<Policies, String> {
    let text = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    Policies::new(vec![Policy::parse("p.json", &text)?])
}

fn rights(statements: &Value, tenant: Option<&str>) -> Rights {
    let tags = Vec::from_iter(tenant.map(|tenant| ("Tenant".to_owned(), tenant.to_owned())));
    let principal = Principal { name: Some("shop".to_owned()), tags, claims: Vec::new() };
    Rights::of_policies(policies(statements).unwrap()).with_principal(principal)
}

fn statement(effect: &str, actions: &str, condition: &Value) -> Value {
    let actions = Vec::from_iter(actions.split(' ').map(|action| format!("dynamodb:{action}")));
    let mut statement = json!({"Effect": effect, "Action": actions, "Resource": APP});
    if !condition.is_null() {
        statement["Condition"] = condition.clone();
    }
    statement
}

fn get(key: ConditionKey, values: &[&str]) -> Need<'static> {
    Action::GET_ITEM.on_table("app").with_facts(Facts::default().with(key, values.iter().copied()))
}

fn on_keys(operator: &str, value: &str) -> Value {
    json!({operator: {"dynamodb:LeadingKeys": value}})
}

#[test]
fn each_operator_treats_absent_matching_other_and_mixed_values_as_iam_does() {
    let cases = [
        ("ForAllValues:StringEquals", [true, true, false, false]),
        ("ForAllValues:StringNotEquals", [true, false, true, false]),
        ("ForAnyValue:StringEquals", [false, true, false, true]),
        ("ForAnyValue:StringNotEquals", [false, false, true, true]),
        ("ForAnyValue:StringLikeIfExists", [true, true, false, true]),
    ];
    for (operator, expected) in cases {
        let rights = rights(&statement("Allow", "GetItem", &json!({operator: {"DYNAMODB:attributes": "a"}})), None);
        let given: [&[&str]; 4] = [&[], &["a"], &["A"], &["a", "b"]];
        assert_eq!(given.map(|values| rights.allows(&get(Attributes, values))), expected, "{operator}");
    }
    let cases = [
        ("StringEquals", json!("COUNT"), [false, true, false]),
        ("StringEquals", json!("C*"), [false, false, false]),
        ("StringLike", json!(["X", "C*"]), [false, true, false]),
        ("StringEqualsIgnoreCase", json!("count"), [false, true, false]),
        ("StringEqualsIfExists", json!("COUNT"), [true, true, false]),
        ("StringNotEquals", json!(["X", "COUNT"]), [true, false, true]),
        ("Null", json!(true), [true, false, false]),
        ("Null", json!("false"), [false, true, true]),
    ];
    for (operator, value, expected) in cases {
        let rights = rights(&statement("Allow", "GetItem", &json!({operator: {"dynamodb:Select": value}})), None);
        let given: [&[&str]; 3] = [&[], &["COUNT"], &["ALL_ATTRIBUTES"]];
        assert_eq!(given.map(|values| rights.allows(&get(Select, values))), expected, "{operator} {value}");
    }
}

#[test]
fn a_variable_is_plain_text_and_a_missing_one_matches_nothing() {
    let fence = statement("Allow", "GetItem", &on_keys("ForAllValues:StringLike", "${aws:PrincipalTag/tenant}#?"));
    let allows = |tenant, key| rights(&fence, tenant).allows(&get(LeadingKeys, &[key]));
    assert!(allows(Some("acme"), "acme#é") && allows(Some("*"), "*#1"));
    assert!(!allows(Some("acme"), "acme2#1") && !allows(Some("*"), "acme#1"));
    assert!(!allows(None, "#1") && !allows(None, "${aws:PrincipalTag/tenant}#1"));

    let value = "${aws:PrincipalTag/tenant, 'public'}${*}${aws:username}";
    let rights = rights(&statement("Allow", "GetItem", &on_keys("ForAllValues:StringLike", value)), None);
    assert_eq!(["public*shop", "public-shop"].map(|key| rights.allows(&get(LeadingKeys, &[key]))), [true, false]);
}

#[test]
fn a_variable_names_a_table() {
    let own = json!({"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/${aws:PrincipalTag/tenant}-*"});
    let allows = |tenant, table| rights(&own, tenant).allows(&Action::SCAN.on_table(table));
    assert!(allows(Some("acme"), "acme-orders"));
    assert!(!allows(Some("acme"), "zeta-orders") && !allows(Some("*"), "zeta-orders") && !allows(None, "-orders"));
}

#[test]
fn unknown_facts_count_against_a_request_and_a_description_has_none() {
    let unknown = Action::GET_ITEM.on_table("app");
    let fenced = rights(&statement("Allow", "GetItem DescribeTable", &on_keys("ForAllValues:StringLike", "*")), None);
    assert!(matches!(fenced.check(&unknown), Err(Reason::Condition(_))));
    assert!(fenced.covers("app"));

    let all = statement("Allow", "GetItem", &Value::Null);
    let denying = rights(&json!([all, statement("Deny", "GetItem", &on_keys("ForAnyValue:StringEquals", "10"))]), None);
    assert!(denying.allows(&get(LeadingKeys, &["11"])) && !denying.allows(&unknown));

    let condition =
        json!({"Bool": {"dynamodb:FullTableScan": true}, "ForAnyValue:StringEquals": {"dynamodb:Attributes": "a"}});
    let facts = Facts::default().with(FullTableScan, ["false"]).with_known(Attributes, None);
    assert!(rights(&json!([all, statement("Deny", "GetItem", &condition)]), None).allows(&unknown.with_facts(facts)));
}

#[test]
fn a_session_may_do_only_what_both_its_role_and_its_policy_allow() {
    let session = policies(&statement("Allow", "GetItem PutItem", &on_keys("ForAllValues:StringEquals", "a"))).unwrap();
    let session = Rights::parse_role(&["read"]).unwrap().limited_by(session);
    assert!(session.allows(&get(LeadingKeys, &["a"])) && !session.allows(&get(LeadingKeys, &["b"])));
    assert!(!session.allows(&Need { action: Action::PUT_ITEM, ..get(LeadingKeys, &["a"]) }));
    assert_eq!(session.check(&Action::SCAN.on_table("app")), Err(Reason::NoSessionStatement));
    assert_eq!(session.check(&Action::DESCRIBE_CLUSTER.on(Resource::Cluster)), Err(Reason::NoRole));
}

#[test]
fn a_deny_of_a_session_refuses_an_action_that_its_role_only_implies() {
    let role = rights(&statement("Allow", "PutItem", &Value::Null), None);
    let session = policies(&statement("Deny", "DeleteItem", &Value::Null)).unwrap();
    let expiry = Action::EXPIRE_ITEM.on_table("app");
    assert!(role.allows(&expiry) && !role.limited_by(session).allows(&expiry));
}

#[test]
fn a_fence_with_a_way_around_it_is_refused() {
    let (own, others) = (on_keys("ForAllValues:StringLike", "a#*"), on_keys("ForAnyValue:StringNotLike", "a#*"));
    let plain = |effect, actions| statement(effect, actions, &Value::Null);
    for actions in ["Query Scan", "GetRecords", "ExportTableToPointInTime", "SearchVectors", "Delete*", "*"] {
        let error = policies(&statement("Allow", actions, &own)).unwrap_err();
        assert!(error.starts_with("statement 1 of p.json ") && error.contains("would reach every item"), "{error}");
    }
    assert!(policies(&json!([plain("Allow", "Query Scan"), statement("Deny", "*", &others)])).is_err());

    let mut needs_keys = own.clone();
    needs_keys["Null"] = json!({"dynamodb:LeadingKeys": false});
    let elsewhere = json!({"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/apples"});
    for sound in [
        json!([statement("Allow", "Query PartiQLSelect DescribeTable", &own)]),
        json!([statement("Allow", "Query", &own), plain("Allow", "Scan")]),
        json!([statement("Allow", "Query Scan", &own), plain("Deny", "Scan")]),
        json!([statement("Allow", "*", &needs_keys)]),
        json!([plain("Allow", "Query"), elsewhere, statement("Deny", "*", &others)]),
        json!([plain("Allow", "*"), statement("Deny", "*", &others), statement("Deny", "*", &on_keys("Null", "true"))]),
    ] {
        assert_eq!(policies(&sound).err(), None, "{sound}");
    }
}

#[test]
fn a_fence_that_one_permitted_key_opens_for_a_whole_batch_is_refused() {
    for (effect, operator) in [("Allow", "ForAnyValue:StringLike"), ("Deny", "ForAllValues:StringNotLike")] {
        let fence = |actions| policies(&statement(effect, actions, &on_keys(operator, "a#*")));
        for actions in ["BatchGetItem", "*Item", "PartiQLSelect"] {
            assert!(fence(actions).unwrap_err().contains("together with a permitted one"), "{effect} {actions}");
        }
        assert_eq!(fence("GetItem Query").err(), None);
    }
}

#[test]
fn a_condition_that_is_not_understood_is_refused() {
    let cases = [
        (on_keys("StringEquals", "a"), "write `ForAllValues:StringEquals` in an `Allow`"),
        (on_keys("ForAllValues:NumericEquals", "1"), "has the operator `ForAllValues:NumericEquals`"),
        (on_keys("NullIfExists", "true"), "has the operator"),
        (on_keys("Null", "yes"), "neither true nor false"),
        (on_keys("ForAllValues:StringLike", "${tenant}#*"), "has a variable in"),
        (on_keys("ForAllValues:StringLike", "${aws:username"), "has a variable in"),
        (json!({"StringEquals": {"dynamodb:LeadingKey": "a"}}), "on `dynamodb:LeadingKey`, which Slipring does not"),
        (json!({"StringEquals": {"sts:ExternalId": "a"}}), "which none of its requests has"),
        (json!({"StringEquals": {"dynamodb:Select": []}}), "has an empty"),
        (json!({"StringEquals": {"dynamodb:Select": {"Ref": "S"}}}), "that is not a string"),
        (json!({"StringEquals": {"dynamodb:Select": "a", "dynamodb:select": "b"}}), "twice"),
        (json!({"StringEquals": {}}), "that is empty"),
    ];
    for (condition, reason) in cases {
        let error = policies(&statement("Deny", "GetItem", &condition)).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
    let unversioned =
        json!({"Statement": statement("Allow", "Query", &on_keys("ForAllValues:StringLike", "${aws:username}"))});
    assert!(Policy::parse("p.json", &unversioned.to_string()).unwrap_err().contains("needs `\"Version\""));
}

#[test]
fn conditions_and_tags_have_a_meaning() {
    let meaning = |operator, value, tenant| {
        rights(&statement("Allow", "GetItem", &on_keys(operator, value)), tenant).meaning(true)
    };
    let meanings = std::collections::BTreeSet::from([
        meaning("ForAllValues:StringLike", "a*", None),
        meaning("ForAllValues:StringLike", "a*", Some("acme")),
        meaning("ForAllValues:StringLike", "b*", None),
        meaning("ForAllValues:StringEquals", "a*", None),
        meaning("ForAnyValue:StringLike", "a*", None),
    ]);
    assert_eq!(meanings.len(), 5);
}
