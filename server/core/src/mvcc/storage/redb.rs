//! The redb backend: a copy-on-write B-tree in one file.

mod backend;

use std::ops::Bound;
use std::sync::Arc;
use std::{fmt, io};

use redb::{
    CompactionMode, Database, Durability, ReadOnlyTable, ReadTransaction, ReadableDatabase,
    ReadableTable, TableDefinition, TableError, WriteTransaction,
};

use self::backend::{Backend, FileStatus, is_damage};
use super::{Batch, ReadView, ScanRange, Scanned, Storage, Visit, guarded};
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;
use crate::planted;
use crate::platform::StateFile;

/// A revision as a redb key: main, then sub.
type RecordKey = (i64, u32);

const RECORDS: TableDefinition<'static, RecordKey, &'static [u8]> =
    TableDefinition::new("revisions");
const LEASES: TableDefinition<'static, i64, &'static [u8]> = TableDefinition::new("leases");
const META: TableDefinition<'static, &'static str, &'static [u8]> = TableDefinition::new("meta");

/// The largest gap in main or sub revision between two records that are read with a single range scan.
const SCAN_GAP_MAX: u32 = 8;

/// A [`Storage`] on a redb database.
pub(super) struct Redb {
    /// `None` only during drop.
    db: Option<Database>,
    seen: Arc<FileStatus>,
}

impl Redb {
    /// Opens or initializes a file. Also returns whether the file is new.
    pub(super) fn open(
        file: Box<dyn StateFile>,
        cache_bytes: usize,
    ) -> Result<(Redb, bool), StoreError> {
        let (backend, seen) = Backend::new(file).map_err(StoreError::Storage)?;
        let verifies_pages = true;
        let verifies_pages = if planted!("record_checksum_ignored", "redb_pages_unchecked") {
            false
        } else {
            verifies_pages
        };
        let db = seen.with_root_cause(|| {
            Ok(Database::builder()
                .set_cache_size(cache_bytes)
                .set_check_integrity_on_open(verifies_pages)
                .create_with_backend(backend)?)
        })?;
        let is_new = db.begin_read()?.list_tables()?.next().is_none();
        Ok((Redb { db: Some(db), seen }, is_new))
    }

    fn db(&self) -> &Database {
        self.db.as_ref().expect("the database is open until drop")
    }
}

impl Drop for Redb {
    fn drop(&mut self) {
        let db = self.db.take();
        // Ignore errors on close: the next startup verifies the file.
        let _ = guarded(|| {
            drop(db);
            Ok(())
        });
    }
}

impl Storage for Redb {
    fn write(&self, batch: &Batch<'_>, is_durable: bool) -> Result<(), StoreError> {
        self.seen.with_root_cause(|| {
            let mut txn = self.db().begin_write()?;
            if !is_durable {
                txn.set_durability(Durability::None)?;
            }
            put_all(&txn, batch)?;
            txn.commit()?;
            Ok(())
        })
    }

    fn view(&self) -> Result<Arc<dyn ReadView>, StoreError> {
        self.seen.with_root_cause(|| {
            let txn = self.db().begin_read()?;
            let tables =
                Tables { records: txn.open_table(RECORDS)?, txn, seen: Arc::clone(&self.seen) };
            Ok(Arc::new(tables) as Arc<dyn ReadView>)
        })
    }

    fn tighten(&mut self) -> Result<(), StoreError> {
        let db = self.db.as_mut().expect("the database is open until drop");
        self.seen.with_root_cause(|| Ok(db.compact(CompactionMode::Balanced)?))?;
        Ok(())
    }

    fn size(&self) -> u64 {
        self.seen.bytes()
    }
}

fn put_all(txn: &WriteTransaction, batch: &Batch<'_>) -> Result<(), StoreError> {
    let mut records = txn.open_table(RECORDS)?;
    for (revision, sealed) in batch.records {
        records.insert(key(*revision), &**sealed)?;
    }
    for revision in batch.removed {
        records.remove(key(*revision))?;
    }
    if !batch.leases.is_empty() {
        let mut leases = txn.open_table(LEASES)?;
        for (id, sealed) in &batch.leases {
            match sealed {
                Some(sealed) => drop(leases.insert(id, &**sealed)?),
                None => drop(leases.remove(id)?),
            }
        }
    }
    let mut meta = txn.open_table(META)?;
    for (name, sealed) in &batch.meta {
        match sealed {
            Some(sealed) => drop(meta.insert(name, &**sealed)?),
            None => drop(meta.remove(name)?),
        }
    }
    Ok(())
}

