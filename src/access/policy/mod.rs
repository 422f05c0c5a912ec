//! IAM's identity policies. A need is met if some statement allows it, and none denies it.
//!
//! Clients choose their region, and the account here is zeros. So matching ignores both, because
//! otherwise a `Deny` could miss.

mod json;
mod parse;
mod pattern;
mod statement;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use slipring_item::TableName;
pub(crate) use statement::StatementName;

use statement::{Effect, Statement, Target};

use super::need::{Part, Resource};

/// The size limit of a file. IAM's own is 10,240 characters without blanks.
pub const POLICY_BYTES_MAX: usize = 64 << 10;

/// The statements of one file. Clones share them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy(Arc<[Statement]>);

impl Policy {
    /// The error is a sentence that names `file`, the statement and the reason.
    pub fn parse(file: &str, text: &str) -> Result<Self, String> {
        parse::statements(file, text).map(|statements| Self(statements.into()))
    }
}

/// All policies of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policies(Vec<Policy>);

/// What policies say about a need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict<'a> {
    Allowed(&'a StatementName),
    Denied(&'a StatementName),
    Silent,
}

impl Policies {
    /// Refuses policies that tell regions or accounts apart, because matching cannot.
    pub fn new(policies: Vec<Policy>) -> Result<Self, String> {
        let policies = Self(policies);
        let regions: BTreeSet<&String> = policies.statements().flat_map(|statement| &statement.regions).collect();
        let accounts: BTreeSet<&String> = policies.statements().flat_map(|statement| &statement.accounts).collect();
        for (kind, named) in [("regions", regions), ("accounts", accounts)] {
            if let [one, other, ..] = Vec::from_iter(named)[..] {
                return Err(format!(
                    "its policies name the {kind} {one} and {other}, which are the same here: keep the ARNs of one"
                ));
            }
        }
        Ok(policies)
    }

    fn statements(&self) -> impl Iterator<Item = &Statement> {
        self.0.iter().flat_map(|policy| policy.0.iter())
    }

    pub(super) fn decide(&self, action: &str, resource: &Resource<'_>) -> Verdict<'_> {
        // Another spelling, such as a binding, could reach a table past the `Deny` of its name.
        if resource.table_name().is_some_and(|name| TableName::new(name).is_err()) {
            return Verdict::Silent;
        }
        let action = action.to_ascii_lowercase();
        let path = resource.to_string();
        let target = match resource {
            Resource::Table(_, Part::AllStreams) => Target::AllAfter(path.trim_end_matches('*')),
            _ => Target::One(&path),
        };
        let first = |effect| {
            let mut statements = self.statements().filter(|statement| statement.effect == effect);
            statements.find(|statement| statement.applies_to(&action, target)).map(|statement| &statement.name)
        };
        match first(Effect::Deny) {
            Some(name) => Verdict::Denied(name),
            None => first(Effect::Allow).map_or(Verdict::Silent, Verdict::Allowed),
        }
    }

    /// Describes all that decides a request, and leaves out names and layout.
    pub(super) fn meaning(&self) -> String {
        let describe = |it: &Statement| format!("{:?} {} {};", it.effect, it.actions, it.resources);
        self.statements().map(describe).collect::<BTreeSet<String>>().into_iter().collect()
    }
}
