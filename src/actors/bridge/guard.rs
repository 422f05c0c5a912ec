//! Takes each request of a client or an admin to the check, and enters it in the audit log.
//!
//! The cluster's secret allows everything, so its holders are only logged.

use std::any::Any;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use slipring_access::{Action, Denial, Need, Part, Reason, Resource, Rights};
use slipring_messages::cluster::View;
use slipring_wire::operation::Operation;
use slipring_wire::transport::LOCAL_ADDRESS;
use tokio::sync::watch;

use super::replies::measure_of;
use super::rules::{DESCRIBE_CLUSTER, MANAGE_CLUSTER, Rule, rule_of};
use crate::access::{AccessCheck, Attempt, Credentials, Details, Operator, Refusal, Trail, accesses_to_items};

/// How the names of the tables begin that hold streams and transactions.
const HIDDEN_PREFIX: &str = "slipring.";

/// Sees the result of a request before it is sent.
pub(super) type Review = Box<dyn Fn(&mut dyn Any) + Send + Sync>;

/// The guard of one connection.
pub(super) struct Guard {
    check: AccessCheck,
    views: watch::Receiver<Arc<View>>,
    address: String,
    /// `None` if the caller has proved the cluster's secret, or the node has none.
    operator: Option<Operator>,
    /// The console has none, because it logs each request itself, with its visitor.
    trail: Option<RefCell<Trail>>,
}

impl Guard {
    pub(super) fn new(
        check: AccessCheck,
        views: watch::Receiver<Arc<View>>,
        address: String,
        operator: Option<Operator>,
    ) -> Self {
        let credentials = operator.as_ref().map(Operator::credentials);
        let trail = Trail::new(credentials.as_deref().map(Credentials::holder), address.clone());
        let trail = (address != LOCAL_ADDRESS).then(|| RefCell::new(trail));
        Self { check, views, address, operator, trail }
    }

    /// Decides on a request of this many `bytes`. A refused one must not be passed on.
    pub(super) fn admit(
        &self,
        operation: Operation,
        message: &dyn Any,
        bytes: usize,
    ) -> Result<Option<Review>, Refusal> {
        let view = Arc::clone(&self.views.borrow());
        let rule = rule_of(operation, message, &view).unwrap_or_else(|| Rule::default().with_secret_if(true));
        let details = || Details {
            action: format!("{operation:?}"),
            address: self.address.clone(),
            parameters: rule.parameters.clone(),
            ..Details::default()
        };
        let Some(operator) = &self.operator else {
            let _ = self.check.authorize(Attempt { key: None, needs: &rule.needs, items: 0, details: &details })?;
            return Ok(self.note(operation, &rule.needs, &view));
        };

        let key = operator.credentials();
        self.check.account(&key.id).count_request(bytes);
        let needs = needs_of_key(&rule.needs, &key.rights);
        let items = accesses_to_items(&rule.needs).count().try_into().unwrap_or(u32::MAX);
        let attempt = Attempt { key: Some(key.holder()), needs: &needs, items, details: &details };
        if let Some(reason) = operator.why_invalid() {
            return Err(self.deny(attempt, reason));
        }
        if rule.needs_secret || needs.iter().any(|need| is_hidden(&need.resource, &view)) {
            return Err(self.deny(attempt, Reason::NeedsSecret));
        }
        match self.check.authorize(attempt) {
            Err(Refusal::Denied(mut denial)) if rule.is_by_id && !covers_all(&key.rights, &needs) => {
                (denial.resource, denial.reason) = (Resource::Cluster.to_string(), Reason::SomeTables);
                return Err(Refusal::Denied(denial));
            }
            verdict => drop(verdict?),
        }
        match rule.narrowing.filter(|_| !key.rights.allows(&DESCRIBE_CLUSTER)) {
            Some(narrow) => {
                let (rights, views) = (key.rights.clone(), self.views.clone());
                Ok(Some(Box::new(move |result| narrow(result, &rights, &views.borrow()))))
            }
            None => Ok(self.note(operation, &rule.needs, &view)),
        }
    }

    fn deny(&self, attempt: Attempt<'_>, reason: Reason) -> Refusal {
        let need = attempt.needs.first().cloned().unwrap_or(DESCRIBE_CLUSTER);
        let name = attempt.key.map(|key| key.name()).unwrap_or_default();
        let denial = Denial::new(&name, &need, reason);
        self.check.report_denial(&attempt, &denial);
        Refusal::Denied(Box::new(denial))
    }

    /// Enters a request that is about to be served in the trail. Returns what counts its reply.
    fn note(&self, operation: Operation, needs: &[Need<'_>], view: &View) -> Option<Review> {
        let mut trail = self.trail.as_ref()?.borrow_mut();
        let mut review: Option<Review> = None;
        for need in accesses_to_items(needs) {
            let items = trail.note(need, || exists(&need.resource, view));
            let Some(measure) = measure_of(operation) else {
                items.fetch_add(1, Ordering::Relaxed);
                continue;
            };
            let items = Arc::clone(items);
            review = Some(Box::new(move |result| {
                items.fetch_add(measure(result).unwrap_or(0) as u64, Ordering::Relaxed);
            }));
        }
        review
    }

    /// Logs the end of the work that has had no request since the last call.
    pub(super) fn sweep(&self) {
        if let Some(trail) = &self.trail {
            trail.borrow_mut().sweep();
        }
    }

    /// Returns the id of the caller's access key, if it has one.
    pub(super) fn key_id(&self) -> Option<String> {
        self.operator.as_ref().map(|operator| operator.credentials().id.clone())
    }

    /// Whether the caller's key has been removed, or its session has expired.
    pub(super) fn is_revoked(&self) -> bool {
        self.operator.as_ref().is_some_and(|operator| operator.why_invalid().is_some())
    }
}

/// Whether a key's connection counts as an admin's, which the limit on connections never refuses.
pub(super) fn manages_cluster(rights: &Rights) -> bool {
    rights.allows(&MANAGE_CLUSTER)
}

/// As in the console, a key must be able to describe each table that it uses, and a search that may
/// scan a table may also read it by a key.
fn needs_of_key<'a>(needs: &'a [Need<'a>], rights: &Rights) -> Vec<Need<'a>> {
    let as_scan = |need: &Need<'a>| {
        let scan = (need.action == Action::QUERY).then(|| Action::SCAN.on(need.resource.clone()));
        scan.filter(|scan| rights.allows(scan)).unwrap_or_else(|| need.clone())
    };
    let tables = needs.iter().filter_map(|need| need.resource.table_name());
    needs.iter().map(as_scan).chain(tables.map(|table| Action::DESCRIBE_TABLE.on_table(table))).collect()
}

fn covers_all(rights: &Rights, needs: &[Need<'_>]) -> bool {
    needs.iter().filter_map(|need| need.resource.table_name()).all(|table| rights.covers(table))
}

/// Such a table holds the items of others, whatever its own name allows.
fn is_hidden(resource: &Resource<'_>, view: &View) -> bool {
    let Some(name) = resource.table_name().filter(|name| name.starts_with(HIDDEN_PREFIX)) else { return false };
    !view.listed_tables().any(|table| table.name.as_str() == name)
}

/// The name of a stream's table comes from the view, even if that table is dropped.
fn exists(resource: &Resource<'_>, view: &View) -> bool {
    let Resource::Table(name, part) = resource else { return false };
    let is_stored = || view.tables.iter().any(|table| table.name.as_str() == name);
    matches!(part, Part::All(_)) || view.table(name).is_some() || is_stored()
}
