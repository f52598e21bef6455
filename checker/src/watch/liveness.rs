//! **Live**: pending watch responses are delivered by the end of a quiet period. A missing response looks the same
//! as a slow one unless the history marks such a period ([`QuiescedRequest`](crate::history::QuiescedRequest)).
//!
//! For a quiet period from A to B, every revision that any response had shown by A must be delivered by B to each
//! watcher that was created by A and neither closed nor canceled before B. A create request, or a cancel request for
//! an active watcher, that was sent by A must get its response by B.

use super::context::{Found, Position, Watched, WatcherCheck};
use super::guarantee::WatchGuarantee;
use crate::display;
use crate::history::{Outcome, Record, Request};
use crate::linearizability::ops::Ops;
use crate::skipped::Skip;
use crate::streams::{Streams, Unanswered, Watcher};
use crate::verdict::{Guarantee, Violation};

pub(crate) const LIVE: &str = "watch.live";

pub(super) const GUARANTEE: WatchGuarantee = WatchGuarantee::of(Guarantee {
    name: LIVE,
    question: "all pending events and responses are delivered by the end of a fault-free period (a `quiesced` \
               record); `examined` counts the watchers that were active throughout one",
    needs_order: true,
    survives_inferred_start: false,
});

/// A quiet period: an interval without faults, marked by a `quiesced` record.
#[derive(Clone, Copy, Debug)]
struct QuietPeriod<'a> {
    record: &'a Record,
    /// The highest revision that any response had shown when the period began.
    revision: i64,
}

/// The quiet periods of a history, which set the deadlines for watch responses.
#[derive(Debug)]
pub(super) struct Deadlines<'a> {
    quiet: Vec<QuietPeriod<'a>>,
    /// Whether the recording is still in progress. If so, open watchers are not checked yet.
    goes_on: bool,
}

/// The responses that one watcher must receive by the end of a quiet period.
#[derive(Clone, Copy, Debug)]
pub(super) struct Obligation<'a> {
    quiet: QuietPeriod<'a>,
    /// The watcher's cancel request, if it was sent before the period began.
    end: Option<&'a Record>,
}

impl<'a> Deadlines<'a> {
    pub(super) fn new(ops: &Ops<'a>, streams: &Streams<'_>) -> Self {
        let times = ops.records.iter().filter(|record| {
            matches!(record.request, Request::Quiesced(_)) && record.outcome == Outcome::Ok
        });
        let mut quiet: Vec<QuietPeriod<'a>> =
            times.map(|record| QuietPeriod { record, revision: 1 }).collect();
        if quiet.is_empty() {
            return Deadlines { quiet, goes_on: ops.goes_on };
        }
        let mut shown: Vec<(u64, i64)> = Vec::new();
        ops.each_slot(|slot, place| {
            shown.extend(ops.record(place).return_ns.map(|at| (at, slot / 2)));
        });
        let events = streams.watchers.iter().flat_map(Watcher::events);
        shown.extend(events.map(|(told, event)| (told.call_ns, event.kv.mod_revision)));
        shown.sort_unstable();
        let mut highest = 1;
        for (_, revision) in &mut shown {
            highest = highest.max(*revision);
            *revision = highest;
        }
        for QuietPeriod { record, revision } in &mut quiet {
            let before = shown.partition_point(|(at, _)| *at <= record.call_ns);
            *revision = before.checked_sub(1).map_or(1, |place| shown[place].1);
            if let Some(earlier) = ops.quiet.get(&record.id) {
                *revision = (*revision).max(*earlier);
            }
        }
        Deadlines { quiet, goes_on: ops.goes_on }
    }

    /// Returns what a watcher must have received by the end of the last quiet period during which it stayed active.
    pub(super) fn of(&self, watcher: &Watcher<'a>) -> Option<Obligation<'a>> {
        if self.goes_on && watcher.over_ns.is_none() {
            return None;
        }
        let lived = self.quiet.iter().filter(|QuietPeriod { record, .. }| {
            watcher.created.record.call_ns <= record.call_ns
                && watcher.over_ns.is_none_or(|over| Some(over) > record.return_ns)
        });
        let quiet = *lived.max_by_key(|quiet| quiet.record.call_ns)?;
        match watcher.cancel {
            Some(cancel) if cancel.call_ns <= quiet.record.call_ns => {
                Some(Obligation { quiet, end: Some(cancel) })
            }
            Some(cancel) if Some(cancel.call_ns) <= quiet.record.return_ns => None,
            None | Some(_) => Some(Obligation { quiet, end: None }),
        }
    }

    /// Reports create requests that still had no response after a full quiet period.
    pub(super) fn unanswered(&self, streams: &Streams<'_>, watched: &mut Watched) {
        let over = |at: &&Unanswered<'_>| !self.goes_on || at.over_ns.is_some();
        for asked in streams.unanswered.iter().filter(over) {
            let lived = self.quiet.iter().find(|QuietPeriod { record, .. }| {
                asked.create.call_ns <= record.call_ns
                    && asked.over_ns.is_none_or(|over| Some(over) > record.return_ns)
            });
            let Some(QuietPeriod { record, .. }) = lived else { continue };
            watched.due += 1;
            let reason = format!(
                "{}, sent at {}, received no response {}",
                display::describe(asked.create),
                display::time(asked.create.call_ns),
                describe_period(record)
            );
            watched.wrong.push(Violation {
                checker: LIVE,
                anomaly: None,
                reason,
                evidence: vec![asked.create.id, record.id],
                revision: None,
            });
        }
    }
}

/// Checks that the watcher received everything that was due by the end of the quiet period.
pub(super) fn live(
    walk: &WatcherCheck<'_, '_>,
    position: Position,
    owed: &Obligation<'_>,
) -> Found {
    let QuietPeriod { record, revision } = owed.quiet;
    let period = describe_period(record);
    if let Some(cancel) = owed.end {
        let what = format!(
            "the cancel request sent at {} was not confirmed {period}",
            display::time(cancel.call_ns)
        );
        let mut found = walk.wrong(LIVE, revision, what, record);
        if let Err(violation) = &mut found {
            violation.evidence.insert(0, cancel.id);
        }
        return found;
    }
    if position.open {
        let part = walk.watcher.arrivals.last().map_or(record, |arrival| arrival.record);
        let what = format!(
            "a response fragment arrived at {}, but the rest did not arrive {period}",
            display::time(part.call_ns)
        );
        return walk.wrong_with(LIVE, revision, what, &[record, part]);
    }
    // Etcd guarantees nothing for a negative start revision.
    if walk.watcher.request.start_revision < 0 {
        walk.ops.skip(Skip::WatchLiveness, walk.watcher.create);
        return Ok(());
    }
    let Some((missing, change)) = walk.first_missing(position.done, revision) else {
        return Ok(());
    };
    let kind = if change.now.is_deletion() { "deletion" } else { "put" };
    let what = format!(
        "clients had seen revision {revision}, but the {kind} of {} at revision {missing} was not \
         delivered {period}",
        display::short(change.key)
    );
    walk.wrong(LIVE, missing, what, record)
}

/// Formats a quiet period: `during 19 s without faults starting at 22.760000 s`.
fn describe_period(quiet: &Record) -> String {
    let length = quiet.return_ns.unwrap_or(quiet.call_ns) - quiet.call_ns;
    let from = display::time(quiet.call_ns);
    format!("during {} without faults starting at {from}", display::duration(length))
}
