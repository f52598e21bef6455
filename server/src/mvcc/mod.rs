//! The multi-version store: every change of every key, by revision.
//!
//! # How it works
//!
//! A *revision* `{main, sub}` names one change: `main` counts the requests that changed something
//! (a fresh store stands at 1, the first change makes 2), `sub` the changes inside one request.
//!
//! The file ([`storage`]) maps each revision to a *record*: the key, the value, and
//! what etcd says of them (create revision, version, lease), or a tombstone. Records are never
//! changed, only added, and removed by compaction. Every record carries a CRC32C over itself and
//! its revision, checked at each read: storage is not trusted, and a member stops on
//! what it cannot trust ([`StoreError::Corrupt`]) or mend ([`StoreError::Record`]). Beside the records lie the leases, who the file belongs to, and
//! the *state*: applied index, current revision, compaction. State and records change in one
//! batch, so an applied index never speaks for effects that are not there.
//!
//! What is applied stays in memory first ([`records`]), and the log makes it durable.
//! [`Store::flush`] makes the file durable from time to time; after a crash the store falls
//! back to that moment and the log is applied again from there.
//!
//! The *index* is in memory: for every key its revisions in order, rebuilt at boot from their outlines. It answers
//! which record is wanted and how many there are; only wanted records are read, from memory when they
//! were written or read of late ([`values`]), else from the file.
//!
//! While somebody reads, the writer shows a [`readable::Readable`] after each batch: index, state and records of
//! one moment. Who reads holds it, and neither waits for the writer nor makes the writer wait.
//!
//! *Compaction* at C makes history below C unreadable at once and for good: for each key the newest
//! revision at or below C is kept, and a tombstone only when it stands at exactly C, which can
//! still be watched. The index forgets the others in bounded steps, and then their records are removed in
//! such steps ([`compact`]); boot finds what is left by reading the file against the compact revision.

mod at_hand;
mod checkpoints;
mod cluster;
mod compact;
mod complete;
mod contents;
mod digest;
mod error;
mod event;
mod file;
mod forgotten;
mod hash;
mod history;
mod index;
mod keys;
mod leases;
mod members;
mod memory;
mod mix;
mod opened;
mod pieces;
mod portion;
mod proposals;
mod range;
mod readable;
pub(crate) mod record;
mod records;
pub(crate) mod salvage;
mod scrub;
mod snapshot;
mod storage;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod txn;
mod unstored;
mod values;
mod whole;
mod write;

pub(crate) use checkpoints::DIGEST_EVERY;
pub use cluster::Cluster;
pub use complete::Walk;
pub use contents::{Contents, Reader};
pub use error::{Applies, StoreError};
pub use event::{Changes, Event, EventKind};
pub use hash::{HashKv, StateHash};
pub use history::{History, Readers};
pub use leases::Lease;
pub use members::Members;
pub use memory::AppliedMark;
pub use opened::Opened;
pub use pieces::{Moment, Piece, Rest};
pub use portion::Portion;
pub use proposals::WINDOW;
pub use record::Revision;
pub use snapshot::{Build, Export, Import};
#[cfg(not(madsim))]
pub(crate) use storage::guarded;
pub use storage::{is_damage, panics_are_caught};
pub use store::Store;
pub(crate) use store::{Damage, Shrinking};
pub use whole::{Standing, Whole};
pub(crate) use write::Writer;
