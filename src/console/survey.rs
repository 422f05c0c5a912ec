//! Reads the metrics of all members.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use slipring_admin::connection::session::Session;
use slipring_admin::view::metrics::MetricsView;
use slipring_messages::admin::{DescribeNodes, ReadMetrics};

pub(crate) struct Survey {
    /// The other members that can be reached, with the URLs of their consoles.
    pub(crate) consoles: BTreeMap<String, String>,
    /// The members that take scheduled backups, with their periods in seconds.
    pub(crate) schedules: BTreeMap<String, u64>,
    /// The members that have not answered.
    pub(crate) silent: Vec<String>,
}

impl Survey {
    /// Returns `None` if the node itself does not answer.
    pub(crate) async fn take(session: &Session) -> Option<Self> {
        let members = session.link.ask(&DescribeNodes).await.ok()?;
        let expositions = join_all(members.iter().map(|member| session.ask_member(member, &ReadMetrics))).await;
        let (mut consoles, mut schedules) = (BTreeMap::new(), BTreeMap::new());
        let mut silent = Vec::new();
        for (member, exposition) in members.iter().zip(expositions) {
            let name = member.name.to_string();
            let Some(exposition) = exposition else {
                silent.push(name);
                continue;
            };
            let samples = |prefix| MetricsView::new(&exposition, Some(prefix)).samples;
            let url = samples("slipring_console_address").pop().and_then(|mut sample| sample.labels.remove("url"));
            let is_web = |url: &String| url.starts_with("http://") || url.starts_with("https://");
            consoles.extend(url.filter(|url| is_web(url) && !member.this_node).map(|url| (name.clone(), url)));
            let period_s = samples("slipring_backup_interval_seconds").pop().and_then(|it| it.value.parse().ok());
            schedules.extend(period_s.filter(|period_s| *period_s > 0).map(|period_s| (name.clone(), period_s)));
        }
        Some(Self { consoles, schedules, silent })
    }
}
