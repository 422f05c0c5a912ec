//! The parts of an item that a projection picks.
//!
//! ```text
//!   a.b, a.c[2], d    a ┬ b: whole
//!                       └ c ─ [2]: whole
//!                     d: whole
//! ```
//!
//! The paths are compiled into a tree once, and each item is walked along that tree. Picked list
//! elements keep their order, and the gaps between them are closed. A map or list with no picked
//! element is left out. Key attributes are returned only if a path names them.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::document_path::{DocumentPath, PathStep};
use crate::codec::{CodecError, Cursor, EncodedValue, PartsWriter, Place};
use crate::value::Item;

/// Which parts of items to return.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "Vec<DocumentPath>", into = "Vec<DocumentPath>")]
pub struct Projection {
    paths: Vec<DocumentPath>,
    tree: Tree,
}

/// Paths by their first element.
#[derive(Clone, Debug, Default)]
struct Tree(BTreeMap<String, Branch>);

#[derive(Clone, Debug)]
enum Branch {
    /// A path ends here, so the whole value is picked.
    Whole,
    Within(BTreeMap<PathStep, Branch>),
}

impl Projection {
    /// Creates the projection of these paths. If two paths overlap, the shorter one wins.
    #[must_use]
    pub fn new(paths: Vec<DocumentPath>) -> Self {
        let tree = paths.iter().collect();
        Self { paths, tree }
    }

    /// The paths, in the order in which they are written.
    #[must_use]
    pub fn paths(&self) -> &[DocumentPath] {
        &self.paths
    }

    /// Returns the projected parts of `item`.
    ///
    /// # Panics
    ///
    /// If the item is nested deeper than [`Item::validate`] allows.
    #[must_use]
    pub fn apply(&self, item: &Item) -> Item {
        let picked = self.apply_to_encoded(&item.to_bytes());
        picked.and_then(|picked| Item::from_bytes(&picked)).expect("the item is not too deep")
    }

    /// Like [`apply`](Self::apply), from and to encoded items.
    #[doc(hidden)]
    pub fn apply_to_encoded(&self, item: &[u8]) -> Result<Bytes, CodecError> {
        let mut out = Vec::new();
        let branches = self.tree.0.iter().map(|(name, branch)| (Place::Name(name), branch));
        pick_parts(branches, Cursor::of_item(item)?, &mut out)?;
        Ok(out.into())
    }
}

/// Writes a document with the picked parts, and returns their number.
fn pick_parts<'a>(
    branches: impl Iterator<Item = (Place<'a>, &'a Branch)>,
    mut parts: Cursor<'_>,
    out: &mut Vec<u8>,
) -> Result<usize, CodecError> {
    let mut picked = PartsWriter::like(&parts, out);
    for (place, branch) in branches {
        if let Some(value) = parts.seek(place)? {
            picked.add(place, |out| branch.pick(value, out))?;
        }
    }
    Ok(picked.finish())
}

impl PartialEq for Projection {
    fn eq(&self, other: &Self) -> bool {
        self.paths == other.paths
    }
}

impl Eq for Projection {}

impl From<Vec<DocumentPath>> for Projection {
    fn from(paths: Vec<DocumentPath>) -> Self {
        Self::new(paths)
    }
}

impl From<Projection> for Vec<DocumentPath> {
    fn from(projection: Projection) -> Self {
        projection.paths
    }
}

impl Tree {
    fn add(&mut self, path: &DocumentPath) {
        match (path.steps(), self.0.get_mut(path.root())) {
            (_, Some(Branch::Whole)) => {}
            ([first, rest @ ..], Some(Branch::Within(branches))) => add(branches, first, rest),
            ([], _) => {
                self.0.insert(path.root().to_owned(), Branch::Whole);
            }
            (steps, None) => {
                self.0.insert(path.root().to_owned(), Branch::along(steps));
            }
        }
    }
}

fn add(branches: &mut BTreeMap<PathStep, Branch>, first: &PathStep, rest: &[PathStep]) {
    match (rest, branches.get_mut(first)) {
        (_, Some(Branch::Whole)) => {}
        ([next, rest @ ..], Some(Branch::Within(branches))) => add(branches, next, rest),
        (rest, _) => {
            branches.insert(first.clone(), Branch::along(rest));
        }
    }
}

impl<'a> FromIterator<&'a DocumentPath> for Tree {
    fn from_iter<I: IntoIterator<Item = &'a DocumentPath>>(paths: I) -> Self {
        let mut tree = Self::default();
        paths.into_iter().for_each(|path| tree.add(path));
        tree
    }
}

impl Branch {
    fn along(steps: &[PathStep]) -> Self {
        steps.iter().rev().fold(Self::Whole, |branch, step| Self::Within(BTreeMap::from([(step.clone(), branch)])))
    }

