//! **Previous value**: an event carries the correct `prev_kv` if and only if it was requested and the key existed.

use super::context::{Found, WatcherCheck, difference, shown};
use super::guarantee::{EventWithChange, WatchGuarantee};
use crate::verdict::Guarantee;

const PREV_KV: &str = "watch.prev_kv";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee {
    change: Some(prev_kv),
    ..WatchGuarantee::of(Guarantee {
        name: PREV_KV,
        question: "an event carries the correct `prev_kv` if and only if it was requested and the key existed",
        needs_order: true,
        survives_inferred_start: false,
    })
};

#[inline]
fn prev_kv(walk: &WatcherCheck<'_, '_>, told: &EventWithChange<'_>) -> Found {
    let revision = told.event.kv.mod_revision;
    let asked = walk.watcher.request.prev_kv;
    let mut before = told.change.prev_kv();
    if let Some(kv) = &mut before {
        walk.recorded.fade_kv(kv);
    }
    let what = match (&told.event.prev_kv, &before) {
        (Some(_), _) if !asked => "with a prev_kv that was not requested".to_owned(),
        (Some(_), None) => "with a prev_kv, but the key did not exist before".to_owned(),
        (Some(got), Some(before)) => match difference(before, got) {
            Some(difference) => format!("whose prev_kv has {difference}"),
            None => return Ok(()),
        },
        (None, Some(_)) if asked && !walk.forgotten(revision - 1, told.record) => {
            "without prev_kv, although it was requested and the key existed".to_owned()
        }
        (None, _) => return Ok(()),
    };
    let what = format!("received {} at revision {revision} {what}", shown(told.event));
    walk.wrong(PREV_KV, revision, what, told.record)
}
