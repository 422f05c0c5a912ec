//! The file format of backups. A backup is a consistent snapshot of some tables.
//!
//! ```text
//!   NAME.backup          Manifest: tables, counts, digests; written last
//!     └ table ─ parts    where each partition's layers are
//!         └ layer        sections with the changes since the previous backup; the newest wins
//!             └ section  entries, and the digests of their keys
//!   ID-NUMBER.pack       pieces, one after the other; later backups refer to them, too
//! ```
//!
//! Every reference to a piece includes its SHA-256, and the manifest ends with its own. So a
//! missing, truncated, changed or swapped file is detected, and nothing is parsed before its hash
//! is verified.
//!
//! | file | idea |
//! |---|---|
//! | `backup_name` | the name of a backup |
//! | `entry` | all values of one key, and their digests |
//! | `piece` | bytes in a pack, with their hash and bounds |
//! | `compressed` | a compressed piece |
//! | `section` | a run of entries, stored as two pieces |
//! | `layers` | what an incremental backup writes, and how layers combine |
//! | `manifest` | the file that describes a backup and lists its packs |
//! | `files` | the trait that disks and buckets implement |
//! | `disk` | files in a folder of this machine |
//! | `in_memory` | files of a node that leaves nothing behind |
//! | `bucket` | files on an S3-compatible server |
//! | `encrypted` | encrypts the files of any of these |
//! | `s3_client` | signs requests to that server, and repeats them |
//! | `pack_cache` | reads packs from it with few requests |
//! | `folder` | the files of all backups, by kind |
//! | `catalog` | all backups of a folder, and which cluster each belongs to |
//! | `obstacles` | why a listed backup cannot be restored |
//! | `trial` | whether a node could use a location |
//! | `base` | the earlier backup that a new one builds on |
//! | `checkpoint` | saves the work of a backup that does not finish |
//! | `damage` | the packs in which damage was found |
//! | `writing` | writes a backup |
//! | `deleting` | deletes a backup, and the packs that none needs |
//! | `reading` | reads and verifies a backup |
//! | `schedule` | when a scheduled backup is due, and its name |
//! | `retention` | which scheduled backups can be deleted |
//! | `visible` | the values of a record that a read would have returned |
//! | `coverage` | which members a backup can do without |
//! | `pending` | backups that a client was promised |
//! | `entries` | where the entries of a whole table come from |
//! | `batches` | those entries in batches, from any position on |
//! | `restore_progress` | how far a restore has come |
//! | [`archive`] | the history of a table, for point-in-time recovery |
//! | [`transfer`] | exports and imports in the layout of DynamoDB |

#![warn(unreachable_pub)]

pub mod archive;
mod backup_name;
mod base;
mod batches;
mod bucket;
mod catalog;
mod checkpoint;
mod compressed;
pub mod coverage;
mod damage;
mod deleting;
mod disk;
mod encrypted;
mod entries;
mod entry;
mod files;
mod folder;
mod in_memory;
mod layers;
mod manifest;
#[cfg(test)]
mod mock_bucket;
mod obstacles;
mod pack_cache;
pub mod pending;
mod piece;
mod reading;
mod restore_progress;
mod retention;
mod s3_client;
mod schedule;
mod section;
#[cfg(test)]
mod tests;
pub mod transfer;
mod trial;
mod visible;
mod writing;

pub use backup_name::{BackupName, BackupNameError};
pub use batches::{Batches, EntryBatch, Position};
pub use catalog::Catalog;
pub use compressed::Compressed;
pub use deleting::{delete_backup, delete_own_left_over};
pub use encrypted::BackupKeys;
pub use entries::{Entries, Layout};
pub use entry::{ContentDigest, Entry, KeyDigest, SavedValue, StateDigest};
pub use files::KeyStanding;
pub use folder::{Contents, Finding, Folder, FolderError};
pub use in_memory::MemoryFolder;
pub use layers::{Known, Layer};
pub use manifest::{Manifest, ManifestError, TableBackup};
pub use obstacles::obstacles;
pub use piece::{PackName, PackWriter, Piece, PieceError};
pub use reading::{Checked, TableReader, check, check_tables, layers_of};
pub use restore_progress::{Content, RestoreIdentity, RestoreProgress};
pub use retention::{ScheduledBackup, outlived};
pub use s3_client::{BucketAccess, BucketSettings};
pub use schedule::{is_backup_due, scheduled_at_s, scheduled_name};
pub use section::{Listing, Section, SectionWriter};
pub use trial::{try_creating, try_using};
pub use visible::{Decisions, decided, visible_entry};
pub use writing::BackupWriter;
