//! A durable map from numbers to numbers, on redb.

use std::fs::{self, File};
use std::path::Path;

use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};

/// Any error of the store.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

const TABLE: TableDefinition<u64, Vec<u64>> = TableDefinition::new("values");

/// An open store.
pub struct Store(Database);

/// Repeats a value up to 20,000 times, so that the file grows and shrinks as values are replaced.
fn padded(value: u64) -> Vec<u64> {
    vec![value; 1 + (value.wrapping_mul(7919) % 142).pow(2) as usize]
}

impl Store {
    /// Opens the store in `directory`, or creates it.
    pub fn open(directory: &Path) -> Result<Store, Error> {
        let path = directory.join("store.redb");
        if !fs::exists(&path)? {
            // A crash must not leave a half-created file under the final name.
            let new = directory.join("store.new");
            File::create(&new)?;
            let database = Database::create(&new)?;
            let transaction = database.begin_write()?;
            transaction.open_table(TABLE)?;
            transaction.commit()?;
            drop(database);
            fs::rename(new, &path)?;
        }
        File::open(directory)?.sync_all()?;
        Ok(Store(Database::open(path)?))
    }

    /// Sets a key. The value is durable once this returns.
    pub fn put(&self, key: u64, value: u64) -> Result<(), Error> {
        let transaction = self.0.begin_write()?;
        transaction.open_table(TABLE)?.insert(key, padded(value))?;
        Ok(transaction.commit()?)
    }

    /// Returns a key's value.
    pub fn get(&self, key: u64) -> Result<Option<u64>, Error> {
        let table = self.0.begin_read()?.open_table(TABLE)?;
        let Some(stored) = ReadableTable::get(&table, key)? else {
            return Ok(None);
        };
        match stored.value() {
            stored if stored.first().is_some_and(|value| padded(*value) == stored) => {
                Ok(Some(stored[0]))
            }
            _ => Err(format!("the value of key {key} is corrupt").into()),
        }
    }
}
