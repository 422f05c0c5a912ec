//! `cluster home`: shows or changes the zones that are preferred for leaders.

use slipring_messages::admin::DescribeNodes;
use slipring_messages::home::{ChangeHome, DescribeHome};

use crate::answer::{Answer, Format};
use crate::cli::command::HomeArguments;
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::view::home::HomeView;

pub(super) async fn run(session: &Session, arguments: &HomeArguments, format: Format) -> Result<Answer, Failure> {
    if arguments.changes_home() {
        session.link.change(&ChangeHome::to(&arguments.zones)).await?;
    }
    let home = session.link.ask(&DescribeHome).await?;
    let nodes = session.link.ask(&DescribeNodes).await?;
    Ok(Answer::of(&HomeView::new(home, &nodes), format))
}
