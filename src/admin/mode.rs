//! The mode of a table as an argument of `create` and `alter`.

use clap::ValueEnum;
use clap::builder::PossibleValue;

pub use crate::item::Mode;

impl ValueEnum for Mode {
    fn value_variants<'a>() -> &'a [Self] {
        &[Self::Leader, Self::Lww, Self::Siblings]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        let (name, help) = match self {
            Self::Leader => ("leader", "Each partition's leader orders the writes, and reads are linearizable"),
            Self::Lww => ("lww", "Any replica takes writes, and the latest write wins"),
            Self::Siblings => ("siblings", "Any replica takes writes, and concurrent ones are all kept"),
        };
        Some(PossibleValue::new(name).help(help))
    }
}
