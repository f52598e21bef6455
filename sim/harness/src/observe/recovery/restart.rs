//! Runs the server's recovery on a copy of a member's files, and compares the result with what is expected.

use std::cell::RefCell;
use std::fmt::Display;
use std::sync::Arc;

use futures_util::FutureExt as _;
use mettle_platform::Disk;
use mettle_scenarios::checks::{COPY_RESUMES, COPY_STATE, COPY_WAL, Cases};
use mettle_server::apply::apply_batch;
use mettle_server::consensus::types::{Entry, HardState, SnapshotMark, Stored};
use mettle_server::identity::Identity;
use mettle_server::limits::StoreLimits;
use mettle_server::mvcc::{Store, StoreError};
use mettle_server::node::storage::snapshot::STATE_FILE;
use mettle_server::probe::StorageEvent;
use mettle_server::server;
use mettle_server::wal::{self, Recovered, Wal};

use super::expected_log::{ExpectedLog, Log};
use super::expected_state::{ExpectedState, Parts};

/// The most entries that are applied to a copy.
const REPLAYED_MAX: u64 = 32;

thread_local! {
    /// Set while a copy is open, to the state that it reported last.
    static REPORTED: RefCell<Option<Parts>> = const { RefCell::new(None) };
}

/// Returns whether the server's code is working on a copy, so that its reports are not a member's.
pub(in crate::observe) fn is_in_copy() -> bool {
    REPORTED.with_borrow(Option::is_some)
}

/// Takes an event of the open copy.
pub(in crate::observe) fn on_copy_event(event: &StorageEvent<'_>) {
    if let StorageEvent::State(_, parts) = event {
        REPORTED.set(Some(parts.to_vec()));
    }
}

/// Fails with the violated check, and what the restarted member does.
type Checked<T = ()> = Result<T, (&'static str, String)>;

fn cannot<E: Display>(
    check: &'static str,
    what: &'static str,
) -> impl Fn(E) -> (&'static str, String) {
    move |error| (check, format!("cannot {what}: {error}"))
}

fn at_once<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("a disk in memory never waits")
}

/// Which files are copied, and what they must do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// A state file that a fault has damaged. Recovery may reject it, but must not invent a state.
    DamagedState,
    State,
    StateAndWal,
}

pub(super) struct Restart<'a> {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) identity: Identity,
    pub(super) limits: StoreLimits,
    pub(super) log: &'a ExpectedLog,
    pub(super) state: &'a mut ExpectedState,
    pub(super) cases: &'a mut Cases,
}

impl Restart<'_> {
    pub(super) fn check(mut self, extent: Extent) -> Checked {
        REPORTED.set(Some(Parts::new()));
        let result = self.recover(extent);
        REPORTED.set(None);
        result
    }

    fn recover(&mut self, extent: Extent) -> Checked {
        if extent == Extent::DamagedState {
            return self.open_store().map_or(Ok(()), |store| self.compare(COPY_STATE, &store));
        }
        let store = self.open_store().map_err(cannot(COPY_STATE, "read its state file"))?;
        self.compare(COPY_STATE, &store)?;
        let (applied, flushed) = (store.applied().index, self.state.flushed);
        if applied < flushed {
            let reason =
                format!("recovers its state up to entry {applied}, but relies on {flushed}");
            return Err((COPY_STATE, reason));
        }
        if extent == Extent::StateAndWal {
            let log = self.recover_log(&store)?;
            self.replay(&store, &log)?;
        }
        // A member's own flushes seldom fall between two steps of a compaction, so the copy takes one and flushes.
        if store.is_removing() {
            store.flush().map_err(cannot(COPY_RESUMES, "resume its compaction"))?;
            drop(store);
            let failed = cannot(COPY_RESUMES, "read its state file after another compaction step");
            self.compare(COPY_RESUMES, &self.open_store().map_err(failed)?)?;
        }
        Ok(())
    }

    fn open_store(&self) -> Result<Store, StoreError> {
        let file = self.disk.state_file(STATE_FILE).map_err(StoreError::Storage)?;
        let store = Store::open(file, self.identity, self.limits)?;
        // Opening reads no values. Hashing verifies each against the index.
        store.state_hash()?;
        Ok(store)
    }

    fn compare(&mut self, check: &'static str, store: &Store) -> Checked {
        store.tell_standing();
        let (index, parts) = (store.applied().index, REPORTED.with_borrow(Clone::clone));
        self.cases.add(check, self.state.in_memory.contains_key(&index));
        self.state.recovered(index, parts.unwrap_or_default()).map_err(|reason| (check, reason))
    }

    fn open_wal(&self) -> Checked<(Wal, Recovered)> {
        at_once(Wal::open(self.disk.clone(), wal::DIR, self.identity, wal::Options::default()))
            .map_err(cannot(COPY_WAL, "read its WAL"))
    }

    fn recover_log(&mut self, store: &Store) -> Checked<Stored> {
        self.cases.add(COPY_WAL, true);
        let (mut wal, recovered) = self.open_wal()?;
        let (hard_state, is_torn) = (recovered.hard_state, recovered.torn_bytes > 0);
        let found = log(hard_state, &recovered.snapshot, &recovered.entries);
        self.log.check(&found).map_err(|reason| (COPY_WAL, reason))?;
        let stored = at_once(server::reconcile(recovered, store, &mut wal))
            .map_err(cannot(COPY_RESUMES, "continue its state with its WAL"))?;
        let used = log(hard_state, &stored.snapshot, &stored.entries);
        let applied = (store.applied().index, store.applied().term);
        if used != found.continuing(applied) {
            let reason = format!("starts with {used} for a state at {applied:?}, from {found}");
            return Err((COPY_RESUMES, reason));
        }
        // Recovery has changed the WAL, and the next one must agree with it.
        if is_torn || used != found {
            let (_, again) = self.open_wal()?;
            let again = log(again.hard_state, &again.snapshot, &again.entries);
            if again != used {
                return Err((COPY_WAL, format!("starts with {used}, but next time with {again}")));
            }
        }
        Ok(stored)
    }

    /// Applies committed entries, up to an index at which the member's state is known.
    fn replay(&mut self, store: &Store, log: &Stored) -> Checked {
        let limit = log.hard_state.commit.min(log.applied + REPLAYED_MAX);
        let last = self.state.in_memory.range(..=limit).next_back().map_or(0, |(index, _)| *index);
        let entries = &log.entries[..log.entries.partition_point(|entry| entry.index <= last)];
        apply_batch(store, entries).map_err(cannot(COPY_RESUMES, "apply its WAL"))?;
        self.compare(COPY_RESUMES, store)
    }
}

fn log(hard_state: HardState, start: &SnapshotMark, entries: &[Entry]) -> Log {
    Log {
        hard_state: Some([hard_state.term, hard_state.vote, hard_state.commit]),
        start: (start.index, start.term),
        entries: entries.iter().map(|it| (it.index, it.term, it.payload.crc())).collect(),
    }
}
