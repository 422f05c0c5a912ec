//! Keeps this node's retentions declared in the cluster's settings, so that no other member deletes
//! sooner. `metadata::retention` has the rule.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt as _, AsyncContext as _, Context, Handler, Recipient, WrapFuture as _};
use slipring_config::Config;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_messages::cluster::{View, ViewChanged};
use slipring_messages::settings::DeclareRetention;
use slipring_metadata::Setting;
use tokio::time::sleep;

use crate::settings_keeper::default_of;

/// The pause after an attempt. The view shows a successful one by then.
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct RetentionDeclarer {
    config: Arc<Config>,
    view: Arc<View>,
    log: Recipient<DeclareRetention>,
    is_busy: bool,
}

impl RetentionDeclarer {
    pub(crate) fn new(config: Arc<Config>, view: Arc<View>, log: Recipient<DeclareRetention>) -> Self {
        Self { config, view, log, is_busy: false }
    }

    fn declare(&mut self, ctx: &mut Context<Self>) {
        let due = if self.is_busy { Vec::new() } else { due_declarations(&self.view, &self.config) };
        if due.is_empty() {
            return;
        }
        self.is_busy = true;
        let log = self.log.clone();
        let attempt = async move {
            for declaration in due {
                let _ = log.send(declaration).await;
            }
            sleep(PAUSE).await;
        };
        ctx.spawn(attempt.into_actor(self).map(|(), declarer, ctx| {
            declarer.is_busy = false;
            declarer.declare(ctx);
        }));
    }
}

fn due_declarations(view: &View, config: &Config) -> Vec<DeclareRetention> {
    if view.feature_level < FeatureLevel::SAFE_DEFAULTS || !view.is_member(&view.local) {
        return Vec::new();
    }
    let due = |setting: &Setting| {
        let own = default_of(setting, config);
        let declared = view.settings.declared(setting, &view.local);
        // A newcomer must find a longer value in place, but a shorter one can wait for it.
        let is_due = own > declared || own < declared && view.members.len() > 1;
        let value = Some(own).filter(|own| *own != setting.default);
        is_due.then(|| DeclareRetention { name: setting.name_for(&view.local), value })
    };
    Setting::RETENTIONS.iter().filter_map(due).collect()
}

impl Actor for RetentionDeclarer {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
    }
}

impl Handler<ViewChanged> for RetentionDeclarer {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, ctx: &mut Self::Context) {
        self.view = view;
        self.declare(ctx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_declares_only_what_differs_from_the_default() {
        let view = View { feature_level: FeatureLevel::SAFE_DEFAULTS, ..View::of_members(&["a", "b"], 2) };
        let mut config = Config::default();
        assert!(due_declarations(&view, &config).is_empty());
        config.garbage.tombstones_min_age_s = 60;
        let due = Vec::from_iter(due_declarations(&view, &config).into_iter().map(|due| (due.name, due.value)));
        assert_eq!(due, [("garbage.tombstones_min_age_s@a".to_owned(), Some(60))]);
        assert!(due_declarations(&View::of_members(&["a", "b"], 2), &config).is_empty());
    }
}
