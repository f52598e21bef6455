//! **Fragment**: a response is fragmented only if the watcher allowed it, and its fragments arrive consecutively.

use super::context::{Found, WatcherCheck};
use super::guarantee::{Group, WatchGuarantee};
use crate::verdict::Guarantee;

const FRAGMENT: &str = "watch.fragment";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee {
    response: Some(fragment),
    ..WatchGuarantee::of(Guarantee {
        name: FRAGMENT,
        question: "a response is fragmented only if the watcher allowed it, and its fragments arrive consecutively",
        needs_order: true,
        survives_inferred_start: true,
    })
};

/// Checks that fragmentation was requested, and that no other response arrives between the fragments.
fn fragment(walk: &WatcherCheck<'_, '_>, group: &Group<'_, '_>) -> Found {
    let Some(part) = group.parts.iter().find(|arrival| arrival.response.fragment) else {
        return Ok(());
    };
    let revision = part.response.header.revision;
    if !walk.watcher.request.fragment {
        let what =
            "received a response fragment, but the watcher did not enable fragmentation".to_owned();
        return walk.wrong(FRAGMENT, revision, what, part.record);
    }
    let open = group.parts.last().is_some_and(|arrival| arrival.response.fragment);
    if open && !group.last {
        let what =
            "received a response fragment, but the next response did not continue it".to_owned();
        return walk.wrong(FRAGMENT, revision, what, part.record);
    }
    Ok(())
}
