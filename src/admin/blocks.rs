//! The structure of a command's output. This file prints it as text, and the console renders the
//! same blocks as HTML.

use comfy_table::presets::NOTHING;
use comfy_table::{CellAlignment, Color, ContentArrangement, Table};

use super::paint::Paint;

/// How many characters a progress bar has.
const BAR: u64 = 30;

/// A part of a command's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Block {
    /// A sentence. Commands and names in it stand in backquotes.
    Line(String),
    /// Labelled values. In text, the values begin at `column`.
    Fields {
        column: usize,
        rows: Vec<(&'static str, Cell)>,
    },
    Grid(Grid),
    /// Text whose lines and spaces matter. It ends with a newline.
    Preformatted(String),
    /// An empty line.
    Gap,
}

impl Block {
    pub fn line(sentence: impl Into<String>) -> Self {
        Self::Line(sentence.into())
    }

    pub fn fields<C: Into<Cell>>(column: usize, rows: impl IntoIterator<Item = (&'static str, C)>) -> Self {
        Self::Fields { column, rows: rows.into_iter().map(|(label, value)| (label, value.into())).collect() }
    }

    /// Returns the block as text, ending with a newline.
    pub(super) fn text(&self, paint: Paint) -> String {
        match self {
            Self::Line(sentence) => format!("{sentence}\n"),
            Self::Fields { column, rows } => {
                rows.iter().map(|(label, value)| format!("{label:<column$}{}\n", value.as_field(paint))).collect()
            }
            Self::Grid(grid) => grid.text(paint),
            Self::Preformatted(text) => text.clone(),
            Self::Gap => "\n".to_owned(),
        }
    }
}

/// A value in a grid, or beside a label.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cell {
    pub text: String,
    pub is_alarming: bool,
    /// How many steps are done, and how many there are.
    pub progress: Option<(u64, u64)>,
}

impl Cell {
    pub(crate) fn new(text: impl ToString) -> Self {
        Self { text: text.to_string(), ..Self::default() }
    }

    pub(crate) fn with_progress(self, done: u64, total: u64) -> Self {
        Self { progress: Some((done, total)), ..self }
    }

    fn as_field(&self, paint: Paint) -> String {
        let text = if self.is_alarming { paint.red(&self.text) } else { self.text.clone() };
        let Some(filled) = self.progress.and_then(|(done, total)| (done * BAR).checked_div(total)) else { return text };
        let bar: String = (0..BAR).map(|at| if at < filled { '#' } else { '.' }).collect();
        format!("[{bar}] {text}")
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self { text, ..Self::default() }
    }
}

/// Returns a cell that is red if `wanted`.
pub(crate) fn alarming(text: &str, wanted: bool) -> Cell {
    Cell { is_alarming: wanted, ..Cell::new(text) }
}

/// Rows under a header. As text it has no borders, so that it is easy to read and to copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grid {
    pub header: Vec<String>,
    /// The columns that are aligned to the right.
    pub numbers: Vec<usize>,
    pub rows: Vec<Vec<Cell>>,
}

impl Grid {
    pub fn new(header: &[&str]) -> Self {
        Self { header: header.iter().map(ToString::to_string).collect(), numbers: Vec::new(), rows: Vec::new() }
    }

    /// Aligns these columns to the right.
    pub fn numbers(self, columns: &[usize]) -> Self {
        Self { numbers: columns.to_vec(), ..self }
    }

    pub fn row<C: Into<Cell>>(&mut self, cells: impl IntoIterator<Item = C>) {
        self.rows.push(cells.into_iter().map(Into::into).collect());
    }

    fn text(&self, paint: Paint) -> String {
        let mut table = Table::new();
        table.load_style(NOTHING).set_content_arrangement(ContentArrangement::Disabled);
        if paint.colours {
            table.enforce_styling();
        } else {
            table.force_no_tty();
        }
        table.set_header(&self.header);
        for (at, column) in table.column_iter_mut().enumerate() {
            column.set_padding((0, 2));
            if self.numbers.contains(&at) {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
        let painted = |cell: &Cell| match cell.is_alarming {
            true => comfy_table::Cell::new(&cell.text).fg(Color::Red),
            false => comfy_table::Cell::new(&cell.text),
        };
        table.add_rows(self.rows.iter().map(|row| row.iter().map(painted)));
        table.lines().map(|line| line.trim_end().to_owned() + "\n").collect()
    }
}

impl From<Grid> for Block {
    fn from(grid: Grid) -> Self {
        Self::Grid(grid)
    }
}
