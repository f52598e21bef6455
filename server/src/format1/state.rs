//! Reads a state file of format 1 without changing it.
//!
//! The file is a redb database with a table of records and a table of metadata. Records have the current encoding.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::ErrorKind;
use std::ops::Bound;
use std::path::Path;

use mettle_core::command::KeyValue;
use mettle_core::consensus::types::Membership;
use mettle_core::identity::Identity;
use mettle_core::mvcc::record::{self, Record};
use mettle_core::mvcc::{AppliedMark, Cluster, Revision, StoreError, StorePosition, guarded};
use redb::{Database, ReadableDatabase as _, ReadableTable as _, TableDefinition};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::entry::OldAttributes;
use super::overlay::Overlay;

const FORMAT: u32 = 1;
const RECORDS: TableDefinition<'static, (i64, u32), &'static [u8]> =
    TableDefinition::new("revisions");
const META: TableDefinition<'static, &'static str, &'static [u8]> = TableDefinition::new("meta");

/// Bytes of records that are read at a time. Small in tests, so that there are several reads.
const READ_BYTES: usize = if cfg!(test) { 100 } else { 1 << 20 };
const CACHE_BYTES: usize = 8 << 20;

#[derive(Deserialize)]
struct Head {
    format: u32,
    identity: Identity,
}

#[derive(Deserialize)]
struct State {
    applied: AppliedMark,
    revision: i64,
    compact_revision: i64,
    installed: u64,
}

/// An open state file of format 1.
pub(super) struct OldState {
    /// `None` if the member had no state yet.
    db: Option<Database>,
    pub(super) standing: StorePosition,
    /// The index of the last snapshot from the leader, or 0.
    pub(super) installed: u64,
    /// The members' published attributes, converted to the current format.
    pub(super) cluster: Cluster,
}

/// Returns whether `path` is an intact format 1 state file.
pub(super) fn is_format_1(path: &Path) -> bool {
    let head = guarded(|| open_database(path)?.map(|db| meta::<Head>(&db, "head")).transpose());
    matches!(head, Ok(Some(Head { format: FORMAT, .. })))
}

impl OldState {
    /// Opens the file and verifies its pages. In format 1, a missing file means an empty state.
    pub(super) fn open(path: &Path, identity: Identity) -> Result<OldState, StoreError> {
        guarded(|| {
            let Some(db) = open_database(path)? else {
                let applied = AppliedMark::default();
                let standing = StorePosition { applied, revision: 1, compact_revision: -1 };
                let cluster = Cluster::default();
                return Ok(OldState { db: None, standing, installed: 0, cluster });
            };
            let head: Head = meta(&db, "head")?;
            if head.format != FORMAT {
                let why = format!("it has format {}, but the log has format 1", head.format);
                return Err(StoreError::Corrupt(why));
            }
            if head.identity != identity {
                return Err(StoreError::Identity { expected: identity, found: head.identity });
            }
            let State { applied, revision, compact_revision, installed } = meta(&db, "state")?;
            // The membership is always empty: members could not change in format 1.
            let (_, published): (Membership, BTreeMap<u64, OldAttributes>) = meta(&db, "cluster")?;
            let published = published.into_iter().map(|(id, old)| (id, old.convert())).collect();
            Ok(OldState {
                db: Some(db),
                standing: StorePosition { applied, revision, compact_revision },
                installed,
                cluster: Cluster { published, ..Cluster::default() },
            })
        })
    }

    /// Returns the next batch of records in revision order; empty at the end.
    ///
    /// Records that a compaction has not removed yet are included. The new store removes them.
    pub(super) fn records_after(
        &self,
        after: Option<Revision>,
    ) -> Result<Vec<(Revision, KeyValue)>, StoreError> {
        let Some(db) = &self.db else { return Ok(Vec::new()) };
        let from = after.map_or(Bound::Unbounded, |after| Bound::Excluded((after.main, after.sub)));
        let to: Bound<(i64, u32)> = Bound::Unbounded;
        guarded(|| {
            let txn = db.begin_read()?;
            let table = txn.open_table(RECORDS)?;
            let (mut records, mut bytes) = (Vec::new(), 0);
            for entry in table.range((from, to))? {
                let (key, sealed) = entry?;
                let (main, sub) = key.value();
                let revision = Revision { main, sub };
                records.push((revision, Record::open(revision, sealed.value())?.into_kv(main)));
                bytes += sealed.value().len();
                if bytes >= READ_BYTES {
                    break;
                }
            }
            Ok(records)
        })
    }
}

impl Drop for OldState {
    fn drop(&mut self) {
        let db = self.db.take();
        let _ = guarded(|| {
            drop(db);
            Ok(())
        });
    }
}

/// Returns `None` if the file is missing or has no tables.
fn open_database(path: &Path) -> Result<Option<Database>, StoreError> {
    let overlay = match File::open(path).and_then(Overlay::new) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        overlay => overlay.map_err(StoreError::Storage)?,
    };
    let db = Database::builder()
        .set_cache_size(CACHE_BYTES)
        .set_check_integrity_on_open(true)
        .create_with_backend(overlay)?;
    let has_tables = db.begin_read()?.list_tables()?.next().is_some();
    Ok(has_tables.then_some(db))
}

fn meta<T: DeserializeOwned>(db: &Database, name: &str) -> Result<T, StoreError> {
    let txn = db.begin_read()?;
    let table = txn.open_table(META)?;
    let Some(sealed) = table.get(name)? else {
        return Err(StoreError::Corrupt(format!("{name} is missing")));
    };
    record::open(name.as_bytes(), sealed.value())
        .map_err(|reason| StoreError::Corrupt(format!("{name}: {reason}")))
}
