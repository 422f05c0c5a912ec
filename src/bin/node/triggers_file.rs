//! Loads the triggers of the file and the seed, and loads them again when the file changes.

use slipring::config::{Config, TriggersError};
use slipring::http::triggers::{TriggerRunner, Triggers};
use slipring::metrics::Metrics;
use slipring::seed::SeedTriggers;
use tokio::sync::watch;
use tracing::info;

use super::followed::{Followed, LOOK_INTERVAL};

/// The triggers of a node.
pub struct LoadedTriggers {
    /// `None` if the node can never have a trigger.
    pub handle: Option<Triggers>,
    pub runner: Option<TriggerRunner>,
    /// Names a handler of the seed for as long as the node has no trigger.
    pub uncalled: watch::Receiver<Option<String>>,
}

/// Also returns the loop that follows the file, if there is one. It needs a thread of its own,
/// because a read from a network mount can hang.
pub fn load(
    config: &Config,
    of_seed: SeedTriggers,
    metrics: &Metrics,
) -> Result<(LoadedTriggers, Option<impl FnOnce() + Send + use<>>), TriggersError> {
    let has_file = config.streams.triggers_file.is_some();
    let mut file = Followed::new("triggers", config.triggers()?);
    let all = of_seed.merged_with(&file.in_use);
    let (tell_uncalled, uncalled) = watch::channel(of_seed.uncalled.clone().filter(|_| all.is_empty()));
    if !has_file && all.is_empty() {
        return Ok((LoadedTriggers { handle: None, runner: None, uncalled }, None));
    }
    let (handle, runner) = Triggers::new(all);
    let loaded = LoadedTriggers { handle: Some(handle.clone()), runner: Some(runner), uncalled };
    let (config, metrics) = (config.clone(), metrics.clone());
    let follow = move || loop {
        std::thread::sleep(LOOK_INTERVAL);
        if file.has_changed(config.triggers()) {
            let all = of_seed.merged_with(&file.in_use);
            let count = all.len();
            handle.define(all);
            tell_uncalled.send_replace(of_seed.uncalled.clone().filter(|_| count == 0));
            info!(triggers = count, "the triggers have been reloaded");
        }
        metrics.triggers.set_file_problem(file.problem().map(ToString::to_string));
    };
    Ok((loaded, has_file.then_some(follow)))
}
