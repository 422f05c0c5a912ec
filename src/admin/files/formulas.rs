//! Keeps a spreadsheet from evaluating the strings of a CSV file as formulas.
//!
//! A spreadsheet takes a cell such as `=1+1` or `+4712345678` for a formula, even within quotes.
//! So `export` writes an apostrophe before it, and `import` removes that apostrophe. A text that
//! looks escaped already gets one more, so that every text comes back unchanged.

use std::borrow::Cow;

/// How a file holds texts that look like formulas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Formulas {
    Escaped,
    Bare,
}

impl Formulas {
    /// The meaning of the option `--bare-cells`.
    pub(crate) fn of(bare_cells: bool) -> Self {
        if bare_cells { Self::Bare } else { Self::Escaped }
    }

    pub fn escape(self, text: &str) -> Cow<'_, str> {
        if self.applies_to(text) { format!("'{text}").into() } else { text.into() }
    }

    pub(crate) fn unescape(self, cell: &str) -> &str {
        cell.strip_prefix('\'').filter(|text| self.applies_to(text)).unwrap_or(cell)
    }

    /// Spreadsheets may skip white space before they look for a formula.
    fn applies_to(self, text: &str) -> bool {
        self == Self::Escaped && text.trim_start_matches('\'').trim_start().starts_with(['=', '+', '-', '@'])
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Formulas;

    proptest! {
        #[test]
        fn no_cell_is_a_formula_and_every_text_comes_back(text in "['=+@ \ta-]{0,5}") {
            let cell = Formulas::Escaped.escape(&text);
            prop_assert!(!cell.trim_start().starts_with(['=', '+', '-', '@']));
            prop_assert_eq!(Formulas::Escaped.unescape(&cell), &text);
        }
    }
}