    /// Writes what is picked of the value, and returns whether that is anything.
    fn pick(&self, value: EncodedValue<'_>, out: &mut Vec<u8>) -> Result<bool, CodecError> {
        let Self::Within(branches) = self else {
            let (bytes, _) = value.measure()?;
            out.extend_from_slice(bytes);
            return Ok(true);
        };
        let Some(parts) = value.parts()? else { return Ok(false) };
        let branches = branches.iter().map(|(step, branch)| (step.place(), branch));
        Ok(pick_parts(branches, parts, out)? > 0)
    }
}

/// Tests projections with a table of examples, and checks that each path finds the same value in
/// the result as in the item.
#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use crate::expression::{DocumentPath, PathStep, Placeholders, Projection, arbitrary};
    use crate::{Item, item_from_dynamodb_json};

    fn item(json: &Value) -> Item {
        item_from_dynamodb_json(json).unwrap()
    }

    #[test]
    fn picks_what_paths_say() {
        let n = |number: i64| json!({"N": number.to_string()});
        let old = item(&json!({
            "id": n(0), "a": {"M": {"x": n(1), "y": {"L": [n(2), n(3), {"M": {"z": n(4), "w": n(5)}}]}}}, "s": {"S": "t"},
        }));
        let table = [
            ("s", json!({"s": {"S": "t"}})),
            ("gone, s, id", json!({"s": {"S": "t"}, "id": n(0)})),
            ("a.x", json!({"a": {"M": {"x": n(1)}}})),
            ("a.y[2].w, a.y[0]", json!({"a": {"M": {"y": {"L": [n(2), {"M": {"w": n(5)}}]}}}})),
            ("a.y[1], a.x", json!({"a": {"M": {"x": n(1), "y": {"L": [n(3)]}}}})),
            ("a.y[9], a.gone, a.y[2].gone, s.x, id[0], a.x.y", json!({})),
            ("a.y", json!({"a": {"M": {"y": {"L": [n(2), n(3), {"M": {"z": n(4), "w": n(5)}}]}}}})),
        ];
        for (text, picked) in table {
            let projection = Projection::parse(text, &mut Placeholders::none()).unwrap();
            assert_eq!(projection.apply(&old), item(&picked), "{text}");
        }
    }

    #[test]
    fn of_overlapping_paths_the_shorter_counts() {
        let path = |steps: &[&str]| {
            let steps = steps.iter().map(|step| PathStep::Name((*step).to_owned())).collect();
            DocumentPath::new("a", steps).unwrap()
        };
        let old = item(&json!({"a": {"M": {"b": {"M": {"c": {"N": "1"}, "d": {"N": "2"}}}, "e": {"N": "3"}}}}));
        for paths in [vec![path(&["b"]), path(&["b", "c"])], vec![path(&["b", "c"]), path(&["b"])]] {
            let picked = Projection::new(paths).apply(&old);
            assert_eq!(picked, item(&json!({"a": {"M": {"b": {"M": {"c": {"N": "1"}, "d": {"N": "2"}}}}}})));
        }
    }

    /// Translates a path into the projected item, where each index becomes the number of lower
    /// indexes that were picked.
    fn moved(path: &DocumentPath, projection: &Projection, item: &Item) -> DocumentPath {
        let mut steps = Vec::new();
        for (at, step) in path.steps().iter().enumerate() {
            let PathStep::Index(index) = step else {
                steps.push(step.clone());
                continue;
            };
            let lower = (0..*index).filter(|lower| {
                let mut prefix = path.steps()[..at].to_vec();
                prefix.push(PathStep::Index(*lower));
                let prefix = DocumentPath::new(path.root(), prefix).unwrap();
                projection.paths().iter().any(|other| prefix.contains(other) && other.find(item).is_some())
            });
            steps.push(PathStep::Index(u32::try_from(lower.count()).unwrap()));
        }
        DocumentPath::new(path.root(), steps).unwrap()
    }

    fn leaves(value: &crate::AttributeValue) -> usize {
        use crate::AttributeValue;
        match value {
            AttributeValue::L(values) if !values.is_empty() => values.iter().map(leaves).sum(),
            AttributeValue::M(entries) if !entries.is_empty() => entries.values().map(leaves).sum(),
            _ => 1,
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1000))]

        #[test]
        fn picks_what_each_path_finds_and_nothing_else(projection in arbitrary::projection(), item in arbitrary::item()) {
            let picked = projection.apply(&item);
            prop_assert_eq!(projection.apply_to_encoded(&item.to_bytes()), Ok(picked.to_bytes()));
            let mut expected = 0;
            for path in projection.paths() {
                let found = path.find(&item);
                prop_assert!(found.is_none() || moved(path, &projection, &item).find(&picked) == found, "{}", path);
                expected += found.map_or(0, leaves);
            }
            prop_assert_eq!(picked.iter().map(|(_, value)| leaves(value)).sum::<usize>(), expected);
        }
    }
}
