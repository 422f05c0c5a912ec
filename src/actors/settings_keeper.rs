//! Shows this node's settings to operators and to the other members, and has the cluster remember
//! this node's backup schedule. If this actor dies, so does the process.

use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt as _, AsyncContext as _, Context, Handler, Recipient, ResponseFuture, WrapFuture as _,
};
use slipring_config::{Config, Key, Scope, keys};
use slipring_dynamo::bulletins::{Announcement, BACKUP_SCHEDULE};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::shared_files::{Digest, Entries, SharedFile};
use slipring_messages::admin::AdminError;
use slipring_messages::backup::RecordBackupSchedule;
use slipring_messages::bulletins::Announce;
use slipring_messages::cluster::{ReadView, View, ViewChanged};
use slipring_messages::settings::{ChangeSetting, ConfiguredKey, DescribeConfiguration, DescribeSettings, SettingRow};
use slipring_metadata::Setting;
use slipring_metrics::Metrics;

use crate::backup::configured_schedule;

/// The pause between two checks that the cluster remembers this node's backup schedule.
const REMINDER_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct SettingsKeeper {
    pub(crate) config: Arc<Config>,
    pub(crate) view: Arc<View>,
    pub(crate) ring: Recipient<ReadView>,
    pub(crate) board: Recipient<Announce>,
    pub(crate) log: Recipient<ChangeSetting>,
    pub(crate) schedules: Recipient<RecordBackupSchedule>,
    /// Whether a request to `schedules` is under way.
    pub(crate) is_recording: bool,
    pub(crate) metrics: Metrics,
}

impl SettingsKeeper {
    fn measure(&self) {
        for setting in Setting::ALL {
            let value = self.view.settings.get_or(setting, unless_set(setting, &self.config, &self.view));
            self.metrics.settings.show(setting.name, value);
        }
    }

    /// Records the schedule in the metadata, so that no member deletes a backup that it keeps.
    fn record_schedule(&mut self, ctx: &mut Context<Self>) {
        let schedule = configured_schedule(&self.config);
        let is_due = self.view.feature_level >= FeatureLevel::SAFE_DEFAULTS
            && self.view.is_member(&self.view.local)
            && self.view.backups.lacks_schedule(&self.view.local, schedule);
        if !is_due || self.is_recording {
            return;
        }
        self.is_recording = true;
        let request = self.schedules.send(RecordBackupSchedule(schedule));
        let attempt = async move {
            // The view shows afterwards whether the request has to be repeated.
            let _ = request.await;
            tokio::time::sleep(REMINDER_INTERVAL).await;
        };
        ctx.spawn(attempt.into_actor(self).map(|(), keeper, ctx| {
            keeper.is_recording = false;
            keeper.record_schedule(ctx);
        }));
    }

    fn remind_of_schedule(&mut self, ctx: &mut Context<Self>) {
        let is_due = self.view.feature_level >= FeatureLevel::CLUSTER_SETTINGS
            && self.view.settings.get(&Setting::BACKUP_SCHEDULED) == 0;
        let change = is_due.then(|| self.log.send(ChangeSetting::set(Setting::BACKUP_SCHEDULED.name, "true")));
        let reminder = async move {
            if let Some(change) = change {
                // The next reminder repeats a change that fails.
                let _ = change.await;
            }
            tokio::time::sleep(REMINDER_INTERVAL).await;
        };
        ctx.spawn(reminder.into_actor(self).map(|(), keeper, ctx| keeper.remind_of_schedule(ctx)));
    }
}

/// A setting that overrides a key of the configuration defaults to this node's value of it.
pub(crate) fn default_of(setting: &Setting, config: &Config) -> u64 {
    match keys().find(|key| key.path == setting.name).map(|key| key.read(config)) {
        Some(slipring_config::Setting::Integer(number)) => number.unsigned_abs(),
        Some(slipring_config::Setting::Switch(is_on)) => is_on.into(),
        _ => setting.default,
    }
}

/// Returns the value that holds while no operator has set one.
fn unless_set(setting: &Setting, config: &Config, view: &View) -> u64 {
    let own = default_of(setting, config);
    if Setting::RETENTIONS.contains(setting) { view.longest(setting, own) } else { own }
}

/// Returns what the other members need to know of a configuration.
fn entries_of(config: &Config) -> Entries {
    let is_shared = |key: &&Key| Scope::of(key) == Scope::Cluster || key.path == BACKUP_SCHEDULE;
    let changed = keys().filter(is_shared).filter(|key| key.read(config) != key.default_setting());
    changed.map(|key| (key.path.to_owned(), Digest::of(key.read(config).to_string().as_bytes()))).collect()
}

impl Actor for SettingsKeeper {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        self.measure();
        // A founder whose file has another N ignores the file's R and W too.
        let mut in_force = Config::clone(&self.config);
        in_force.replication.r = self.view.quorum.r();
        in_force.replication.w = self.view.quorum.w();
        self.board.do_send(Announce(Announcement::File(SharedFile::Configuration, entries_of(&in_force))));
        self.record_schedule(ctx);
        if self.config.backup.interval_s > 0 {
            self.remind_of_schedule(ctx);
        }
    }
}

impl Handler<ViewChanged> for SettingsKeeper {
    type Result = ();

    fn handle(&mut self, ViewChanged(view): ViewChanged, ctx: &mut Self::Context) {
        let before = std::mem::replace(&mut self.view, view);
        self.record_schedule(ctx);
        if before.settings != self.view.settings || before.members != self.view.members {
            self.measure();
        }
    }
}

impl Handler<DescribeSettings> for SettingsKeeper {
    type Result = ResponseFuture<Result<Vec<SettingRow>, AdminError>>;

    /// The ring manager has every change that this node has acknowledged.
    fn handle(&mut self, _: DescribeSettings, _: &mut Self::Context) -> Self::Result {
        let (view, config) = (self.ring.send(ReadView), Arc::clone(&self.config));
        Box::pin(async move {
            let view = view.await.map_err(|_| AdminError::Stopping)?;
            Ok(SettingRow::all(&view.settings, |setting| unless_set(setting, &config, &view)))
        })
    }
}

impl Handler<DescribeConfiguration> for SettingsKeeper {
    type Result = Result<Vec<ConfiguredKey>, AdminError>;

    fn handle(&mut self, _: DescribeConfiguration, _: &mut Self::Context) -> Self::Result {
        let describe = |key: &Key| {
            let (mut described, value) = (ConfiguredKey::default(), key.read(&self.config));
            described.name = key.path.to_owned();
            described.scope = Scope::of(key).to_string();
            described.value = value.to_string();
            described.is_default = value == key.default_setting();
            described
        };
        Ok(keys().map(describe).collect())
    }
}

#[cfg(test)]
mod tests {
    use slipring_config::{Config, Scope, keys};
    use slipring_metadata::Setting;

    use super::{default_of, entries_of};

    #[test]
    fn a_setting_that_overrides_a_key_has_its_default_and_its_scope() {
        for setting in Setting::ALL.iter().chain(Setting::RETENTIONS) {
            assert_eq!(default_of(setting, &Config::default()), setting.default, "{}", setting.name);
            assert!(keys().all(|key| key.path != setting.name || Scope::of(key) == Scope::Cluster));
        }
    }

    #[test]
    fn only_changed_cluster_wide_keys_and_the_schedule_are_announced() {
        let mut config = Config::default();
        (config.streams.retention_s, config.backup.interval_s, config.node.workers) = (10, 60, 3);
        assert_eq!(Vec::from_iter(entries_of(&config).into_keys()), ["backup.interval_s", "streams.retention_s"]);
    }
}
