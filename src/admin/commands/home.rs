//! `cluster home`: shows or changes the zones that are preferred for leaders.

use slipring_client::CallError;
use slipring_messages::admin::{DescribeNodes, DescribeStatus};
use slipring_messages::home::{ChangeHome, DescribeHome, HomeError};

use crate::answer::{Answer, Format};
use crate::cli::command::HomeArguments;
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::view::home::HomeView;

pub(super) async fn run(session: &Session, arguments: &HomeArguments, format: Format) -> Result<Answer, Failure> {
    if !session.link.ask(&DescribeStatus).await?.knows_zones() {
        return Err(Failure::Home(CallError::Refused(HomeError::UpgradeNeeded)));
    }
    if arguments.changes_home() {
        session.link.change(&ChangeHome::to(&arguments.zones)).await?;
    }
    let home = session.link.ask(&DescribeHome).await?;
    let nodes = session.link.ask(&DescribeNodes).await?;
    Ok(Answer::of(&HomeView::new(home, &nodes), format))
}
