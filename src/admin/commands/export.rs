//! `export`: writes a table to a file in scan order, which is stable as long as the ring does not
//! change.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::{Item, TableSchema};

use super::import::progress::Progress;
use super::matches::Matches;
use crate::answer::{Answer, Format, View, output_failure};
use crate::blocks::Block;
use crate::cli::command::{ExportArguments, ExportForm};
use crate::connection::session::Session;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::files::column_type::{ColumnType, TypedColumn};
use crate::files::export_form::{Form, Output};
use crate::files::formulas::Formulas;
use crate::files::output_file::OutputFile;
use crate::files::rename::rename;
use crate::view::units::count;

/// How many skipped items are reported individually.
const REPORTED_MAX: u64 = 20;

/// The summary of an export.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ExportView {
    /// Lines written.
    pub items: u64,
    /// Keys with siblings. Each sibling gets its own line.
    pub keys_with_siblings: u64,
    /// Items left out because their key cannot be renamed.
    pub failed: u64,
}

impl View for ExportView {
    fn blocks(&self) -> Vec<Block> {
        let mut text = format!("{} written", count(self.items, "item"));
        if self.keys_with_siblings > 0 {
            text += &format!(", {} with siblings, each sibling a line", count(self.keys_with_siblings, "key"));
        }
        if self.failed > 0 {
            text += &format!(", {} left out", count(self.failed, "item"));
        }
        vec![Block::Line(text)]
    }
}

impl ExportView {
    fn exit(&self) -> Exit {
        if self.keys_with_siblings + self.failed > 0 { Exit::Partial } else { Exit::Ok }
    }
}

/// Writes a table to a file, or to standard output. A failed export leaves no partial file.
pub async fn run(session: &Session, arguments: &ExportArguments, format: Format) -> Result<Answer, Failure> {
    let table = session.current_table(&arguments.table).await?;
    let path = arguments.file.as_deref().unwrap_or(Path::new("standard output"));
    // Attribute a failed write to the file. A closed pipe needs no message.
    let failure = |failure: Failure| match failure {
        Failure::File { source, .. } => Failure::File { path: path.display().to_string(), source },
        other => other,
    };
    match open(arguments.file.clone(), session.interactive).await.map_err(output_failure).map_err(failure)? {
        OutputFile::StandardOutput => {
            let done = copy(session, arguments, io::stdout(), async || Ok(()), &table).await?;
            Ok(Answer::silent(done.exit()).note(done.text(format.paint).trim_end()))
        }
        OutputFile::Stream(file) => {
            let done = copy(session, arguments, file, async || Ok(()), &table).await.map_err(failure)?;
            Ok(Answer::of(&done, format).exit(done.exit()))
        }
        OutputFile::Part(part) => {
            let done = copy(session, arguments, &*part, async || Ok(()), &table).await.map_err(failure)?;
            part.complete().map_err(output_failure).map_err(failure)?;
            Ok(Answer::of(&done, format).exit(done.exit()))
        }
    }
}

/// Writes a table to `out`, and awaits `drain` after each page so that a slow reader can catch up.
pub async fn stream(
    session: &Session,
    arguments: &ExportArguments,
    out: impl Write,
    drain: impl AsyncFnMut() -> io::Result<()>,
) -> Result<Answer, Failure> {
    let table = session.current_table(&arguments.table).await?;
    let done = copy(session, arguments, out, drain, &table).await?;
    Ok(Answer::of(&done, Format::default()).exit(done.exit()))
}

/// Opens the file on its own thread, because opening a pipe blocks until it has a reader.
async fn open(file: Option<PathBuf>, interactive: bool) -> io::Result<OutputFile> {
    let Some(file) = file else { return Ok(OutputFile::StandardOutput) };
    tokio::task::spawn_blocking(move || OutputFile::open(&file, interactive)).await.map_err(io::Error::from)?
}

async fn copy<W: Write>(
    session: &Session,
    arguments: &ExportArguments,
    out: W,
    mut drain: impl AsyncFnMut() -> io::Result<()>,
    table: &TableSchema,
) -> Result<ExportView, Failure> {
    let mut matches = Matches::of(session, table, arguments.condition.clone(), arguments.index.clone())?;
    matches.retry_for = Duration::from_secs(arguments.retry_for);
    let key = &table.partition_key.name;
    let keys = [key, arguments.key.as_ref().unwrap_or(key)].map(String::clone);
    let (form, is_packed) = form_of(arguments);
    if arguments.bare_cells && !matches!(form, ExportForm::Csv | ExportForm::Tsv) {
        session.say("--bare-cells has no effect on JSON");
    }
    let form = match form {
        ExportForm::Lines => Form::Lines,
        ExportForm::Dynamodb => Form::DynamoDb,
        ExportForm::Csv | ExportForm::Tsv => Form::Columns {
            separator: if form == ExportForm::Csv { b',' } else { b'\t' },
            names: columns(session, matches.clone(), table, &keys).await?,
            formulas: Formulas::of(arguments.bare_cells),
        },
    };
    let mut items = Items::new(session, Output::begin(out, form, is_packed).map_err(output_failure)?, keys);
    let progress = Progress::reporting_to(session.report.clone(), "exported", None);
    while let Some(slice) = matches.next().await? {
        for versions in &slice {
            items.write(versions)?;
        }
        drain().await.map_err(output_failure)?;
        progress.advance(0, items.done.items);
    }
    progress.finish();
    items.finish().map_err(output_failure)
}

