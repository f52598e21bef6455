//! The durable Raft state, in one append-only file of checksummed records.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{
    BasicNode, Entry, LogId, LogState, RaftLogReader, SnapshotMeta, StorageError, StorageIOError,
    Vote,
};
use serde::{Deserialize, Serialize};
use tokio::fs::File;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Mutex;

use crate::types::{Types, encode};

pub(crate) type Stored<T> = Result<T, StorageError<u64>>;
pub(crate) type SavedSnapshot = (SnapshotMeta<u64, BasicNode>, Vec<u8>);

#[derive(Serialize, Deserialize)]
pub(crate) enum Record {
    Vote(Vote<u64>),
    Entries(Vec<Entry<Types>>),
    Committed(Option<LogId<u64>>),
    Truncate(u64),
    Purge(LogId<u64>),
    Snapshot(SavedSnapshot),
}

#[derive(Default)]
struct Contents {
    vote: Option<Vote<u64>>,
    entries: BTreeMap<u64, Entry<Types>>,
    committed: Option<LogId<u64>>,
    purged: Option<LogId<u64>>,
    snapshot: Option<SavedSnapshot>,
}

impl Contents {
    fn apply(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Entries(entries) => {
                self.entries.extend(entries.into_iter().map(|it| (it.log_id.index, it)))
            }
            Record::Committed(last) => self.committed = last,
            Record::Truncate(index) => drop(self.entries.split_off(&index)),
            Record::Purge(last) => {
                (self.entries, self.purged) =
                    (self.entries.split_off(&(last.index + 1)), Some(last))
            }
            // A snapshot that was being built may finish after a newer one is installed.
            Record::Snapshot(new) => {
                let all = self.snapshot.take().into_iter().chain([new]);
                self.snapshot = all.max_by_key(|(meta, _)| meta.last_log_id);
            }
        }
    }
}

#[derive(Clone)]
pub(crate) struct Log(Arc<Mutex<(File, Contents)>>);

/// Splits off the first record, which follows its length and its checksum. Returns `None` if it is incomplete.
fn first_record(bytes: &[u8]) -> Option<(Record, &[u8])> {
    let (len, rest) = bytes.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let (body, rest) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
    let is_intact = crc32c::crc32c(body) == u32::from_le_bytes(*checksum);
    Some((postcard::from_bytes(body).ok().filter(|_| is_intact)?, rest))
}

impl Log {
    pub(crate) async fn open(directory: &Path) -> io::Result<Log> {
        let mut file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(directory.join("log"))
            .await?;
        let (mut bytes, mut contents) = (Vec::new(), Contents::default());
        file.read_to_end(&mut bytes).await?;
        let mut unread = &bytes[..];
        while let Some((record, rest)) = first_record(unread) {
            contents.apply(record);
            unread = rest;
        }
        file.set_len((bytes.len() - unread.len()) as u64).await?;
        file.sync_all().await?;
        File::open(directory).await?.sync_all().await?;
        Ok(Log(Arc::new(Mutex::new((file, contents)))))
    }

    /// Makes a record durable, and then applies it.
    pub(crate) async fn write(&self, record: Record) -> Stored<()> {
        let (file, contents) = &mut *self.0.lock().await;
        let body = encode(&record);
        let framed =
            [&(body.len() as u32).to_le_bytes()[..], &crc32c::crc32c(&body).to_le_bytes(), &body]
                .concat();
        let written = async {
            file.write_all(&framed).await?;
            file.flush().await?;
            file.sync_data().await
        };
        written.await.map_err(|error| StorageIOError::write(&error))?;
        contents.apply(record);
        Ok(())
    }

    pub(crate) async fn snapshot(&self) -> Option<SavedSnapshot> {
        self.0.lock().await.1.snapshot.clone()
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry<Types>>> {
        Ok(self.0.lock().await.1.entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        let Contents { entries, purged, .. } = &self.0.lock().await.1;
        let last_log_id = entries.values().next_back().map(|entry| entry.log_id).or(*purged);
        Ok(LogState { last_purged_log_id: *purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Stored<()> {
        self.write(Record::Vote(*vote)).await
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u64>>> {
        Ok(self.0.lock().await.1.vote)
    }

    /// A restarted leader resumes its term at once, and would otherwise serve reads from its last snapshot.
    async fn save_committed(&mut self, last: Option<LogId<u64>>) -> Stored<()> {
        self.write(Record::Committed(last)).await
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId<u64>>> {
        Ok(self.0.lock().await.1.committed)
    }

    async fn append<I: IntoIterator<Item = Entry<Types>> + Send>(
        &mut self,
        entries: I,
        flushed: LogFlushed<Types>,
    ) -> Stored<()> {
        self.write(Record::Entries(entries.into_iter().collect())).await?;
        flushed.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, first: LogId<u64>) -> Stored<()> {
        self.write(Record::Truncate(first.index)).await
    }

    async fn purge(&mut self, last: LogId<u64>) -> Stored<()> {
        // openraft purges while it still installs the snapshot. After a crash in between, it could not start again.
        while self.snapshot().await.and_then(|(meta, _)| meta.last_log_id) < Some(last) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.write(Record::Purge(last)).await
    }
}
