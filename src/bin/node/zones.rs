//! The zones of a playground. Its nodes take them in turn.

use std::path::Path;
use std::{fs, io};

const NAMES: [&str; 5] = ["east", "north", "west", "south", "central"];

/// The file in a playground's folder that remembers the number of zones.
const FILE: &str = "zones";

/// The names of the zones, which may be none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Zones(&'static [&'static str]);

impl Zones {
    pub const MAX: i64 = NAMES.len() as i64;

    /// The requested zones for a new playground, and otherwise those that it was founded with.
    pub fn choose(asked: Option<u16>, dir: &Path, is_new: bool) -> Result<Self, String> {
        if is_new {
            return Ok(Self::first(asked.unwrap_or(0)));
        }
        let text = fs::read_to_string(dir.join(FILE)).unwrap_or_default();
        let kept = text.trim().parse().unwrap_or(0);
        match asked {
            Some(asked) if asked != kept => Err(format!(
                "the playground in {} has {kept} zones, and a node keeps its zone: --zones {asked} needs another --dir",
                dir.display()
            )),
            _ => Ok(Self::first(kept)),
        }
    }

    fn first(count: u16) -> Self {
        Self(&NAMES[..NAMES.len().min(usize::from(count))])
    }

    /// Saves the zones for the next start.
    pub fn keep(self, dir: &Path) -> io::Result<()> {
        fs::write(dir.join(FILE), format!("{}\n", self.0.len()))
    }

    /// The zone of the node with this number.
    pub fn of(self, number: u16) -> Option<&'static str> {
        let turn = usize::from(number).checked_rem(self.0.len())?;
        Some(self.0[turn])
    }
}

#[cfg(test)]
mod tests {
    use super::Zones;

    #[test]
    fn nodes_take_the_zones_in_turn_and_keep_them() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        assert_eq!(Zones::choose(None, dir, false).unwrap().of(0), None);
        assert!(Zones::choose(Some(3), dir, false).is_err());

        let zones = Zones::choose(Some(3), dir, true).unwrap();
        assert_eq!([0, 1, 2, 3].map(|number| zones.of(number).unwrap()), ["east", "north", "west", "east"]);
        zones.keep(dir).unwrap();
        assert_eq!(Zones::choose(None, dir, false), Ok(zones));
        assert_eq!(Zones::choose(Some(3), dir, false), Ok(zones));
        assert!(Zones::choose(Some(2), dir, false).is_err());
    }
}
