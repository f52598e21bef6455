//! Runs the server's recovery on a copy of a member's files, and compares the result with what is expected.

use std::cell::RefCell;
use std::sync::Arc;

use mettle_platform::Disk;
use mettle_platform::hook::StorageEvent;
use mettle_scenarios::checks::{COPY_RESUMES, COPY_STATE, COPY_WAL, Cases};

use super::expected_log::ExpectedLog;
use super::expected_state::{ExpectedState, Parts};
use super::server::{OpenState, OpenWal, Owner, Reconciled, Recovery};

/// The most entries that are applied to a copy.
const REPLAYED_MAX: u64 = 32;

thread_local! {
    /// Set while a copy is open, to the state that it reported last.
    static REPORTED: RefCell<Option<Parts>> = const { RefCell::new(None) };
}

/// Returns whether the server's code is working on a copy, so that its reports are not a member's.
pub(crate) fn is_in_copy() -> bool {
    REPORTED.with_borrow(Option::is_some)
}

/// Takes an event of the open copy.
pub(crate) fn on_copy_event(event: &StorageEvent<'_>) {
    if let StorageEvent::State(_, parts) = event {
        REPORTED.set(Some(parts.to_vec()));
    }
}

/// Fails with the violated check, and what the restarted member does.
type Checked<T = ()> = Result<T, (&'static str, String)>;

fn cannot(check: &'static str, what: &'static str) -> impl Fn(String) -> (&'static str, String) {
    move |error| (check, format!("cannot {what}: {error}"))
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
    pub(super) recovery: &'a dyn Recovery,
    pub(super) owner: Owner,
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
            return self.open_store().map_or(Ok(()), |store| self.compare(COPY_STATE, &*store));
        }
        let store = self.open_store().map_err(cannot(COPY_STATE, "read its state file"))?;
        self.compare(COPY_STATE, &*store)?;
        let (applied, flushed) = (store.applied().0, self.state.flushed);
        if applied < flushed {
            let reason =
                format!("recovers its state up to entry {applied}, but relies on {flushed}");
            return Err((COPY_STATE, reason));
        }
        if extent == Extent::StateAndWal {
            let log = self.recover_log(&*store)?;
            self.replay(&*store, log)?;
        }
        // A member's own flushes seldom fall between two steps of a compaction, so the copy takes one and flushes.
        if store.is_compacting() {
            store.flush().map_err(cannot(COPY_RESUMES, "resume its compaction"))?;
            drop(store);
            let failed = cannot(COPY_RESUMES, "read its state file after another compaction step");
            self.compare(COPY_RESUMES, &*self.open_store().map_err(failed)?)?;
        }
        Ok(())
    }

    fn open_store(&self) -> Result<Box<dyn OpenState>, String> {
        self.recovery.open_state(self.disk.clone(), self.owner)
    }

    fn compare(&mut self, check: &'static str, store: &dyn OpenState) -> Checked {
        store.report();
        let (index, parts) = (store.applied().0, REPORTED.with_borrow(Clone::clone));
        self.cases.add(check, self.state.in_memory.contains_key(&index));
        self.state.recovered(index, parts.unwrap_or_default()).map_err(|reason| (check, reason))
    }

    fn recover_log<'s>(&mut self, store: &'s dyn OpenState) -> Checked<Reconciled<'s>> {
        self.cases.add(COPY_WAL, true);
        let open_wal = || store.open_wal().map_err(cannot(COPY_WAL, "read its WAL"));
        let OpenWal { log: found, is_torn, reconcile } = open_wal()?;
        self.log.check(&found).map_err(|reason| (COPY_WAL, reason))?;
        let reconciled =
            reconcile().map_err(cannot(COPY_RESUMES, "continue its state with its WAL"))?;
        let (used, applied) = (&reconciled.log, store.applied());
        if *used != found.continuing(applied) {
            let (index, term) = applied;
            let reason = format!("starts with {used} for a state at {index}@{term}, from {found}");
            return Err((COPY_RESUMES, reason));
        }
        // Recovery has changed the WAL, and the next one must agree with it.
        if is_torn || *used != found {
            let again = open_wal()?.log;
            if again != *used {
                return Err((COPY_WAL, format!("starts with {used}, but next time with {again}")));
            }
        }
        Ok(reconciled)
    }

    /// Applies committed entries, up to an index at which the member's state is known.
    fn replay(&mut self, store: &dyn OpenState, log: Reconciled<'_>) -> Checked {
        let limit = log.commit.min(log.applied + REPLAYED_MAX);
        let last = self.state.in_memory.range(..=limit).next_back().map_or(0, |(index, _)| *index);
        (log.replay)(last).map_err(cannot(COPY_RESUMES, "apply its WAL"))?;
        self.compare(COPY_RESUMES, store)
    }
}
