//! `settings`.

use serde::{Serialize, Serializer};
use slipring_messages::settings::SettingRow;

use super::configurations::ConfigurationsView;
use crate::answer::View;
use crate::blocks::{Block, Cell, Grid};

const OF_ANOTHER_VERSION: &str = "Only another version knows this setting, so this node ignores it";

/// The cluster's settings, and the members' own if they were fetched.
#[derive(Serialize)]
pub struct SettingsView {
    #[serde(serialize_with = "serialize_rows")]
    cluster: Vec<SettingRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    members: Option<ConfigurationsView>,
}

impl SettingsView {
    pub fn new(cluster: Vec<SettingRow>, members: Option<ConfigurationsView>) -> Self {
        Self { cluster, members }
    }
}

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

fn serialize_rows<S: Serializer>(rows: &[SettingRow], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(rows.iter().map(SettingView::from))
}

impl View for SettingsView {
    fn blocks(&self) -> Vec<Block> {
        let mut grid = Grid::new(&["SETTING", "VALUE", "DEFAULT", "MEANING"]).numbers(&[1, 2]);
        for row in &self.cluster {
            let (default, meaning) = match &row.definition {
                Some(known) => (known.default.text.as_str(), known.meaning.as_str()),
                None => ("-", OF_ANOTHER_VERSION),
            };
            grid.row([row.name.as_str(), row.value.text.as_str(), default, meaning].map(Cell::new));
        }
        let of_members = self.members.iter().flat_map(View::blocks).flat_map(|block| [Block::Gap, block]);
        std::iter::once(grid.into()).chain(of_members).collect()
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
        let view = SettingsView::new(SettingRow::all(&settings, |setting| setting.default), None);
        let text = Vec::from_iter(view.text(Paint::default()).split_whitespace()).join(" ");
        assert!(text.contains("background.bytes_per_s 50MiB 100MiB The most bytes"), "{text}");
        assert!(text.contains("a.later_one 7 - Only another version"), "{text}");
        let unknown =
            json!({"name": "a.later_one", "value": 7, "set": true, "default": null, "meaning": null, "allowed": null});
        assert_eq!(json!(view)["cluster"].as_array().unwrap().last(), Some(&unknown));
    }
}
