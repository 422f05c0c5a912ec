//! The arguments of `import` and `export`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use encoding_rs::Encoding;

use super::index_arguments::attribute_name;
use crate::files::column_type::TypedColumn;
use crate::files::encoding;

/// The arguments of `import`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct ImportArguments {
    /// The table
    pub table: String,
    /// The file, or `-` for the standard input
    pub file: PathBuf,
    /// The attribute of the records that becomes the partition key [default: the one with the key's
    /// name]
    #[arg(long, value_name = "ATTR")]
    pub key: Option<String>,
    /// Overwrite the stored items that differ from their records
    #[arg(long)]
    pub replace: bool,
    /// Leave out the attributes that are null, as pandas and DuckDB write a missing value
    #[arg(long)]
    pub skip_nulls: bool,
    /// The encoding of the file, such as `windows-1252` [default: UTF-8, or what the file marks]
    #[arg(long, value_name = "NAME", value_parser = encoding::named)]
    pub encoding: Option<&'static Encoding>,
    /// The type of a column of CSV: S, N, B, BOOL, JSON, or DYNAMODB for the lists, maps and sets
    /// of the AWS console [default: as the table declares, or S]
    #[arg(long = "type", value_name = "COLUMN:TYPE")]
    pub types: Vec<TypedColumn>,
    /// The decimal mark of the numbers in CSV, whose thousands may then be grouped
    #[arg(long, value_name = "MARK", value_parser = [".", ","])]
    pub decimal_mark: Option<String>,
    /// Keep the apostrophe of a CSV cell such as `'=1+1`
    #[arg(long)]
    pub bare_cells: bool,
    /// The most records that are written concurrently
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub concurrency: u16,
    /// How long to retry each record while nodes are down or busy
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub retry_for: u64,
}

/// The arguments of `export`.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct ExportArguments {
    /// The table
    pub table: String,
    /// Write to this file, which appears once it is complete [default: the standard output]
    pub file: Option<PathBuf>,
    /// How items are written [default: by the file's name, else `lines`]
    #[arg(long, value_enum, value_name = "FORM")]
    pub form: Option<ExportForm>,
    /// Only the items that match this condition, as for `query`
    #[arg(long = "where", value_name = "CONDITION")]
    pub condition: Option<String>,
    /// Only the items in this index, in its order
    #[arg(long, value_name = "NAME")]
    pub index: Option<String>,
    /// Write the items of a partition key or an index in descending order
    #[arg(long)]
    pub descending: bool,
    /// Rename the partition key to this attribute, the inverse of `import --key`
    #[arg(long, value_name = "ATTR", value_parser = attribute_name)]
    pub key: Option<String>,
    /// Write the expiry time that `put --ttl` gave an item into this attribute, in seconds
    #[arg(long, value_name = "ATTR")]
    pub ttl_attribute: Option<String>,
    /// Leave those expiry times out, and exit with 0 all the same
    #[arg(long, conflicts_with = "ttl_attribute")]
    pub without_ttl: bool,
    /// Write no apostrophe before CSV cells that a spreadsheet would take for formulas
    #[arg(long)]
    pub bare_cells: bool,
    /// Begin CSV with a byte order mark, without which Excel does not read it as UTF-8
    #[arg(long)]
    pub bom: bool,
    /// How long to retry while nodes are down or busy
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub retry_for: u64,
}

/// How `export` writes items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ExportForm {
    /// JSON Lines
    Lines,
    /// Lines of DynamoDB JSON, as in an export to S3
    Dynamodb,
    /// Comma-separated values with a header row (`.csv`)
    Csv,
    /// Tab-separated values with a header row (`.tsv`)
    Tsv,
}
