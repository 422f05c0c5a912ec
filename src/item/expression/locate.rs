//! Finds the values at many paths in one pass over an encoded item.

use super::document_path::DocumentPath;
use crate::codec::{CodecError, Cursor, EncodedValue};

/// Calls `found` with the position in `paths` and the value of each path that the item has. The
/// paths must be sorted.
pub(super) fn locate<'a>(
    item: &'a [u8],
    paths: &[&DocumentPath],
    mut found: impl FnMut(usize, EncodedValue<'a>) -> Result<(), CodecError>,
) -> Result<(), CodecError> {
    locate_in(Cursor::of_item(item)?, paths, 0, 0, &mut found)
}

/// The paths share their first `depth` elements, and have more. The first has the position `first`.
fn locate_in<'a>(
    mut parts: Cursor<'a>,
    paths: &[&DocumentPath],
    mut first: usize,
    depth: usize,
    found: &mut impl FnMut(usize, EncodedValue<'a>) -> Result<(), CodecError>,
) -> Result<(), CodecError> {
    for group in paths.chunk_by(|one, other| one.place(depth) == other.place(depth)) {
        if let Some(value) = parts.seek(group[0].place(depth))? {
            let ending_here = group.iter().take_while(|path| path.steps().len() == depth).count();
            (first..first + ending_here).try_for_each(|at| found(at, value))?;
            if ending_here < group.len()
                && let Some(inner) = value.parts()?
            {
                locate_in(inner, &group[ending_here..], first + ending_here, depth + 1, found)?;
            }
        }
        first += group.len();
    }
    Ok(())
}
