//! Starts the playground's members, and finds out whether that has worked.

use std::time::Duration;

use slipring_admin::connection::session::Session;
use slipring_messages::admin::{DescribeNodes, NodeRow};
use tokio::time::{Instant, sleep};

use super::{Order, Playground, PlaygroundNode};

/// A node that cannot start exits within this time.
const WATCH_FOR: Duration = Duration::from_secs(5);

const LOOK_INTERVAL: Duration = Duration::from_millis(100);

impl Playground {
    /// Returns the nodes that are members of the cluster.
    pub(crate) async fn members(&self, session: &Session) -> Result<Vec<PlaygroundNode>, String> {
        let (mut nodes, rows) = (self.ask(Order::List).await?, rows(session).await?);
        nodes.retain(|node| rows.iter().any(|row| row.name.as_str() == node.name));
        Ok(nodes)
    }

    /// Starts stopped members, and returns a sentence about their state.
    pub(crate) async fn start(&self, session: &Session, names: &[&str]) -> Result<String, String> {
        let members = self.members(session).await?;
        if let Some(name) = names.iter().find(|name| members.iter().all(|member| member.name != **name)) {
            return Err(format!("`{name}` is not a member of the cluster, so it cannot come back: add a new node"));
        }
        for name in names {
            self.ask(Order::Start((*name).to_owned())).await?;
        }
        let (began, listed) = (Instant::now(), names.join("`, `"));
        while began.elapsed() < WATCH_FOR {
            sleep(LOOK_INTERVAL).await;
            let nodes = self.ask(Order::List).await?;
            if let Some(node) = nodes.iter().find(|node| node.pid.is_none() && names.contains(&node.name.as_str())) {
                return Err(format!("`{}` has exited again: the playground's terminal says why", node.name));
            }
            if rows(session).await?.iter().all(|row| row.reachable || !names.contains(&row.name.as_str())) {
                return Ok(format!("the cluster reaches `{listed}` again"));
            }
        }
        Ok(format!("the start of `{listed}` is still under way"))
    }
}

async fn rows(session: &Session) -> Result<Vec<NodeRow>, String> {
    session.link.ask(&DescribeNodes).await.map_err(|failure| failure.to_string())
}
