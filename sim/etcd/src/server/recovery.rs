//! Runs the recovery of Mettle's server on the observer's copies of a member's files.

use std::sync::Arc;

use futures_util::FutureExt as _;
use mettle_observe::recovery::{Log, OpenState, OpenWal, Owner, Reconciled, Recovery};
use mettle_platform::Disk;
use mettle_scenarios::Plan;
use mettle_server::apply::apply_batch;
use mettle_server::consensus::types::{Entry, HardState, SnapshotMark};
use mettle_server::identity::Identity;
use mettle_server::limits::StoreLimits;
use mettle_server::mvcc::{Store, StoreError};
use mettle_server::node::storage::snapshot::STATE_FILE;
use mettle_server::server;
use mettle_server::wal::{self, Wal};
use mettle_world::member::Member;

pub(crate) struct ServerRecovery {
    limits: StoreLimits,
}

impl ServerRecovery {
    pub(crate) fn new(plan: &Plan) -> ServerRecovery {
        ServerRecovery { limits: super::config(plan, Member::first(), 1).limits.store }
    }
}

impl Recovery for ServerRecovery {
    fn open_state(&self, disk: Arc<dyn Disk>, owner: Owner) -> Result<Box<dyn OpenState>, String> {
        let Owner { cluster_id, member_id, is_keyless } = owner;
        let identity = Identity { cluster_id, member_id };
        let file = disk.state_file(STATE_FILE).map_err(StoreError::Storage).map_err(text)?;
        let limits = StoreLimits { is_keyless, ..self.limits };
        let store = Store::open(file, identity, limits).map_err(text)?;
        // Opening reads no values. Hashing verifies each against the index.
        store.state_hash().map_err(text)?;
        Ok(Box::new(State { disk, identity, store }))
    }
}

struct State {
    disk: Arc<dyn Disk>,
    identity: Identity,
    store: Store,
}

impl OpenState for State {
    fn applied(&self) -> (u64, u64) {
        let applied = self.store.applied();
        (applied.index, applied.term)
    }

    fn report(&self) {
        self.store.tell_standing();
    }

    fn is_compacting(&self) -> bool {
        self.store.is_removing()
    }

    fn flush(&self) -> Result<(), String> {
        self.store.flush().map(drop).map_err(text)
    }

    fn open_wal(&self) -> Result<OpenWal<'_>, String> {
        let open = Wal::open(self.disk.clone(), wal::DIR, self.identity, wal::Options::default());
        let (mut wal, recovered) = at_once(open).map_err(text)?;
        let (hard_state, is_torn) = (recovered.hard_state, recovered.torn_bytes > 0);
        let found = log(hard_state, &recovered.snapshot, &recovered.entries);
        let reconcile = move || {
            let stored =
                at_once(server::reconcile(recovered, &self.store, &mut wal)).map_err(text)?;
            Ok(Reconciled {
                log: log(hard_state, &stored.snapshot, &stored.entries),
                commit: stored.hard_state.commit,
                applied: stored.applied,
                replay: Box::new(move |last| {
                    let count = stored.entries.partition_point(|entry| entry.index <= last);
                    apply_batch(&self.store, &stored.entries[..count]).map(drop).map_err(text)
                }),
            })
        };
        Ok(OpenWal { log: found, is_torn, reconcile: Box::new(reconcile) })
    }
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

fn at_once<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("a disk in memory never waits")
}

fn log(hard_state: HardState, start: &SnapshotMark, entries: &[Entry]) -> Log {
    Log {
        hard_state: Some([hard_state.term, hard_state.vote, hard_state.commit]),
        start: (start.index, start.term),
        entries: entries.iter().map(|it| (it.index, it.term, it.payload.crc())).collect(),
    }
}

#[cfg(test)]
mod tests {
    use mettle_observe::{check, recovery, status, wal};

    #[test]
    fn the_observer_names_the_servers_probes_and_state_file() {
        for probe in [check::PROBES, &recovery::PROBES, &status::NEW_STATE].concat() {
            assert!(mettle_server::probe::is_known(probe), "{probe}");
        }
        assert_eq!(wal::STATE_FILE, super::STATE_FILE);
    }
}
