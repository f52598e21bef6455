//! Runs every watch check on every watcher of a history.

use super::compactions::compactions;
use super::context::{Watched, WatcherCheck};
use super::liveness::{self, Deadlines};
use super::revision_times::RevisionTimes;
use super::{created, header};
use crate::cluster_settings::ClusterSettings;
use crate::linearizability::Placement;
use crate::linearizability::ops::Ops;
use crate::skipped::Skip;
use crate::streams::Streams;

/// Checks all watchers of a history.
pub(crate) fn watches(
    ops: &Ops<'_>,
    streams: &Streams<'_>,
    placement: &Placement,
    settings: &ClusterSettings,
) -> Watched {
    let compactions = compactions(ops.records);
    let reach = RevisionTimes::new(ops, placement);
    let due = Deadlines::new(ops, streams);
    let mut watched = Watched { wrong: streams.wrong.clone(), due: 0 };
    let refused = streams.refused.iter();
    let top = placement.store.revision();
    watched.wrong.extend(refused.clone().filter_map(|it| header::of_refusal(ops, &reach, top, it)));
    watched.wrong.extend(refused.filter_map(|refused| created::refused(refused, settings)));
    watched.wrong.extend(streams.watchers.iter().filter_map(created::accepted));
    for watcher in &streams.watchers {
        let walk = WatcherCheck {
            watcher,
            ops,
            store: &placement.store,
            compactions: &compactions,
            reach: &reach,
            placed: &placement.placed,
            recorded: ops.recorded,
            settings,
        };
        let mut done = walk.alone().and_then(|()| walk.along());
        if let Some(owed) = due.of(watcher) {
            watched.due += 1;
            done =
                done.and_then(|position| liveness::live(&walk, position, &owed).map(|()| position));
        } else if watcher.over_ns.is_none() {
            ops.skip(Skip::WatchLiveness, watcher.create);
        }
        watched.wrong.extend(done.err().map(|found| *found));
    }
    due.unanswered(streams, &mut watched);
    watched
}
