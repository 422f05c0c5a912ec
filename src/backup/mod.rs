//! What a backup is: one instant of some tables, in files that prove themselves.
//!
//! ```text
//!   NAME.backup          Manifest: tables, counts, digests; written last
//!     └ table ─ parts    where each partition's layers are
//!         └ layer        what has changed since the backup before: sections, the newest counts
//!             └ section  entries, and the digests of their keys
//!   ID-NUMBER.pack       pieces, one after the other; later backups refer to them, too
//! ```
//!
//! Every piece is named with its SHA-256 by a piece above it, and the manifest ends with its own.
//! So whatever is missing, cut, changed or exchanged is found, and nothing is taken apart before
//! its hash is right.
//!
//! | file | idea |
//! |---|---|
//! | `backup_name` | what people call a backup |
//! | `entry` | all values of one key, and what stands for them |
//! | `piece` | bytes in a pack, with their hash and bounds |
//! | `compressed` | a packed piece |
//! | `section` | some entries as two pieces |
//! | `layers` | what a further backup has to write, and what several layers hold together |
//! | `manifest` | the file that makes a backup of it all |
//! | `files` | what a place for files can do |
//! | `disk` | files in a folder of this machine |
//! | `bucket` | files on an S3-compatible server |
//! | `s3_client` | signs requests to that server, and repeats them |
//! | `pack_cache` | reads packs from it with few requests |
//! | `folder` | the files of all backups, by what they are |
//! | `catalog` | all backups of a folder, and which cluster each belongs to |
//! | `base` | the earlier backup that a new one adds to |
//! | `damage` | the packs in which damage was found |
//! | `writing` | writes a backup |
//! | `deleting` | deletes a backup, and the packs that none needs |
//! | `reading` | gives back what was backed up, and checks it |
//! | `schedule` | backups that the configuration asks for |
//! | `visible` | what a reader would have been shown of a record |
//! | `coverage` | which members a backup can do without |
//! | `pending` | backups that a client was promised |
//! | `entries` | where the entries of a whole table come from |
//! | [`archive`] | all that a table has been |
//! | [`transfer`] | exports and imports in the layout of DynamoDB |

pub mod archive;
mod backup_name;
mod base;
mod bucket;
mod catalog;
mod checkpoint;
mod compressed;
pub(crate) mod coverage;
mod damage;
mod deleting;
mod disk;
mod entries;
mod entry;
mod files;
mod folder;
mod layers;
mod manifest;
#[cfg(test)]
mod mock_bucket;
mod pack_cache;
pub(crate) mod pending;
mod piece;
mod reading;
mod s3_client;
mod schedule;
mod section;
#[cfg(test)]
mod tests;
pub mod transfer;
mod visible;
mod writing;

pub use backup_name::{BackupName, BackupNameError};
pub(crate) use catalog::Catalog;
pub use compressed::Compressed;
pub(crate) use deleting::delete_own_left_over;
pub use deleting::{delete_backup, delete_left_over};
pub use entries::Entries;
pub use entry::{ContentDigest, Entry, KeyDigest, SavedValue, StateDigest};
pub(crate) use folder::Finding;
pub use folder::{Contents, Folder, FolderError};
pub use layers::{Known, Layer, Newest};
pub use manifest::{MAX_MANIFEST_BYTES, Manifest, ManifestError, TableBackup};
pub use piece::{PACK_BYTES, PackName, PackWriter, Piece, PieceError};
pub(crate) use reading::check_tables;
pub use reading::{Checked, PartitionReader, TableReader, check, layers_of};
pub(crate) use s3_client::BucketAccess;
pub use s3_client::BucketSettings;
pub use schedule::{Schedule, scheduled_at_s, scheduled_name};
pub use section::{Listing, Section, SectionWriter};
pub use visible::{Decisions, decided, visible_entry};
pub use writing::BackupWriter;
