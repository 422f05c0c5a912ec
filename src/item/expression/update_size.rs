//! The size of an update, which counts what the request gives and not what it stores.

use super::ast::{Addend, Members, SetOperand, SetValue, Source, Update, UpdateStyle};
use super::document_path::{DocumentPath, PathStep};
use super::update_error::UpdateError;
use crate::number::Number;
use crate::value::MAX_ITEM_BYTES;

impl Update {
    /// Checks that the names and the values of the SET and ADD actions would fit into an item, even
    /// if they are not written. DynamoDB applies this limit to all updates but those of PartiQL.
    #[doc(hidden)]
    pub fn check_size(&self) -> Result<(), UpdateError> {
        if self.size() <= MAX_ITEM_BYTES { Ok(()) } else { Err(UpdateError::ItemTooLarge) }
    }

    fn size(&self) -> usize {
        let sets = self.sets.iter().map(|(path, value)| size_of_names(path) + size_of_given(value, self.style));
        let adds = self.adds.iter().map(|(path, addend)| size_of_names(path) + size_of_addend(addend));
        sets.chain(adds).sum()
    }
}

fn size_of_names(path: &DocumentPath) -> usize {
    let size = |step: &PathStep| match step {
        PathStep::Name(name) => name.len(),
        PathStep::Index(_) => 0,
    };
    path.root().len() + path.steps().iter().map(size).sum::<usize>()
}

fn size_of_given(value: &SetValue, style: UpdateStyle) -> usize {
    let size = |operand: &SetOperand| match &operand.otherwise {
        Source::Value(value) => value.size(),
        Source::Path(_) => 0,
    };
    match value {
        SetValue::Of(operand) => size(operand),
        // The legacy ADD of a list starts from an empty one, which is not in the request.
        SetValue::Appended(_, added) if style == UpdateStyle::AttributeUpdates => size(added),
        SetValue::Sum(left, right) | SetValue::Difference(left, right) | SetValue::Appended(left, right) => {
            size(left) + size(right)
        }
    }
}

fn size_of_addend(addend: &Addend) -> usize {
    match addend {
        Addend::Number(number) => number.size(),
        Addend::Members(Members::Texts(members)) => members.iter().map(String::len).sum(),
        Addend::Members(Members::Numbers(members)) => members.iter().map(Number::size).sum(),
        Addend::Members(Members::Bytes(members)) => members.iter().map(bytes::Bytes::len).sum(),
    }
}
