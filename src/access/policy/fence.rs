//! Finds policies that seem to fence partition keys, but leave a way around the fence.
//!
//! A scan, a stream or an export has no `dynamodb:LeadingKeys`. So `ForAllValues` allows it, and
//! `ForAnyValue` does not deny it. AWS accepts such a policy, and then shows every tenant's items.
//! With the opposite quantifiers, one permitted key lets a batch pass with any others.

use super::condition::{Entry, Quantifier, Test};
use super::pattern::Pattern;
use super::statement::{Effect, Selection, Statement};
use crate::facts::{ConditionKey, Context, Facts, Principal};
use crate::need::{Action, Role};
use crate::rules::Rule;

/// The actions that can name several partition keys at once.
const BATCH_ACTIONS: [&str; 3] = ["BatchGetItem", "BatchWriteItem", "PartiQLSelect"];

/// `statements` are those about DynamoDB. The error names the statement, and says what to write.
pub(super) fn check(statements: &[&Statement]) -> Result<(), String> {
    for action in unfenceable_actions() {
        let name = action.name.to_ascii_lowercase();
        let about = Vec::from_iter(statements.iter().copied().filter(|statement| statement.has_action(&name)));
        for fence in about.iter().filter(|statement| is_open_fence(statement)) {
            let could_allow = |it: &&&Statement| match fence.effect {
                Effect::Allow => it == &fence,
                Effect::Deny => allows_without_keys(it) && may_overlap(&it.resources, &fence.resources),
            };
            let is_closed = |allow: &&Statement| about.iter().any(|deny| closes(deny, allow) || closes(deny, fence));
            if !about.iter().filter(could_allow).all(is_closed) {
                return Err(complaint(fence, action));
            }
        }
    }
    statements.iter().try_for_each(|statement| check_quantifier(statement))
}

fn check_quantifier(statement: &Statement) -> Result<(), String> {
    let (right, wrong) = match statement.effect {
        Effect::Allow => (Quantifier::ForAllValues, Quantifier::ForAnyValue),
        Effect::Deny => (Quantifier::ForAnyValue, Quantifier::ForAllValues),
    };
    let has = |quantifier| entries_on_keys(statement).any(|entry| entry.operator.quantifier == Some(quantifier));
    // In an `Allow`, all entries must hold, so the right one closes the fence.
    let is_open = has(wrong) && !(has(right) && statement.effect == Effect::Allow);
    match BATCH_ACTIONS.iter().find(|action| statement.has_action(&action.to_ascii_lowercase())) {
        Some(action) if is_open => Err(format!(
            "{} has `{wrong:?}` on `dynamodb:LeadingKeys`, so `{action}` would reach any item together with a \
             permitted one: write `{right:?}`",
            statement.name
        )),
        _ => Ok(()),
    }
}

/// Returns the actions that can read or change the items of any partition key.
fn unfenceable_actions() -> impl Iterator<Item = Action> {
    let administrative = Rule::IMPLEMENTED.iter().map(|rule| rule.action).filter(|action| action.role == Role::Admin);
    [Action::SCAN, Action::SEARCH_VECTORS, Action::GET_RECORDS].into_iter().chain(administrative)
}

/// Whether each of a statement's entries about partition keys holds for a request without any.
fn holds_without_keys(statement: &Statement) -> bool {
    let context = Context { principal: &Principal::default(), facts: Some(&Facts::default()) };
    entries_on_keys(statement).all(|entry| entry.holds(context) == Some(true))
}

fn entries_on_keys(statement: &Statement) -> impl Iterator<Item = &Entry> {
    statement.condition.0.iter().filter(|entry| entry.key == ConditionKey::LeadingKeys)
}

/// Whether it compares partition keys, and lets a request without any pass.
fn is_open_fence(statement: &Statement) -> bool {
    let compares_keys = entries_on_keys(statement).any(|entry| entry.operator.test != Test::Null);
    compares_keys && holds_without_keys(statement) == (statement.effect == Effect::Allow)
}

fn allows_without_keys(statement: &Statement) -> bool {
    statement.effect == Effect::Allow && holds_without_keys(statement)
}

/// Whether `deny` is sure to refuse a request without partition keys on all resources of `other`.
fn closes(deny: &Statement, other: &Statement) -> bool {
    let has_only_keys = deny.condition.keys().all(|key| *key == ConditionKey::LeadingKeys);
    let is_certain = deny.effect == Effect::Deny && has_only_keys && holds_without_keys(deny);
    is_certain && includes(&deny.resources, &other.resources)
}

fn includes(all: &Selection, some: &Selection) -> bool {
    // A final star of one pattern also matches the wildcards of the other.
    let includes = |own: &Pattern, other: &Pattern| own == other || own.matches_all_after(&other.to_string());
    match (all.is_inverted, some.is_inverted) {
        (false, false) => some.patterns.iter().all(|other| all.patterns.iter().any(|own| includes(own, other))),
        (false, true) => all.patterns.iter().any(|own| own.matches_all_after("table/")),
        (true, _) => all == some,
    }
}

fn may_overlap(one: &Selection, other: &Selection) -> bool {
    let overlaps = |own: &Pattern| other.patterns.iter().any(|pattern| own.may_overlap(pattern));
    one.is_inverted || other.is_inverted || one.patterns.iter().any(overlaps)
}

fn complaint(fence: &Statement, action: Action) -> String {
    let (statement, action) = (&fence.name, action.name);
    let advice = match fence.effect {
        Effect::Allow => {
            "list only actions on single partition keys there, such as `GetItem` and `Query`, or, if all items are \
             meant, allow it in a statement without that condition"
        }
        Effect::Deny => {
            "deny it in a statement without that condition, or, if all items are meant, leave it out of this one"
        }
    };
    format!(
        "{statement} has a condition on `dynamodb:LeadingKeys`, but `{action}` has no such key, and would reach \
         every item: {advice}"
    )
}
