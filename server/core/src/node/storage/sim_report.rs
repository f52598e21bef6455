//! Reports Raft's batches to the simulator, which derives from them what the WAL must hold.

use crate::consensus::types::{AppendBatch, AppendToken, Stored};
use crate::mvcc::Store;
use crate::probe::{self, StorageEvent};

/// Reports the store and the log with which Raft starts.
pub fn opened(store: &Store, log: &Stored) {
    if !probe::is_installed() {
        return;
    }
    let owner = (store.identity().cluster_id, store.identity().member_id);
    probe::storage(StorageEvent::Opened { owner, is_keyless: store.limits().is_keyless });
    // The hard state may partly come from the store.
    let (snapshot, entries) = (Some(log.snapshot.clone()), log.entries.clone());
    submitted(&AppendBatch { token: AppendToken(0), hard_state: None, snapshot, entries });
    probe::storage(StorageEvent::Persisted(0));
    probe::storage(StorageEvent::Flushed(log.applied));
}

pub(crate) fn submitted(batch: &AppendBatch) {
    if !probe::is_installed() {
        return;
    }
    let entries = batch.entries.iter().map(|it| (it.index, it.term, it.payload.crc()));
    probe::storage(StorageEvent::Submitted {
        token: batch.token.0,
        hard_state: batch.hard_state.map(|it| [it.term, it.vote, it.commit]),
        snapshot: batch.snapshot.as_ref().map(|it| (it.index, it.term)),
        entries: &entries.collect::<Vec<_>>(),
    });
}
