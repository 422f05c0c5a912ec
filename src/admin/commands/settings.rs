//! `settings`: shows or changes the cluster's settings, and shows those of each member.

use futures_util::future::join_all;
use slipring_messages::admin::{DescribeNodes, DescribeStatus};
use slipring_messages::settings::{ChangeSetting, DescribeConfiguration, DescribeSettings, SettingValue};

use crate::answer::{Answer, Format};
use crate::cli::settings_command::{SettingCommand, SettingsArguments};
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::view::configurations::ConfigurationsView;
use crate::view::settings::SettingsView;

const UNCONFIRMED: &str = "this node cannot confirm its metadata, so these values may be out of date";

pub(super) async fn run(session: &Session, arguments: &SettingsArguments, format: Format) -> Result<Answer, Failure> {
    let mut is_current = true;
    match &arguments.change {
        Some(SettingCommand::Set { name, value }) => session.link.change(&ChangeSetting::set(name, value)).await?,
        Some(SettingCommand::Reset { name }) => session.link.change(&ChangeSetting::reset(name)).await?,
        None => is_current = session.confirm_tables().await.is_ok(),
    }
    let mut rows = session.link.ask(&DescribeSettings).await?;
    if let Some(SettingCommand::Set { name, .. } | SettingCommand::Reset { name }) = &arguments.change {
        rows.retain(|row| row.name == *name);
    }
    let members = if arguments.changes_a_setting() { None } else { Some(of_members(session, arguments.all).await?) };
    let silence = members.as_ref().and_then(ConfigurationsView::silence);
    let answer = silence.into_iter().fold(Answer::of(&SettingsView::new(rows, members), format), Answer::note);
    Ok(if is_current { answer } else { answer.note(UNCONFIRMED) })
}

/// Fetches the configuration of each member. Without `all`, it leaves out what none has changed.
pub async fn of_members(session: &Session, all: bool) -> Result<ConfigurationsView, Failure> {
    let link = &session.link;
    let (members, settings, status) =
        tokio::try_join!(link.ask(&DescribeNodes), link.ask(&DescribeSettings), link.ask(&DescribeStatus))?;
    let replies = join_all(members.iter().map(|member| session.ask_member(member, &DescribeConfiguration))).await;
    let mut view = ConfigurationsView::new(members.iter().map(|member| member.name.to_string()).zip(replies), all);
    for member in &members {
        let node = member.name.as_str();
        for row in settings.iter().filter(|row| row.is_set) {
            view.overrule(node, &row.name, &row.value);
        }
        for (key, number) in [("node.weight", member.weight.into()), ("replication.n", status.quorum[0].into())] {
            view.overrule(node, key, &SettingValue { number, text: number.to_string() });
        }
    }
    Ok(view)
}
