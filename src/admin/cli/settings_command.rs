//! The arguments of `settings`.

use clap::{Args, Subcommand};

/// The arguments of `settings`.
#[derive(Clone, Debug, PartialEq, Args)]
#[command(after_help = "\
A change holds for all members at once, and survives restarts. The other settings are in each node's configuration.

Examples:
  settings
  settings set background.bytes_per_s 50MiB
  settings reset background.bytes_per_s")]
#[non_exhaustive]
pub struct SettingsArguments {
    #[command(subcommand)]
    pub(crate) change: Option<SettingCommand>,
}

impl SettingsArguments {
    pub fn changes_a_setting(&self) -> bool {
        self.change.is_some()
    }
}

#[derive(Clone, Debug, PartialEq, Subcommand)]
pub(crate) enum SettingCommand {
    /// Give a setting another value
    Set {
        /// Its name
        name: String,
        /// A whole number; a size may end in KiB, MiB or GiB
        #[arg(allow_negative_numbers = true)]
        value: String,
    },
    /// Go back to a setting's default
    Reset {
        /// Its name
        name: String,
    },
}
