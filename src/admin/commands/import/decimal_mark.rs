//! Numbers as spreadsheets write them in different countries.
//!
//! `12.000` is twelve in Britain and twelve thousand in Germany. Spreadsheets put semicolons
//! between cells where the comma is the decimal mark, so in such a file that number is refused
//! until the command names the mark.

use slipring_item::Number;

/// The characters between thousands, besides the mark that is not the decimal one.
const GROUP_MARKS: [char; 4] = [' ', '\u{a0}', '\u{202f}', '\''];

/// What is known about the numbers of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DecimalMark {
    /// The mark is assumed to be a point, and thousands are not grouped.
    Assumed,
    /// The file has semicolons between its cells.
    Doubtful,
    /// The command has named the mark, so thousands may be grouped.
    Named(char),
}

impl DecimalMark {
    pub(super) fn of(named: Option<char>, separator: u8) -> Self {
        named.map_or(if separator == b';' { Self::Doubtful } else { Self::Assumed }, Self::Named)
    }

    pub(super) fn parse(self, cell: &str) -> Option<Number> {
        let cell = cell.trim();
        match self {
            Self::Doubtful if is_grouped(cell, &['.']) => None,
            Self::Assumed | Self::Doubtful => cell.parse().ok(),
            Self::Named(mark) => {
                let marks = [&GROUP_MARKS[..], &[if mark == ',' { '.' } else { ',' }]].concat();
                let marks = marks.as_slice();
                let (whole, fraction) = cell.split_at(cell.find(mark).unwrap_or(cell.len()));
                let whole = if is_grouped(whole, marks) { whole.replace(marks, "") } else { whole.to_owned() };
                let is_plain = !whole.contains(marks) && !fraction.contains(marks);
                (whole + &fraction.replace(mark, ".")).parse().ok().filter(|_| is_plain)
            }
        }
    }

    /// Returns the end of the error message that begins with "which is not".
    pub(super) fn expectation(self) -> &'static str {
        match self {
            Self::Assumed => "a number such as -1234.5: `--decimal-mark` reads other notations",
            Self::Doubtful => "an unambiguous number: `--decimal-mark ,` or `--decimal-mark .` says how to read it",
            Self::Named(',') => "a number such as -1.234,5",
            Self::Named(_) => "a number such as -1,234.5",
        }
    }
}

/// Whether a whole number has one of `marks` before each of its last groups of three digits.
fn is_grouped(number: &str, marks: &[char]) -> bool {
    let is_digits = |group: &str| group.bytes().all(|byte| byte.is_ascii_digit());
    number.trim_start_matches(['-', '+']).split_once(marks).is_some_and(|(first, rest)| {
        (1..=3).contains(&first.len())
            && is_digits(first)
            && !first.starts_with('0')
            && rest.split(marks).all(|group| group.len() == 3 && is_digits(group))
    })
}

#[cfg(test)]
mod tests {
    use super::DecimalMark::{Assumed, Doubtful, Named};

    #[test]
    fn a_number_is_read_by_the_mark_or_refused() {
        for (cell, expected) in [
            ("-12.000", [Some("-12"), None, Some("-12"), Some("-12000")]),
            ("0.125", [Some("0.125"), Some("0.125"), Some("0.125"), None]),
            ("1,5", [None, None, None, Some("1.5")]),
            ("1,234.5", [None, None, Some("1234.5"), None]),
            ("1\u{a0}234,5", [None, None, None, Some("1234.5")]),
        ] {
            let found = [Assumed, Doubtful, Named('.'), Named(',')].map(|mark| mark.parse(cell));
            assert_eq!(found, expected.map(|number| number?.parse().ok()), "{cell}");
        }
    }
}
