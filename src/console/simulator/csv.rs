//! A table of results for a spreadsheet. Units move into the header, a cell without a value stays
//! empty, and no text becomes a formula.

use std::borrow::Cow;

use slipring_admin::{Formulas, csv_row};
use slipring_sim::experiment::tables::Table;

pub(super) fn of(table: &Table) -> Vec<u8> {
    let header = table.header.iter().enumerate().map(|(column, name)| {
        let mut cells = table.rows.iter().filter_map(|row| row.get(column)).filter(|_| column >= table.texts);
        let unit = cells.find_map(|cell| with_unit(cell));
        Some(unit.map_or_else(|| name.into(), |(_, unit)| format!("{name} ({unit})").into()))
    });
    let mut file = csv_row(b',', header);
    for row in &table.rows {
        let cells = row.iter().enumerate().map(|(column, cell)| match column < table.texts {
            _ if cell == "-" => None,
            true => Some(Formulas::Escaped.escape(cell)),
            false => Some(Cow::from(with_unit(cell).map_or(cell.as_str(), |(number, _)| number))),
        });
        file.extend(csv_row(b',', cells));
    }
    file
}

fn with_unit(cell: &str) -> Option<(&str, &'static str)> {
    ["%", "ms", "x"].into_iter().find_map(|unit| Some((cell.strip_suffix(unit)?.trim_end(), unit)))
}

#[cfg(test)]
mod tests {
    use super::{Table, of};

    #[test]
    fn numbers_stay_numbers_and_texts_stay_texts() {
        let row = |cells: [&str; 3]| cells.map(str::to_owned).to_vec();
        let rows = vec![row(["=1+x", "-", "3"]), row(["a, b", "-6.5 %", "4"])];
        let table = Table { title: String::new(), header: row(["case", "over", "count"]), texts: 1, rows };
        assert_eq!(of(&table), b"case,over (%),count\n'=1+x,,3\n\"a, b\",-6.5,4\n");
    }
}
