//! **Creation**: an event's `is_create` flag, if recorded, is set exactly when the write created the key. Histories
//! without the flag carry `create_revision` instead, which `watch.event` checks.

use super::context::{Found, WatcherCheck, shown};
use super::guarantee::{EventWithChange, WatchGuarantee};
use crate::linearizability::wrong_creation;
use crate::verdict::Guarantee;

const IS_CREATE: &str = "watch.is_create";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee {
    change: Some(is_create),
    ..WatchGuarantee::of(Guarantee {
        name: IS_CREATE,
        question: "an event's `is_create` flag is set exactly when the write created the key (etcd's robustness \
                   reports record this flag; for other histories `watch.event` checks `create_revision`)",
        needs_order: true,
        survives_inferred_start: false,
    })
};

/// Checks that an event's `is_create` flag, if recorded, matches the write.
fn is_create(walk: &WatcherCheck<'_, '_>, told: &EventWithChange<'_>) -> Found {
    let (Some(did), Some(said)) = (wrong_creation(told.change, told.event), told.event.is_create)
    else {
        return Ok(());
    };
    let revision = told.event.kv.mod_revision;
    let said = said.0;
    let what = format!(
        "received {} at revision {revision} with is_create={said}, but that revision {did}",
        shown(told.event)
    );
    walk.wrong(IS_CREATE, revision, what, told.record)
}
