//! Document paths, which point to a value inside an item.
//!
//! ```text
//!   a.b[3]    attribute "a", steps [Name "b", Index 3]
//! ```
//!
//! Placeholders are already resolved, so a path holds real attribute names.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::codec::Place;
use crate::value::{AttributeValue, Item};

/// The maximum number of elements in a path, including the attribute name.
pub const MAX_PATH_ELEMENTS: usize = 32;

/// The greatest list index in an expression, which is the greatest index of a Java list.
pub const MAX_LIST_INDEX: u32 = i32::MAX.unsigned_abs();

/// A path from an item to one of its values.
///
/// Paths are ordered by attribute and then step by step, so a path sorts directly before the paths
/// inside it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "(String, Vec<PathStep>)", into = "(String, Vec<PathStep>)")]
pub struct DocumentPath {
    attribute: String,
    steps: Vec<PathStep>,
}

/// A step from a value to one within it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PathStep {
    /// To an element of a list.
    Index(u32),
    /// To an entry of a map.
    Name(String),
}

/// A path has more elements than [`MAX_PATH_ELEMENTS`], or an index beyond [`MAX_LIST_INDEX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a document path has {elements} elements, more than {MAX_PATH_ELEMENTS}, or an index too large")]
pub struct PathOutOfBounds {
    /// The number of elements in the path.
    pub elements: usize,
}

impl DocumentPath {
    /// The path to an attribute.
    #[must_use]
    pub fn attribute(name: impl Into<String>) -> Self {
        Self { attribute: name.into(), steps: Vec::new() }
    }

    /// Creates the path that follows `steps` from an attribute.
    ///
    /// # Errors
    ///
    /// [`PathOutOfBounds`] if there are too many steps, or an index is too large.
    pub fn new(attribute: impl Into<String>, steps: Vec<PathStep>) -> Result<Self, PathOutOfBounds> {
        let elements = steps.len() + 1;
        let beyond = |step: &PathStep| matches!(step, PathStep::Index(index) if *index > MAX_LIST_INDEX);
        if elements > MAX_PATH_ELEMENTS || steps.iter().any(beyond) {
            return Err(PathOutOfBounds { elements });
        }
        Ok(Self { attribute: attribute.into(), steps })
    }

    /// Returns the name of the top-level attribute.
    #[must_use]
    pub fn root(&self) -> &str {
        &self.attribute
    }

    /// Returns the steps after the top-level attribute.
    #[must_use]
    pub fn steps(&self) -> &[PathStep] {
        &self.steps
    }

    /// Returns the value at this path in `item`, if there is one.
    #[must_use]
    pub fn find<'a>(&self, item: &'a Item) -> Option<&'a AttributeValue> {
        self.find_from(0, item.get(&self.attribute)?)
    }

    /// Follows the remaining steps from the value to which the first `taken` steps lead.
    pub(super) fn find_from<'a>(&self, taken: usize, value: &'a AttributeValue) -> Option<&'a AttributeValue> {
        self.steps[taken..].iter().try_fold(value, |value, step| step.from(value))
    }

    /// Returns an element of the path. The attribute has the depth 0.
    pub(super) fn place(&self, depth: usize) -> Place<'_> {
        depth.checked_sub(1).map_or(Place::Name(&self.attribute), |step| self.steps[step].place())
    }

    /// Returns whether `other` is this path or lies inside it.
    #[must_use]
    pub fn contains(&self, other: &Self) -> bool {
        self.attribute == other.attribute && other.steps.starts_with(&self.steps)
    }

    /// Returns whether one path treats a value as a list and the other treats it as a map.
    #[must_use]
    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        let first_difference = self.steps.iter().zip(&other.steps).find(|(ours, theirs)| ours != theirs);
        let kinds = |(ours, theirs)| matches!((ours, theirs), (&PathStep::Name(_), &PathStep::Index(_)));
        self.attribute == other.attribute
            && first_difference.is_some_and(|(ours, theirs)| kinds((ours, theirs)) || kinds((theirs, ours)))
    }
}

impl PathStep {
    pub(super) fn place(&self) -> Place<'_> {
        match self {
            Self::Index(index) => Place::Index(*index),
            Self::Name(name) => Place::Name(name),
        }
    }

    /// Follows the step from `value`. Returns `None` if the target is missing or `value` has the
    /// wrong type.
    fn from<'a>(&self, value: &'a AttributeValue) -> Option<&'a AttributeValue> {
        match (self, value) {
            (Self::Name(name), AttributeValue::M(entries)) => entries.get(name),
            (Self::Index(index), AttributeValue::L(values)) => values.get(usize::try_from(*index).ok()?),
            _ => None,
        }
    }
}

impl TryFrom<(String, Vec<PathStep>)> for DocumentPath {
    type Error = PathOutOfBounds;

    fn try_from((attribute, steps): (String, Vec<PathStep>)) -> Result<Self, PathOutOfBounds> {
        Self::new(attribute, steps)
    }
}

impl From<DocumentPath> for (String, Vec<PathStep>) {
    fn from(path: DocumentPath) -> Self {
        (path.attribute, path.steps)
    }
}

/// Formats the path as DynamoDB's errors do: `[a, b, [3]]`.
impl fmt::Display for DocumentPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}", self.attribute)?;
        for step in &self.steps {
            match step {
                PathStep::Name(name) => write!(f, ", {name}")?,
                PathStep::Index(index) => write!(f, ", [{index}]")?,
            }
        }
        f.write_str("]")
    }
}
