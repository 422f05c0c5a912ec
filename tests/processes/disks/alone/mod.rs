//! These tests need the machine to themselves, because their disks are in its memory.

mod disk_full;