/// Returns the format, from the option or else from the file name, and whether to compress it.
fn form_of(arguments: &ExportArguments) -> (ExportForm, bool) {
    let name = arguments.file.as_ref().and_then(|file| file.file_name()?.to_str()).unwrap_or_default().to_lowercase();
    let bare = name.strip_suffix(".gz");
    let by_name = match bare.unwrap_or(&name).rsplit('.').next() {
        Some("csv") => ExportForm::Csv,
        Some("tsv") => ExportForm::Tsv,
        _ => ExportForm::Lines,
    };
    (arguments.form.unwrap_or(by_name), bare.is_some())
}

/// Returns the names of all attributes: the key first, then the others sorted. Because CSV has no
/// types, this also prints the `import` options that restore them.
async fn columns(
    session: &Session,
    mut matches: Matches<'_>,
    table: &TableSchema,
    [key, rename_to]: &[String; 2],
) -> Result<Vec<String>, Failure> {
    // A column that mixes texts with other values has no type.
    let mut types: BTreeMap<String, Option<ColumnType>> = BTreeMap::new();
    while let Some(slice) = matches.next().await? {
        for version in slice.iter().flatten() {
            for (name, value) in Item::from_bytes(version.value.as_deref().unwrap_or_default())? {
                let kind = ColumnType::of(&value);
                let column = types.entry(name).or_insert(Some(kind));
                *column = column.and_then(|so_far| so_far.join(kind));
            }
        }
    }
    types.retain(|name, _| name != key && name != rename_to);
    notes_on_types(&types, table).for_each(|note| session.say(&note));
    Ok(std::iter::once(rename_to.clone()).chain(types.into_keys()).collect())
}

fn notes_on_types(types: &BTreeMap<String, Option<ColumnType>>, table: &TableSchema) -> impl Iterator<Item = String> {
    let declared = ColumnType::declared(table);
    let typed = types.iter().filter_map(|(name, kind)| Some((name.as_str(), (*kind)?)));
    let options = TypedColumn::options(typed.filter(|(name, kind)| declared.get(*name) != Some(kind)));
    let mixed: Vec<&String> = types.iter().filter(|(_, kind)| kind.is_none()).map(|(name, _)| name).collect();
    let lossy =
        format!("the columns {mixed:?} mix texts with other values, which JSON Lines keeps apart and CSV does not");
    let options = options.map(|options| format!("to get the types back, import the file with `{options}`"));
    options.into_iter().chain((!mixed.is_empty()).then_some(lossy))
}

struct Items<'a, W: Write> {
    session: &'a Session,
    out: Output<W>,
    key: String,
    rename_to: String,
    done: ExportView,
}

impl<'a, W: Write> Items<'a, W> {
    fn new(session: &'a Session, out: Output<W>, [key, rename_to]: [String; 2]) -> Self {
        Self { session, out, key, rename_to, done: ExportView::default() }
    }

    fn finish(self) -> io::Result<ExportView> {
        self.out.finish().map(|()| self.done)
    }

    fn write(&mut self, versions: &[Version]) -> Result<(), Failure> {
        if versions.len() > 1 {
            self.done.keys_with_siblings += 1;
        }
        for version in versions {
            let item = Item::from_bytes(version.value.as_deref().unwrap_or_default())?;
            self.write_item(&item)?;
        }
        Ok(())
    }

    fn write_item(&mut self, item: &Item) -> Result<(), Failure> {
        let object = self.out.object(item);
        let key = object.get(&self.key).map(ToString::to_string).unwrap_or_default();
        let refused = match rename(object, &self.key, &self.rename_to) {
            Ok(object) => match self.out.write(object).map_err(output_failure)? {
                None => {
                    self.done.items += 1;
                    return Ok(());
                }
                Some(name) => format!("has got the attribute {name:?}, which no item had when the export began"),
            },
            Err(error) => error.to_string(),
        };
        self.done.failed += 1;
        if self.done.failed <= REPORTED_MAX {
            self.session.say(&format!("the item {key} {refused}: left out"));
        }
        Ok(())
    }
}
