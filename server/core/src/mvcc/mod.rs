//! The multi-version (MVCC) key-value store.
//!
//! # How it works
//!
//! A *revision* `{main, sub}` identifies one change: `main` counts the requests that changed something (a new store is
//! at 1, so the first change is 2), and `sub` counts the changes within one request.
//!
//! The state file ([`storage`]) maps each revision to a *record*: a key with its value, create revision, version and
//! lease, or a tombstone. Records are immutable, and only compaction removes them. Storage is not trusted: each record
//! is *sealed* with a CRC32C over its contents and its revision, which every read verifies. On corruption the member
//! repairs the record from a peer ([`StoreError::Record`]) or stops ([`StoreError::Corrupt`]). The file also holds the
//! leases, the owner's identity, and the *state*: applied index, current revision and compact revision. State and
//! records are written in one atomic batch, so the applied index is never ahead of its effects.
//!
//! Applied changes are first buffered in memory ([`records`]), and only the WAL makes them durable. [`Store::flush`]
//! periodically makes the file durable; after a crash the log is replayed from the last flush.
//!
//! The in-memory *index* lists the revisions of every key. It is rebuilt at startup from the record *outlines* (all
//! fields but the value). The index alone selects and counts records. The selected ones are then read from the cache
//! ([`record_cache`]) or from the file.
//!
//! While reads are active, the writer publishes an immutable [`read_state::ReadState`] after each batch: a consistent
//! view of index, state and records. Readers that hold one neither block the writer nor wait for it.
//!
//! *Compaction* at revision C makes history below C unreadable immediately. Each key keeps its newest revision at or
//! below C; a tombstone is kept only if it is exactly at C, where a watch may still start. The other revisions are
//! pruned from the index in bounded steps, and then their records are removed in bounded steps ([`compact`]). At
//! startup, the store compares the file with the compact revision to resume unfinished work.

mod backup_view;
mod cluster;
mod compact;
mod digest_history;
mod error;
mod event;
mod file;
mod hash;
mod history;
mod index;
mod index_loader;
mod inline;
mod keys;
mod leases;
mod members;
mod memory;
mod mix;
mod opened;
mod outline_batch;
mod pagination;
mod proposals;
mod pruned_checksums;
mod range;
mod read_state;
pub mod record;
mod record_cache;
mod records;
pub mod salvage;
mod scan_check;
mod scrub;
mod sim_report;
mod snapshot;
mod storage;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod txn;
mod write;
mod write_back;

pub use backup_view::{BackupView, StorePosition};
pub use cluster::Cluster;
pub(crate) use digest_history::DIGEST_EVERY;
pub use error::{ApplyResult, StoreError};
pub use event::{Changes, Event, EventKind};
pub use hash::{HashKv, StateHash};
pub use history::{History, HistorySink};
pub use index_loader::{LoadedRecords, Reader};
pub use leases::Lease;
pub use members::Members;
pub use memory::AppliedMark;
pub use opened::Opened;
pub use outline_batch::OutlineBatch;
pub use pagination::{PageCursor, PinnedView, RangePage};
pub use proposals::WINDOW;
pub use record::Revision;
pub use scan_check::ScanCursor;
pub use snapshot::{Export, Import, SnapshotBuilder};
pub use storage::{guarded, is_damage, panics_are_caught};
pub use store::Store;
pub(crate) use store::{Damage, DefragState};
pub(crate) use write::Writer;
