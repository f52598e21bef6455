//! Connects the checks of the members' WALs to a run's clients.

use mettle_checker::history::{Outcome, Record, RpcError};
use mettle_scenarios::checks::Cases;

use crate::client::recorder::CallResult;
use crate::context::RunContext;
use crate::stored_log::StoredLogs;

/// Starts the checks, if the target can decode its WAL. No member may have run yet.
pub(super) fn install(run: &RunContext) {
    let Some(new_decoder) = run.target.wal_decoder() else { return };
    StoredLogs::install(
        run.environment.clone(),
        run.model().clone(),
        new_decoder,
        crate::admin_model::acknowledged,
    );
    let logs = StoredLogs::of(run.model());
    run.recorder.on_success(move |record| logs.acknowledged(record));
}

/// Passes the violations to the recorder, and fails the writes of unknown outcome that no WAL has ever held: one that
/// took effect was durable.
pub(super) fn finish(run: &RunContext) -> Cases {
    let Some(found) = StoredLogs::of(run.model()).finish() else { return Cases::default() };
    let calls = run.recorder.calls();
    let absent = run.recorder.find_ids(|it: &Record| {
        it.outcome == Outcome::Unknown
            && it.member > 0
            && calls.get(&it.id).is_some_and(|call| call.ended_ns > it.call_ns)
            && found.lacks(it)
    });
    let error = RpcError {
        code: "Unavailable".into(),
        message: "no response, and no WAL holds the request".into(),
    };
    for id in &absent {
        run.recorder.ended(*id, calls[id].ended_ns, &CallResult::NeverSent(error.clone()));
    }
    run.model().count_seen("writes decided by the WALs".to_owned(), absent.len() as u64);
    for violation in found.violations {
        run.recorder.broken(violation);
    }
    found.cases
}
