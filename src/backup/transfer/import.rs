//! Reads the items of all files whose names begin with a prefix.
//!
//! As in DynamoDB, a record that is not a valid item is counted and skipped, and CSV columns are
//! strings unless they are keys. A file that cannot be read ends the import.

use std::io;

use slipring_dynamo::progress::Standing;
use slipring_dynamo::stats::Count;
use slipring_item::{IndexKeyRules, Item, TableDefinition, TableSchema};
use slipring_messages::transfer::{ImportForm, TransferEnd};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::file_reader::{Odometer, open_text};
use super::listing::{InputFile, find_files};
use super::records::{RecordError, Records};
use crate::entries::{Entries, Layout};
use crate::entry::{Entry, SavedValue};
use crate::folder::{Folder, FolderError};

/// The memory that one batch of entries takes.
const BATCH_BYTES: usize = 4 * 1024 * 1024;

/// About the memory that an entry takes besides its key and its item.
const ENTRY_OVERHEAD_BYTES: usize = 256;

/// The entries of an import.
pub struct Import {
    bucket: Folder,
    table: TableSchema,
    rules: IndexKeyRules,
    form: ImportForm,
    files: Vec<InputFile>,
    opened: usize,
    /// The open file, and how many of its records were read.
    open: Option<(Records, u64)>,
    counted: TransferEnd,
    /// The hash of all items in their order, each with the number of its file.
    digest: u64,
    odometer: Odometer,
}

impl Import {
    /// Finds the files and reads them once, so that a damaged file is found before anything is
    /// imported. Also returns the counts of their items. `show` learns how far that has come.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read, or an export differs from its manifests.
    pub fn checked(
        bucket: Folder,
        prefix: &str,
        table: &TableDefinition,
        form: ImportForm,
        mut show: impl FnMut(Standing),
    ) -> Result<(Self, TransferEnd), FolderError> {
        let (files, counted) = (find_files(&bucket, prefix)?, TransferEnd::default());
        let rules = table.index_key_rules();
        let table = table.schema_with_search_attributes();
        let odometer = Odometer::default();
        let mut import =
            Self { bucket, table, rules, form, files, opened: 0, open: None, counted, digest: 0, odometer };
        while let Some(entries) = import.next_entries()? {
            for value in entries.iter().flat_map(Entry::values) {
                import.digest = xxh3_64_with_seed(&value.item, import.digest ^ import.opened as u64);
            }
            show(import.standing());
        }
        import.opened = 0;
        let counted = std::mem::take(&mut import.counted);
        Ok((import, counted))
    }

    /// Returns what tells these files from changed ones.
    pub fn layout(&self) -> Layout {
        Layout { digest: self.digest, parts: self.files.len() }
    }

    /// Measures in the bytes of files. Those that are not open yet count as large as the others,
    /// because asking for their sizes would take a request each.
    fn standing(&self) -> Standing {
        let done = Count { items: self.counted.items, bytes: self.odometer.read() };
        let all_bytes = self.odometer.opened as f64 * self.files.len() as f64 / self.opened as f64;
        let bytes = (all_bytes as u64).saturating_sub(done.bytes);
        let items = (bytes as f64 * done.items as f64 / done.bytes.max(1) as f64) as u64;
        Standing { done, left: Some(Count { items, bytes }), ..Standing::default() }
    }

    fn current(&self) -> &InputFile {
        &self.files[self.opened - 1]
    }

    fn open_next(&mut self) -> Result<Records, FolderError> {
        self.opened += 1;
        let text = open_text(&self.bucket, &self.files[self.opened - 1], self.form.is_gzip, &mut self.odometer)?;
        Records::open(text, &self.form, &self.table).map_err(|error| self.unreadable(error))
    }

    /// Passes an error of the bucket through, because an outage does not mean a damaged file.
    fn unreadable(&self, error: io::Error) -> FolderError {
        error.downcast().unwrap_or_else(|error| self.bucket.invalid(&self.current().path(), &error))
    }

    fn entry(&self, item: &Item) -> Result<Entry, RecordError> {
        item.validate()?;
        let key = self.table.key_of(item)?;
        self.rules.check(item)?;
        self.rules.check_vectors(None, item)?;
        Ok(Entry::new(key.to_bytes(), vec![SavedValue { item: item.to_bytes(), expires_at_ms: None }]))
    }

    fn check_count(&self, records: u64) -> Result<(), FolderError> {
        let file = self.current();
        match &file.expected {
            Some(expected) if expected.item_count != records => {
                let reason =
                    format!("it has {records} records, and the export's manifest says {}", expected.item_count);
                Err(self.bucket.invalid(&file.path(), &reason))
            }
            _ => Ok(()),
        }
    }
}

impl Entries for Import {
    fn next_entries(&mut self) -> Result<Option<Vec<Entry>>, FolderError> {
        let (mut records, mut number) = match self.open.take() {
            Some(open) => open,
            None if self.opened == self.files.len() => return Ok(None),
            None => (self.open_next()?, 0),
        };
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES {
            let Some(record) = records.next_record().map_err(|error| self.unreadable(error))? else {
                return self.check_count(number).map(|()| Some(entries));
            };
            number += 1;
            match record.item.and_then(|item| self.entry(&item)) {
                Ok(entry) => {
                    bytes += entry.bytes() + ENTRY_OVERHEAD_BYTES;
                    self.counted.items += 1;
                    self.counted.bytes += entry.values()[0].item.len() as u64;
                    entries.push(entry);
                }
                Err(reason) => {
                    if self.counted.refused == 0 {
                        let (path, reason, line) = (self.current().path(), reason.to_string(), record.line);
                        self.counted.failure = Some(format!("{path}, record {number}: {reason:.500} (line {line})"));
                    }
                    self.counted.refused += 1;
                }
            }
        }
        self.open = Some((records, number));
        Ok(Some(entries))
    }

    fn parts(&self) -> [usize; 2] {
        [self.opened, self.files.len()]
    }

    fn skip_to_part(&mut self, part: usize) {
        self.opened = part.min(self.files.len());
    }
}
