//! What a node remembers of its last day, in bounded memory.
//!
//! | module | contents |
//! |---|---|
//! | `counts` | requests by table, operation and error, and their latencies |
//! | `intervals` | those counts over time, in three resolutions |
//! | `events` | what has happened to nodes, leaders, tables and backups |
//! | `keepers` | which members keep a copy of those counts and events |
//! | `waits` | what has held a slow request up |

pub mod counts;
pub mod events;
pub mod intervals;
pub mod keepers;
pub mod waits;
