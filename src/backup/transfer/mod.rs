//! Tables in buckets, in the layout in which DynamoDB exports and imports them.
//!
//! | file | idea |
//! |---|---|
//! | `export` | writes the files of an export |
//! | `import` | turns the files under a prefix into entries |
//! | `listing` | finds those files |
//! | `export_manifests` | what the manifests of an export say about its files |
//! | `file_reader` | fetches a file part by part, and checks its MD5 |
//! | `records` | the items of a file in DynamoDB JSON or CSV |
//! | `item_parser` | parses an item within the memory that an item may take |
//! | `register` | records the transfers in the backup location |

mod export;
mod export_manifests;
mod file_reader;
mod import;
mod item_parser;
mod listing;
mod records;
mod register;
#[cfg(test)]
mod tests;

pub use export::export;
pub use import::Import;
pub use register::Register;
