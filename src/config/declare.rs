//! The declaration of a configuration key, and the macro that turns all declarations into the typed
//! configuration, its defaults, and the table of sections that other code iterates over.
//!
//! `C` is the type that the macro declares.

use super::{Fault, Rule, Setting, rule::Verdict};

/// One `[section]` of the configuration.
#[derive(Debug)]
pub struct Section<C: 'static> {
    /// The name between the brackets.
    pub name: &'static str,
    /// The description of the section.
    pub doc: &'static str,
    /// Its keys, in the order of the reference.
    pub keys: &'static [Key<C>],
}

/// The declaration of one configuration key.
#[derive(Debug)]
pub struct Key<C> {
    /// `section.name`
    pub path: &'static str,
    /// The name of the key's section.
    pub section: &'static str,
    /// The name within the section. The name of a number ends with its unit.
    pub name: &'static str,
    /// The unit of a numeric key, or empty.
    pub unit: &'static str,
    /// The values that the key accepts.
    pub rule: Rule,
    /// The description of what the key does.
    pub doc: &'static str,
    /// Advice on how to choose a value.
    pub choose: &'static str,
    pub(super) read: fn(&C) -> Setting,
    pub(super) write: fn(&mut C, &Setting) -> bool,
}

impl<C: Default> Key<C> {
    /// Returns the name of the environment variable that overrides the key.
    pub fn variable(&self) -> String {
        let (section, name) = (self.section.to_uppercase(), self.name.to_uppercase());
        format!("{}{section}__{name}", super::ENVIRONMENT_PREFIX)
    }

    /// Returns the key's value in `config`.
    pub fn read(&self, config: &C) -> Setting {
        (self.read)(config)
    }

    /// Returns the key's default value.
    pub fn default_setting(&self) -> Setting {
        self.read(&C::default())
    }

    /// Sets the key in `config`. Returns `false`, and changes nothing, if the field's type cannot
    /// hold the value.
    pub(super) fn write(&self, config: &mut C, setting: &Setting) -> bool {
        (self.write)(config, setting)
    }

    /// Checks `setting` against the key's rule. `value` is the text to quote in the fault.
    pub(super) fn fault(&self, setting: &Setting, value: String) -> Option<Fault> {
        match self.rule.verdict(setting) {
            Verdict::Fits => None,
            Verdict::WrongType => Some(self.wrong_type(value)),
            Verdict::NotAllowed => Some(self.not_allowed(value)),
        }
    }

    /// Describes the allowed values. A listener's example is its own default, because the other
    /// listener's port is taken.
    pub(super) fn allowed(&self) -> String {
        match self.rule {
            Rule::Listen => format!("{}, like {}", self.rule.allowed(), self.default_setting()),
            _ => self.rule.allowed(),
        }
    }

    pub(super) fn wrong_type(&self, value: String) -> Fault {
        Fault::WrongType { key: self.path.to_owned(), value, expected: self.rule.expected(), allowed: self.allowed() }
    }

    pub(super) fn not_allowed(&self, value: String) -> Fault {
        let (key, allowed) = (self.path.to_owned(), self.allowed());
        if self.rule.is_range() {
            Fault::OutOfRange { key, value, allowed }
        } else {
            Fault::NotAllowed { key, value, allowed }
        }
    }
}

/// Declares `Config`, a struct per section with its `Default`, and the table `SECTIONS`, from one
/// entry per key:
///
/// ```text
/// /// What the section is about.
/// [section] SectionType {
///     /// What the key does.
///     name: Type = default, unit "ms", within Rule::..., choose "how to choose it";
/// }
/// ```
macro_rules! declare_config {
    ($(
        $(#[doc = $section_doc:literal])+
        [$section:ident] $Section:ident {$(
            $(#[doc = $doc:literal])+
            $name:ident: $Type:ty = $default:expr,
                unit $unit:literal, within $rule:expr,
                choose $choose:literal;
        )+}
    )+) => {
        /// A node's whole configuration. A node without a file runs with the [`Default`].
        #[derive(Debug, Clone, PartialEq, Eq, Default)]
        pub struct Config {$(
            $(#[doc = $section_doc])+
            pub $section: $Section,
        )+}

        $(
            $(#[doc = $section_doc])+
            #[derive(Debug, Clone, PartialEq, Eq)]
            pub struct $Section {$(
                $(#[doc = $doc])+
                #[doc = ""]
                #[doc = $choose]
                pub $name: $Type,
            )+}

            impl Default for $Section {
                fn default() -> Self {
                    Self { $($name: $default),+ }
                }
            }
        )+

        /// Every section of the configuration with its keys, in the order of the reference.
        pub static SECTIONS: &[Section<Config>] = &[$(
            Section {
                name: stringify!($section),
                doc: concat!($($section_doc),+).trim_ascii(),
                keys: &[$(
                    Key {
                        path: concat!(stringify!($section), ".", stringify!($name)),
                        section: stringify!($section),
                        name: stringify!($name),
                        unit: $unit,
                        rule: $rule,
                        doc: concat!($($doc),+).trim_ascii(),
                        choose: $choose,
                        read: |config| config.$section.$name.to_setting(),
                        write: |config, setting| match Field::from_setting(setting) {
                            Some(value) => {
                                config.$section.$name = value;
                                true
                            }
                            None => false,
                        },
                    },
                )+],
            },
        )+];
    };
}

pub(super) use declare_config;
