//! The state machine. It lives in memory, and starts from the log's last snapshot.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::storage::RaftStateMachine;
use openraft::{
    BasicNode, Entry, EntryPayload, LogId, RaftSnapshotBuilder, Snapshot, SnapshotMeta,
    StorageIOError, StoredMembership,
};

use crate::log::{Log, Record, SavedSnapshot, Stored};
use crate::types::{Types, encode};

#[derive(Default)]
struct Applied {
    meta: SnapshotMeta<u64, BasicNode>,
    values: BTreeMap<u64, u64>,
}

#[derive(Clone)]
pub(crate) struct State {
    log: Log,
    applied: Arc<Mutex<Applied>>,
}

fn snapshot((meta, data): SavedSnapshot) -> Snapshot<Types> {
    Snapshot { meta, snapshot: Box::new(Cursor::new(data)) }
}

impl State {
    pub(crate) async fn open(log: Log) -> Stored<State> {
        let state = State { log, applied: Arc::default() };
        state.restore().await?;
        Ok(state)
    }

    async fn restore(&self) -> Stored<()> {
        if let Some((meta, data)) = self.log.snapshot().await {
            let values =
                postcard::from_bytes(&data).map_err(|error| StorageIOError::read(&error))?;
            *self.applied() = Applied { meta, values };
        }
        Ok(())
    }

    fn applied(&self) -> MutexGuard<'_, Applied> {
        self.applied.lock().expect("no holder panics")
    }

    pub(crate) fn get(&self, key: u64) -> Option<u64> {
        self.applied().values.get(&key).copied()
    }
}

impl RaftSnapshotBuilder<Types> for State {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        let saved = {
            let Applied { meta, values } = &*self.applied();
            (
                SnapshotMeta { snapshot_id: format!("{:?}", meta.last_log_id), ..meta.clone() },
                encode(values),
            )
        };
        self.log.write(Record::Snapshot(saved.clone())).await?;
        Ok(snapshot(saved))
    }
}

impl RaftStateMachine<Types> for State {
    type SnapshotBuilder = State;

    async fn applied_state(
        &mut self,
    ) -> Stored<(Option<LogId<u64>>, StoredMembership<u64, BasicNode>)> {
        let meta = self.applied().meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<I: IntoIterator<Item = Entry<Types>> + Send>(
        &mut self,
        entries: I,
    ) -> Stored<Vec<()>> {
        let Applied { meta, values } = &mut *self.applied();
        let apply = |Entry { log_id, payload }: Entry<Types>| {
            meta.last_log_id = Some(log_id);
            match payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(pair) => values.extend([pair]),
                EntryPayload::Membership(members) => {
                    meta.last_membership = StoredMembership::new(Some(log_id), members)
                }
            }
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn get_snapshot_builder(&mut self) -> State {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, BasicNode>,
        data: Box<Cursor<Vec<u8>>>,
    ) -> Stored<()> {
        self.log.write(Record::Snapshot((meta.clone(), data.into_inner()))).await?;
        self.restore().await
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(self.log.snapshot().await.map(snapshot))
    }
}
