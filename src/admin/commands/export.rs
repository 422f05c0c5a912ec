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
use super::own_ttl::{Carried, OwnTtl};
use crate::answer::{Answer, Format, View, output_failure};
use crate::blocks::Block;
use crate::cli::command::{ExportArguments, ExportForm};
use crate::cli::usage::UsageError;
use crate::connection::session::Session;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::files::column_type::{ColumnType, TypedColumn};
use crate::files::export_form::{Form, Output};
use crate::files::foreign_formats;
use crate::files::formulas::Formulas;
use crate::files::output_file::OutputFile;
use crate::files::rename::rename;
use crate::view::units::count;

/// How many skipped items are reported individually.
const REPORTED_MAX: u64 = 20;

const NEVER_EXPIRE: &str = "after an import, these items would never expire: `--ttl-attribute ATTR` writes each expiry \
                            time into that attribute, and `--without-ttl` accepts the loss";

/// The summary of an export.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct ExportView {
    /// Lines written.
    pub items: u64,
    /// Keys with siblings. Each sibling gets its own line.
    pub keys_with_siblings: u64,
    /// Items left out because they do not fit the options or the columns.
    pub failed: u64,
    /// Items whose time to live is not in the file, although the user did not ask for that.
    pub without_ttl: u64,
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
        if self.without_ttl > 0 {
            text += &format!(", {} without the time to live", count(self.without_ttl, "item"));
        }
        vec![Block::Line(text)]
    }
}

impl ExportView {
    /// Completes an answer with the exit code, and with what would make the export whole.
    fn conclude(&self, answer: Answer) -> Answer {
        let is_whole = self.keys_with_siblings + self.failed + self.without_ttl == 0;
        let answer = answer.exit(if is_whole { Exit::Ok } else { Exit::Partial });
        if self.without_ttl > 0 { answer.note(NEVER_EXPIRE) } else { answer }
    }
}

/// Writes a table to a file, or to standard output. A failed export leaves no partial file.
pub async fn run(session: &Session, arguments: &ExportArguments, format: Format) -> Result<Answer, Failure> {
    // Opening a pipe or a device has effects, so the name is checked first.
    form_of(arguments)?;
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
            Ok(done.conclude(Answer::silent(Exit::Ok).note(done.text(format.paint).trim_end())))
        }
        OutputFile::Stream(file) => {
            let done = copy(session, arguments, file, async || Ok(()), &table).await.map_err(failure)?;
            Ok(done.conclude(Answer::of(&done, format)))
        }
        OutputFile::Part(part) => {
            let done = copy(session, arguments, &*part, async || Ok(()), &table).await.map_err(failure)?;
            part.complete().map_err(output_failure).map_err(failure)?;
            Ok(done.conclude(Answer::of(&done, format)))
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
    Ok(done.conclude(Answer::of(&done, Format::default())))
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
    let (condition, index) = (arguments.condition.clone(), arguments.index.clone());
    let mut matches = Matches::in_order(session, table, condition, index, arguments.descending)?;
    matches.retry_for = Duration::from_secs(arguments.retry_for);
    let key = &table.partition_key.name;
    let keys = [key, arguments.key.as_ref().unwrap_or(key)].map(String::clone);
    let (form, is_packed) = form_of(arguments)?;
    let own_ttl = OwnTtl::of(arguments, table);
    for (is_given, option) in [(arguments.bare_cells, "--bare-cells"), (arguments.bom, "--bom")] {
        if is_given && !matches!(form, ExportForm::Csv | ExportForm::Tsv) {
            session.say(&format!("`{option}` has no effect on JSON"));
        }
    }
    let form = match form {
        ExportForm::Lines => Form::Lines,
        ExportForm::Dynamodb => Form::DynamoDb,
        ExportForm::Csv | ExportForm::Tsv => Form::Columns {
            separator: if form == ExportForm::Csv { b',' } else { b'\t' },
            names: columns(session, matches.clone(), table, &keys, &own_ttl).await?,
            formulas: Formulas::of(arguments.bare_cells),
            has_bom: arguments.bom,
        },
    };
    let mut items = Items::new(session, Output::begin(out, form, is_packed).map_err(output_failure)?, keys, own_ttl);
    let progress = Progress::new(session.report.clone(), "exported", None);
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
fn form_of(arguments: &ExportArguments) -> Result<(ExportForm, bool), UsageError> {
    let file = arguments.file.as_deref().unwrap_or(Path::new(""));
    let (extension, is_packed) = foreign_formats::extension(file);
    let is_foreign = arguments.form.is_none() && foreign_formats::by_name(file).is_some();
    if is_foreign || foreign_formats::is_wrapping(&extension) {
        return Err(UsageError::OtherFormat { extension });
    }
    let by_name = match extension.as_str() {
        "csv" => ExportForm::Csv,
        "tsv" => ExportForm::Tsv,
        _ => ExportForm::Lines,
    };
    Ok((arguments.form.unwrap_or(by_name), is_packed))
}

/// Returns the names of all attributes: the key first, then the others sorted. Because CSV has no
/// types, this also prints the `import` options that restore them.
async fn columns(
    session: &Session,
    mut matches: Matches<'_>,
    table: &TableSchema,
    [key, rename_to]: &[String; 2],
    own_ttl: &OwnTtl,
) -> Result<Vec<String>, Failure> {
    // A column that mixes texts with other values has no type.
    let mut types: BTreeMap<String, Option<ColumnType>> = BTreeMap::new();
    while let Some(slice) = matches.next().await? {
        for version in slice.iter().flatten() {
            let mut item = Item::from_bytes(version.value.as_deref().unwrap_or_default())?;
            own_ttl.carry(&mut item, version.expires_at_ms);
            for (name, value) in item {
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
    own_ttl: OwnTtl,
    done: ExportView,
}

impl<'a, W: Write> Items<'a, W> {
    fn new(session: &'a Session, out: Output<W>, [key, rename_to]: [String; 2], own_ttl: OwnTtl) -> Self {
        Self { session, out, key, rename_to, own_ttl, done: ExportView::default() }
    }

    fn finish(self) -> io::Result<ExportView> {
        if self.out.escaped_cells > 0 {
            let cells = count(self.out.escaped_cells, "cell");
            self.session.say(&format!("{cells} got a leading apostrophe, so that a spreadsheet runs no formula"));
        }
        self.out.finish().map(|()| self.done)
    }

    fn write(&mut self, versions: &[Version]) -> Result<(), Failure> {
        if versions.len() > 1 {
            self.done.keys_with_siblings += 1;
        }
        for version in versions {
            let mut item = Item::from_bytes(version.value.as_deref().unwrap_or_default())?;
            let carried = self.own_ttl.carry(&mut item, version.expires_at_ms);
            self.write_item(&item, carried)?;
        }
        Ok(())
    }

    fn write_item(&mut self, item: &Item, carried: Carried) -> Result<(), Failure> {
        let object = self.out.object(item);
        let key = object.get(&self.key).map(ToString::to_string).unwrap_or_default();
        let refused = match rename(object, &self.key, &self.rename_to) {
            Ok(_) if carried == Carried::NameTaken => "already has the attribute of `--ttl-attribute`".to_owned(),
            Ok(object) => match self.out.write(object).map_err(output_failure)? {
                None => {
                    self.done.items += 1;
                    self.done.without_ttl += u64::from(carried == Carried::Lost);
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
