//! Explains a wrong response by comparing it with an order of the other operations.

use super::messages::{anomaly_of, wrong_response};
use super::replay::revision_read;
use crate::anomaly::WRONG_RESPONSE;
use crate::display;
use crate::history::{History, Record, RecordedFields, Role, role};
use crate::model::{Scope, Store};
use crate::verdict::{LINEARIZABILITY, Violation};

/// Returns how the response of `record` differs from an order that was found without it. `store` is the result of
/// that order, and `placed` lists its indeterminate writes as (revision, record id).
pub(crate) fn against_order(
    history: &History,
    record: &Record,
    mut store: Store,
    placed: &[(i64, u64)],
) -> Option<Violation> {
    let (revision, before) = match role(record) {
        Role::Mutator(revision) => (revision, revision.checked_sub(1)?),
        Role::Observer(revision) => (revision, revision),
        _ => return None,
    };
    let violation = |anomaly, (reason, evidence)| Violation {
        checker: LINEARIZABILITY,
        anomaly: Some(anomaly),
        reason: format!("{anomaly}: {reason}"),
        evidence,
        revision: Some(revision),
    };
    let produced = placed.iter().find(|it| it.1 == record.id).map(|it| it.0);
    if let Some(produced) = produced.filter(|produced| *produced != before.saturating_add(1)) {
        let reason = format!(
            "{} returned revision {revision}{}, but the other responses fit an order in which it \
             produced revision {produced}",
            display::describe(record),
            if before == revision { " as if it changed nothing" } else { "" },
        );
        return Some(violation(WRONG_RESPONSE, (reason, vec![record.id])));
    }
    if !(store.floor()..=store.revision()).contains(&before) {
        return None;
    }
    store.undo_to(before);
    let mut expected = store.execute(&record.request).ok()?;
    RecordedFields::of(&history.origin).fade(&mut expected);
    let mismatch = store.differ(record, &expected, record.response.as_ref()?).err()?;
    let writer = || {
        let Scope::Key(key) = &mismatch.scope else { return None };
        let written = store.at(revision_read(&record.request, before)?).get(key)?.mod_revision;
        let id = placed.iter().find(|it| it.0 == written).map(|it| it.1);
        let wrote = |it: &&Record| Some(it.id) == id || role(it) == Role::Mutator(written);
        Some((written, history.records.iter().find(wrote)?))
    };
    let writer = writer();
    let anomaly = anomaly_of(&mismatch, writer.is_some());
    Some(violation(anomaly, wrong_response(record, revision, &mismatch, writer)))
}
