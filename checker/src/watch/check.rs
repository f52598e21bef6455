//! Runs every watch check on every watcher of a history.

use super::compactions::compactions;
use super::context::{Watched, WatcherCheck};
use super::liveness::{self, Deadlines};
use super::revision_times::RevisionTimes;
use super::{created, header};
use crate::cluster_settings::ClusterSettings;
use crate::linearizability::ops::Ops;
use crate::linearizability::{KnownChanges, Placement};
use crate::model::Store;
use crate::skipped::Skip;
use crate::streams::Streams;
use crate::verdict::Violation;

/// What is known about the writes.
struct Writes<'a> {
    store: &'a Store,
    /// The last revision whose write is known.
    top: i64,
    placed: &'a [(i64, u32)],
    /// Set if `store` has no contents.
    known: Option<&'a KnownChanges<'a>>,
}

/// Checks all watchers of a history.
pub(crate) fn watches(
    ops: &Ops<'_>,
    streams: &Streams<'_>,
    Placement { store, placed, .. }: &Placement,
    settings: &ClusterSettings,
) -> Watched {
    against(ops, streams, &Writes { store, top: store.revision(), placed, known: None }, settings)
}

/// Returns the violations that hold in every order of the writes.
pub(crate) fn watches_without_order(
    ops: &Ops<'_>,
    streams: &Streams<'_>,
    known: &KnownChanges<'_>,
    settings: &ClusterSettings,
) -> Vec<Violation> {
    // To this store, every possible revision predates the recording, so no check relies on its contents.
    let store = &Store::starting_at(ops.top + ops.unknown.len() as i64, &[]);
    let writes = Writes { store, top: ops.top, placed: &[], known: Some(known) };
    // What this pass skips, the full one may still check.
    let skipped = ops.skipped.take();
    let found = against(ops, streams, &writes, settings).wrong;
    ops.skipped.replace(skipped);
    found
}

fn against(
    ops: &Ops<'_>,
    streams: &Streams<'_>,
    writes: &Writes<'_>,
    settings: &ClusterSettings,
) -> Watched {
    let Writes { store, top, placed, known } = *writes;
    let compactions = compactions(ops.records);
    let reach = RevisionTimes::new(ops, top, placed);
    let due = Deadlines::new(ops, streams);
    let mut watched = Watched { wrong: streams.wrong.clone(), due: 0 };
    let refused = streams.refused.iter();
    watched.wrong.extend(refused.clone().filter_map(|it| header::of_refusal(ops, &reach, it)));
    watched.wrong.extend(refused.filter_map(|refused| created::refused(refused, settings)));
    watched.wrong.extend(streams.watchers.iter().filter_map(created::accepted));
    for watcher in &streams.watchers {
        let walk = WatcherCheck {
            watcher,
            ops,
            store,
            compactions: &compactions,
            reach: &reach,
            placed,
            recorded: ops.recorded,
            settings,
        };
        let mut done = walk.alone().and_then(|()| walk.along());
        if let Some(known) = known {
            done = done.and_then(|position| walk.against_acknowledged(known).map(|()| position));
        }
        if let Some(owed) = due.of(watcher) {
            watched.due += 1;
            done = done.and_then(|position| {
                walk.unless_accepted(liveness::live(&walk, position, &owed)).map(|()| position)
            });
        } else if watcher.over_ns.is_none() {
            ops.skip(Skip::WatchLiveness, watcher.create);
        }
        watched.wrong.extend(done.err().map(|found| *found));
    }
    due.unanswered(streams, &mut watched);
    watched
}