struct Tables {
    records: ReadOnlyTable<RecordKey, &'static [u8]>,
    txn: ReadTransaction,
    seen: Arc<FileStatus>,
}

impl ReadView for Tables {
    fn each(&self, revisions: &[Revision], visit: &mut Visit<'_>) -> Scanned {
        for near in revisions.chunk_by(|one, next| is_near(*one, *next)) {
            let goes_on = if let [first, .., last] = near {
                let mut wanted = near.iter().peekable();
                self.records(
                    (Bound::Included(*first), Bound::Included(*last)),
                    &mut |at, sealed| {
                        wanted.next_if_eq(&&at).map_or(Ok(true), |_| visit(at, sealed))
                    },
                )?
            } else {
                let sealed = self.seen.with_root_cause(|| Ok(self.records.get(key(near[0]))?))?;
                sealed.map_or(Ok(true), |sealed| visit(near[0], sealed.value()))?
            };
            if !goes_on {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn records(&self, (from, to): ScanRange, visit: &mut Visit<'_>) -> Scanned {
        self.seen.with_root_cause(|| {
            for entry in self.records.range((of_bound(from), of_bound(to)))? {
                let (at, sealed) = entry?;
                let (main, sub) = at.value();
                if !visit(Revision { main, sub }, sealed.value())? {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    fn leases(&self) -> Result<Vec<(i64, Vec<u8>)>, StoreError> {
        self.seen.with_root_cause(|| {
            let table = match self.txn.open_table(LEASES) {
                // No lease was ever granted.
                Err(TableError::TableDoesNotExist(_)) => return Ok(vec![]),
                table => table?,
            };
            let mut leases = Vec::new();
            for entry in table.iter()? {
                let (id, sealed) = entry?;
                leases.push((id.value(), sealed.value().to_vec()));
            }
            Ok(leases)
        })
    }

    fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.seen.with_root_cause(|| {
            let table = self.txn.open_table(META)?;
            let sealed = table.get(name)?;
            Ok(sealed.map(|sealed| sealed.value().to_vec()))
        })
    }
}

/// Returns whether two records are close enough to read in one scan. Avoids scanning across large transactions.
fn is_near(one: Revision, next: Revision) -> bool {
    let is_in_large = one.sub.max(next.sub) > SCAN_GAP_MAX;
    match next.main - one.main {
        0 => next.sub - one.sub <= SCAN_GAP_MAX,
        requests => requests <= SCAN_GAP_MAX.into() && !is_in_large,
    }
}

fn key(Revision { main, sub }: Revision) -> RecordKey {
    (main, sub)
}

fn of_bound(bound: Bound<Revision>) -> Bound<RecordKey> {
    bound.map(key)
}

impl fmt::Debug for Redb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "redb, {} bytes", self.size())
    }
}

impl From<redb::Error> for StoreError {
    fn from(error: redb::Error) -> Self {
        match error {
            redb::Error::Corrupted(reason) => StoreError::Corrupt(reason),
            redb::Error::Io(error) if is_damage(&error) => StoreError::Corrupt(error.to_string()),
            redb::Error::Io(error) => StoreError::Storage(error),
            other => StoreError::Storage(io::Error::other(other)),
        }
    }
}

macro_rules! from_redb {
    ($($error:ident),*) => {
        $(impl From<redb::$error> for StoreError {
            fn from(error: redb::$error) -> Self {
                redb::Error::from(error).into()
            }
        })*
    };
}

from_redb!(
    StorageError,
    TableError,
    TransactionError,
    CommitError,
    DatabaseError,
    CompactionError,
    SetDurabilityError
);

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use super::*;

    #[test]
    fn invalid_or_truncated_data_is_corruption_but_an_io_error_is_not() {
        let of = |kind| StoreError::from(redb::StorageError::Io(io::Error::from(kind)));
        assert!(of(ErrorKind::InvalidData).is_corruption());
        assert!(of(ErrorKind::UnexpectedEof).is_corruption());
        assert!(!of(ErrorKind::Other).is_corruption());
    }
}
