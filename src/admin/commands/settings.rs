//! `settings`: shows or changes the settings that the cluster keeps in its metadata.

use slipring_client::CallError;
use slipring_messages::admin::DescribeStatus;
use slipring_messages::settings::{ChangeSetting, ChangeSettingError, DescribeSettings};

use crate::answer::{Answer, Format};
use crate::cli::settings_command::{SettingCommand, SettingsArguments};
use crate::connection::session::Session;
use crate::failure::Failure;
use crate::view::settings::SettingsView;

const UNCONFIRMED: &str = "this node cannot confirm its metadata, so these values may be out of date";

pub(super) async fn run(session: &Session, arguments: &SettingsArguments, format: Format) -> Result<Answer, Failure> {
    if !session.link.ask(&DescribeStatus).await?.knows_settings() {
        return Err(Failure::Setting(CallError::Refused(ChangeSettingError::UpgradeNeeded)));
    }
    let mut is_current = true;
    match &arguments.change {
        Some(SettingCommand::Set { name, value }) => session.link.change(&ChangeSetting::set(name, value)).await?,
        Some(SettingCommand::Reset { name }) => session.link.change(&ChangeSetting::reset(name)).await?,
        None => is_current = session.confirm_tables().await.is_ok(),
    }
    let rows = session.link.ask(&DescribeSettings).await?;
    let answer = Answer::of(&SettingsView(rows), format);
    Ok(if is_current { answer } else { answer.note(UNCONFIRMED) })
}
