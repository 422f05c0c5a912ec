//! What an access key may do: its role, and the tables that the role applies to.

use std::fmt;

use thiserror::Error;

use crate::item::TableName;

/// The role of an access key. Each role includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Reads items and descriptions.
    Read,
    /// Also writes items.
    Write,
    /// Also changes tables and backups.
    #[default]
    Admin,
}

impl Role {
    /// All roles, the weakest first.
    pub const ALL: [Self; 3] = [Self::Read, Self::Write, Self::Admin];

    /// Returns the role's name in the file of access keys.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The rights of an access key. The default allows everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    role: Role,
    /// Names of tables, and prefixes that end with `*`. An empty list means all tables.
    tables: Vec<String>,
}

/// The tables that a request touches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Scope<'a> {
    Tables(Vec<&'a str>),
    /// The request can reach tables that it does not name.
    AllTables,
}

/// Why a key may not make a request.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum Denial {
    #[error("it has the role `{held}`, and this needs `{needed}`")]
    Role { held: Role, needed: Role },
    #[error("`{table}` is not among its tables")]
    Table { table: String },
    #[error("it is limited to some tables, and this needs all of them")]
    SomeTables,
}

impl Rights {
    /// Parses `[ROLE [TABLE ...]]`. Commas may separate the tables too.
    pub(super) fn parse(words: &[&str]) -> Option<Self> {
        let Some((role, listed)) = words.split_first() else { return Some(Self::default()) };
        let role = Role::ALL.into_iter().find(|known| known.name() == *role)?;
        let tables: Vec<&str> = listed.iter().flat_map(|word| word.split_terminator(',')).collect();
        let is_valid = |table: &&str| *table == "*" || TableName::new(table.strip_suffix('*').unwrap_or(table)).is_ok();
        tables.iter().all(is_valid).then(|| Self { role, tables: tables.into_iter().map(str::to_owned).collect() })
    }

    pub fn role(&self) -> Role {
        self.role
    }

    /// Whether the role applies to this table.
    pub(crate) fn covers(&self, table: &str) -> bool {
        let matches = |own: &String| own.strip_suffix('*').map_or(own == table, |prefix| table.starts_with(prefix));
        self.tables.is_empty() || self.tables.iter().any(matches)
    }

    /// Checks a request that needs this role on all tables of `scope`.
    pub(crate) fn check(&self, needed: Role, scope: &Scope<'_>) -> Result<(), Denial> {
        match scope {
            _ if self.role < needed => Err(Denial::Role { held: self.role, needed }),
            Scope::AllTables if self.tables.is_empty() || self.tables.iter().any(|own| own == "*") => Ok(()),
            Scope::AllTables => Err(Denial::SomeTables),
            Scope::Tables(tables) => match tables.iter().find(|table| !self.covers(table)) {
                Some(table) => Err(Denial::Table { table: (*table).to_owned() }),
                None => Ok(()),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::{Denial, Rights, Role, Scope};

    fn parse(text: &str) -> Option<Rights> {
        Rights::parse(&text.split_whitespace().collect::<Vec<_>>())
    }

    #[test]
    fn only_a_star_makes_a_name_a_prefix() {
        let rights = parse("read orders, shop-*").unwrap();
        let covered = ["orders", "orders-old", "Orders", "shop-carts", "shop"].map(|table| rights.covers(table));
        assert_eq!(covered, [true, false, false, true, false]);
    }

    #[test]
    fn a_key_without_tables_has_all_of_them() {
        let of_all = |text| parse(text).unwrap().check(Role::Admin, &Scope::AllTables);
        assert_eq!(["", "admin", "admin *", "admin a*"].map(of_all), [Ok(()), Ok(()), Ok(()), Err(Denial::SomeTables)]);
    }

    #[test]
    fn a_mistake_never_grants_anything() {
        for text in ["reader", "orders", "READ", "read ,", "read a,,b", "read *-old", "read a**", "read \"orders\""] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_request_needs_the_role_and_every_one_of_its_tables(
            (held, needed) in (0..3_usize, 0..3_usize),
            own in vec("[ab]{1,2}", 1..5),
            asked in vec("[ab]{1,2}", 0..3),
        ) {
            let rights = parse(&format!("{} {}", Role::ALL[held], own.join(","))).unwrap();
            let verdict = rights.check(Role::ALL[needed], &Scope::Tables(asked.iter().map(String::as_str).collect()));
            prop_assert_eq!(verdict.is_ok(), held >= needed && asked.iter().all(|table| own.contains(table)));
        }
    }
}
