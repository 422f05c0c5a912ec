//! Splits a stream of text into records, and limits the size of each record while reading it.
//!
//! `slipring-admin import` and `ImportTable` both read through this module. A few kilobytes of gzip
//! can unpack to gigabytes, so the size of a file says nothing about the memory that it needs.
//!
//! | file | idea |
//! |---|---|
//! | `csv` | the rows of CSV, with strict quotes |
//! | `json` | the text of one JSON value after another, before any of them is parsed |
//! | `limits` | how large a record may be, and the errors that end a file |

mod csv;
mod json;
mod limits;

pub use csv::{Cell, CsvReader, Row};
pub use json::{End, JsonScanner, JsonText, Position, has_too_many_values};
pub use limits::{BYTE_ORDER_MARK, RECORD_MAX_BYTES};
