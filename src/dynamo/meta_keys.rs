//! The keys and key prefixes of the keyspace `meta`. Many modules share it, and each scans and
//! deletes by its prefix. `docs/internals/on-disk.md` says what the keys hold.

macro_rules! keys {
    ($($name:ident = $key:literal,)+) => {
        $(pub const $name: &[u8] = $key;)+

        #[cfg(test)]
        const ALL: &[&[u8]] = &[$($name),+];
    };
}

keys! {
    ARCHIVED_SEGMENTS = b"archived/",
    BACKUP_FOLDERS = b"backup-folder/",
    STATS_JOURNAL = b"census/journal/",
    STATS_ENTRIES = b"census/tally/",
    CHANGE_LOG = b"changes/",
    DISK_PROBE = b"disk_probe",
    DOUBTED_ENTRIES = b"doubted_entries/",
    GARBAGE = b"garbage/",
    LOST_HINTS = b"hints_dirty/",
    CLOCK_CEILINGS = b"hlc_ceiling/",
    INDEX_BUILDS = b"index/",
    METADATA_ENTRIES = b"log/entry/",
    METADATA_HARD_STATE = b"log/hard",
    METADATA_LOG_ID = b"log/id",
    METADATA_SNAPSHOT = b"log/snapshot",
    LOG_SEGMENTS = b"log_segment/",
    LOGGED_TABLES = b"logged-tables",
    PARTITION_LOGS = b"partition_log/",
    DAMAGED_RECORDS = b"repair/damaged/",
    DIRTY_RANGES = b"repair/dirty/",
    DOUBTFUL_PARTITIONS = b"repair/doubtful/",
    FILLED_PARTITIONS = b"repair/filled/",
    REPAIR_PAUSED = b"repair/paused",
    VERIFIED_RANGES = b"repair/verified/",
    RESTORE_PROGRESS = b"restore_progress/",
    RESTORED_ID = b"restored/id",
    RESTORE_LABEL = b"restored/label",
    RING_EPOCHS = b"ring_epoch/",
    SWEEP_MARKS = b"swept/",
    TREES = b"tree/",
    UNSYNCED = b"unsynced",
    WATERMARKS = b"watermarks",
}

#[cfg(test)]
mod tests {
    use super::ALL;

    #[test]
    fn no_key_begins_with_another() {
        for key in ALL {
            assert_eq!(ALL.iter().filter(|other| other.starts_with(key)).count(), 1, "{}", key.escape_ascii());
        }
    }
}
