//! `settings`.

use serde::{Serialize, Serializer};
use slipring_messages::settings::SettingRow;

use crate::answer::View;
use crate::blocks::{Block, Cell, Grid};

const OF_ANOTHER_VERSION: &str = "Only another version knows this setting, so this node ignores it";

/// The cluster's settings.
pub(crate) struct SettingsView(pub(crate) Vec<SettingRow>);

/// The JSON of one setting. The last three fields are `null` if only another version knows it.
#[derive(Serialize)]
struct SettingView<'a> {
    name: &'a str,
    value: u64,
    set: bool,
    default: Option<u64>,
    meaning: Option<&'a str>,
    allowed: Option<&'a str>,
}

impl<'a> From<&'a SettingRow> for SettingView<'a> {
    fn from(row: &'a SettingRow) -> Self {
        let definition = row.definition.as_ref();
        Self {
            name: &row.name,
            value: row.value.number,
            set: row.is_set,
            default: definition.map(|known| known.default.number),
            meaning: definition.map(|known| known.meaning.as_str()),
            allowed: definition.map(|known| known.allowed.as_str()),
        }
    }
}

impl Serialize for SettingsView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(SettingView::from))
    }
}

impl View for SettingsView {
    fn blocks(&self) -> Vec<Block> {
        let mut grid = Grid::new(&["SETTING", "VALUE", "DEFAULT", "MEANING"]).numbers(&[1, 2]);
        for row in &self.0 {
            let (default, meaning) = match &row.definition {
                Some(known) => (known.default.text.as_str(), known.meaning.as_str()),
                None => ("-", OF_ANOTHER_VERSION),
            };
            grid.row([row.name.as_str(), row.value.text.as_str(), default, meaning].map(Cell::new));
        }
        vec![grid.into()]
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::answer::Paint;

    #[test]
    fn a_setting_of_another_version_is_shown_without_a_default() {
        let settings = from_value(json!({"background.bytes_per_s": 50 << 20, "a.later_one": 7})).unwrap();
        let view = SettingsView(SettingRow::all(&settings));
        let text = view.text(Paint::default());
        assert!(text.contains("\nbackground.bytes_per_s  50MiB   100MiB  The most bytes"), "{text}");
        assert!(text.contains("\na.later_one                 7        -  Only another version"), "{text}");
        let unknown =
            json!({"name": "a.later_one", "value": 7, "set": true, "default": null, "meaning": null, "allowed": null});
        assert_eq!(json!(view)[1], unknown);
    }
}
