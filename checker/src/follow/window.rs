//! Checks one window (a complete range of revisions) and selects the records that later windows need.

use std::collections::{BTreeMap, BTreeSet};

use super::lease_ledger::Ended;
use super::watch_tails::{Tail, reserved_ids, tails};
use crate::budget::{Budget, Options, needed_bytes};
use crate::case::Case;
use crate::check::{above, all_legal};
use crate::early_expiry::expired_early;
use crate::history::{History, Record, Request, Response, Role};
use crate::lease::{LEASE, Leases, renewed_at_revocation};
use crate::lease_timeline::{Clock, Filled, Timelines};
use crate::linearizability::follow_support::ambiguity::{AmbiguousRevision, Settled, Writer};
use crate::linearizability::ops::Ops;
use crate::linearizability::{Bounds, CheckedRange, Ordered};
use crate::model::Store;
use crate::skipped::{Skip, Skipped};
use crate::streams::{Streams, moment, streams_of};
use crate::verdict::{Check, LINEARIZABILITY, Verdict};
use crate::without_search::WithoutSearch;

/// The records that are checked together.
pub(super) struct Window<'a> {
    pub(super) history: &'a History,
    /// The role of each record.
    pub(super) roles: &'a [Role],
    pub(super) judged: CheckedRange,
    /// The revision at which to resume checking each watcher, by the id of its create request.
    pub(super) starts: &'a BTreeMap<u64, i64>,
    /// Whether to accept a guess when several indeterminate writes could explain a revision.
    pub(super) guess: bool,
    /// The leases, if the history has any.
    pub(super) leases: Option<Leases<'a>>,
    pub(super) timelines: &'a Timelines,
    pub(super) options: Options,
}

/// The result of checking a window.
pub(super) enum Status {
    /// A guarantee is broken.
    Broken(Verdict),
    /// The window cannot be decided yet. Holds the store as it was before the window.
    Stuck(Box<Store>, Verdict),
    /// The window was checked.
    Checked(Box<Checked>),
}

/// The part of a window whose result is final.
struct Finalized<'a> {
    /// The last revision whose state is known.
    firm: i64,
    /// For each record: whether it is a watch record that concerns only revisions up to `firm`.
    heard: &'a [bool],
    /// The watch streams built from the records selected by `heard`.
    streams: &'a Streams<'a>,
    /// The last responses of each active watcher, by the id of its create request.
    tails: &'a BTreeMap<u64, Tail>,
    settled: &'a Settled,
}

/// The state after a checked window.
pub(super) struct Checked {
    /// The store at the last checked revision.
    pub(super) store: Store,
    pub(super) checks: Vec<Check>,
    /// For each record: whether a later window needs it.
    pub(super) keep: Vec<bool>,
    /// The range of possible positions in the order for each compaction and error in the window, by record id.
    pub(super) unplaced: BTreeMap<u64, Bounds>,
    pub(super) starts: BTreeMap<u64, i64>,
    /// The number of indeterminate writes that were assigned a revision.
    pub(super) placed: u64,
    /// The first revision whose write was guessed, if a guess was accepted.
    pub(super) guessed: Option<i64>,
    pub(super) steps: u64,
    /// The leases that expired.
    pub(super) ended: Vec<Ended>,
    pub(super) timelines: Option<TimelineUpdate>,
    /// Revisions that more than one write could have produced.
    pub(super) ambiguities: Vec<AmbiguousRevision>,
    /// The number of ambiguous revisions that were dropped because no later record can resolve them.
    pub(super) dropped: u64,
    pub(super) skipped: Skipped,
}

/// What the lease timelines adopt from a checked window.
pub(super) struct TimelineUpdate {
    pub(super) clock: Clock,
    pub(super) filled: BTreeMap<i64, Filled>,
    pub(super) may_inherit: bool,
}

impl Window<'_> {
    /// Checks the window, starting from `store`.
    pub(super) fn judge(&self, store: Store) -> Status {
        let (history, judged) = (self.history, &self.judged);
        let until = judged.until.unwrap_or(i64::MAX);
        let heard = self.heard(until);
        let streams = self.streams(&heard);
        let needed = needed_bytes(history);
        let budget = Budget::left(&self.options, needed + store.held_bytes());
        let leases = self.leases.as_ref();
        let case = Case { history, streams: &streams, range: judged, leases, budget };
        let tolerance_ns = self.options.lease_tolerance_ns;
        let ends = case.ends(&store, Some(tolerance_ns));
        let mut ops = match case.ops(&ends) {
            Ok(ops) => ops,
            Err(verdict @ Verdict::Unknown(_)) => return Status::Stuck(Box::new(store), verdict),
            Err(verdict) => return Status::Broken(verdict),
        };
        ops.timelines = leases.map(|leases| leases.scope(self.timelines));
        let without_search = WithoutSearch::new(&streams, &self.options.cluster, false);
        ops.other_checks = Some(&without_search);
        let mut ordered = case.order(&ops, store);
        if (matches!(ordered.verdict, Verdict::Unknown(_)) || ordered.inconclusive.is_some())
            && let Some(violation) = without_search.violations(&ops).first()
        {
            return Status::Broken(Verdict::Broken(violation.clone()));
        }
        if let Some(store) = ordered.store.take() {
            if let Verdict::Unknown(_) = ordered.verdict {
                return Status::Stuck(Box::new(store), ordered.verdict);
            }
            // An early lease expiry may explain the violation.
            let budget = Budget::left(&self.options, needed);
            let early = expired_early(&Case { budget, ..case }, store, tolerance_ns, |_, _| ());
            return Status::Broken(early.map_or(ordered.verdict, |early| early.verdict));
        }
        self.conclude(&ops, ordered, &heard, &streams)
    }

    /// Runs the checks that depend on the order, and determines the part of the window that is final.
    fn conclude(
        &self,
        ops: &Ops<'_>,
        mut ordered: Ordered,
        heard: &[bool],
        streams: &Streams<'_>,
    ) -> Status {
        let (judged, until) = (&self.judged, self.judged.until.unwrap_or(i64::MAX));
        let placement = ordered.placement.as_ref().expect("no store implies a placement");
        if let (Some((reason, evidence)), Some(_)) = (&ordered.inconclusive, judged.until) {
            let verdict = Verdict::unknown(LINEARIZABILITY, reason.clone(), evidence.clone());
            return Status::Stuck(Box::new(base_of(ordered, judged.base)), verdict);
        }
        let guessed = placement.writers.guessed.filter(|_| judged.until.is_some());
        let firm = guessed.filter(|_| !self.guess).map_or(until, |hole| hole - 1);
        let narrower = (firm < until).then(|| self.heard(firm));
        let narrower_streams = narrower.as_ref().map(|heard| self.streams(heard));
        let own = narrower.as_deref().unwrap_or(heard);
        let streams = narrower_streams.as_ref().unwrap_or(streams);
        let mut checks = above(ops, streams, &ordered, firm, &self.options.cluster);
        checks.extend(self.renewals(&placement.store, firm));
        let timeline = ordered.lease_violation().filter(|_| all_legal(&checks));
        checks.extend(timeline.map(|verdict| Check { name: LEASE, verdict, examined: 0 }));
        checks.push(Check { name: LINEARIZABILITY, verdict: ordered.verdict.clone(), examined: 0 });
        let broken = checks.iter().rev().find(|check| matches!(check.verdict, Verdict::Broken(_)));
        if let (Some(broken), Some(_)) = (broken, judged.until) {
            return Status::Broken(broken.verdict.clone());
        }
        let mut starts = tails(streams);
        let records = self.history.records.iter().zip(own);
        starts.extend(reserved_ids(records.filter_map(|(record, own)| own.then_some(record))));
        let settled = placement.settled(&ops.ambiguities, firm);
        let keep = self.keep(
            &ordered,
            &Finalized { heard: own, streams, tails: &starts, firm, settled: &settled },
        );
        let skipped = self.skipped(ops, &ordered, &keep, &settled);
        let placement = ordered.placement.take().expect("the placement was checked above");
        let unplaced =
            ordered.unplaced.iter().map(|(place, bounds)| (ops.record(*place).id, *bounds));
        let unplaced = unplaced.filter(|(_, bounds)| ends_by(*bounds, firm)).collect();
        let placed = placement.placed.iter().filter(|it| it.0 <= firm && !ops.is_expiry(it.1));
        let placed = placed.count() as u64;
        let dropped = judged.ambiguities.len() - ops.ambiguities.len();
        let timelines = ordered.leases.zip(ops.timelines).map(|(leases, scope)| TimelineUpdate {
            clock: leases.clock,
            filled: filled(&placement.placed, &settled),
            may_inherit: scope.may_inherit,
        });
        let mut store = placement.store;
        store.undo_to(firm.min(store.revision()));
        let ended = ended(&settled, &mut store);
        Status::Checked(Box::new(Checked {
            store,
            checks,
            keep,
            unplaced,
            starts: starts.into_iter().map(|(id, tail)| (id, tail.start)).collect(),
            placed,
            guessed: guessed.filter(|_| self.guess),
            steps: ordered.steps,
            ended,
            skipped,
            timelines,
            ambiguities: settled.ambiguities,
            dropped: dropped as u64,
        }))
    }

    /// Returns what this window skipped, and no later window checks again.
    fn skipped(
        &self,
        ops: &Ops<'_>,
        ordered: &Ordered,
        keep: &[bool],
        settled: &Settled,
    ) -> Skipped {
        let kept = self.history.records.iter().zip(keep).filter(|(_, keep)| **keep && ops.goes_on);
        let kept: BTreeSet<u64> = kept.map(|(record, _)| record.id).collect();
        let mut skipped = ordered.skipped(ops, |id| kept.contains(&id));
        // A timeline does not learn later that such a revision ended its lease.
        let new = settled.ambiguities.iter().filter(|it| it.revision > ops.base);
        let ends = new.filter(|it| it.among.iter().any(|writer| writer.ended().is_some()));
        skipped.add(Skip::AmbiguousWriter, ends.count());
        skipped
    }

    /// Checks that no lease renewal succeeded at the revision that revoked the lease, up to revision `firm`.
    fn renewals(&self, store: &Store, firm: i64) -> Option<Check> {
        let records = &self.history.records;
        let verdict = renewed_at_revocation(self.leases.as_ref()?, records, store, firm)?;
        Some(Check { name: LEASE, verdict, examined: 0 })
    }

    /// Returns, for each record, whether it is a watch record and neither it nor an earlier record on its
    /// stream has a revision above `until`.
    fn heard(&self, until: i64) -> Vec<bool> {
        let records = &self.history.records;
        let mut places: Vec<usize> =
            (0..records.len()).filter(|place| records[*place].request.op().is_watch()).collect();
        places.sort_by_key(|place| moment(&records[*place]));
        let mut heard = vec![false; records.len()];
        let mut blocked: BTreeSet<u64> = BTreeSet::new();
        for place in places {
            let Some(stream) = stream(&records[place]) else { continue };
            if shows(&records[place]) > until {
                blocked.insert(stream);
            }
            heard[place] = !blocked.contains(&stream);
        }
        heard
    }

    fn streams(&self, heard: &[bool]) -> Streams<'_> {
        let records = self.history.records.iter().zip(heard);
        streams_of(records.filter(|(_, heard)| **heard).map(|(record, _)| record), self.starts)
    }

    /// Returns, for each record, whether a later window needs it.
    fn keep(&self, ordered: &Ordered, certain: &Finalized<'_>) -> Vec<bool> {
        let Finalized { heard, streams, tails, firm, settled } = *certain;
        let mut kept: BTreeSet<u64> = streams.asked.iter().map(|record| record.id).collect();
        for watcher in streams.live.iter().map(|watcher| &streams.watchers[*watcher]) {
            kept.extend([watcher.create.id, watcher.created.record.id]);
            kept.extend(watcher.cancel.map(|cancel| cancel.id));
        }
        kept.extend(tails.values().flat_map(|tail| &tail.records));
        let unplaced: BTreeMap<u32, Bounds> = ordered.unplaced.iter().copied().collect();
        let keeps = |place: usize, record: &Record| match self.roles[place] {
            Role::Mutator(revision) | Role::Observer(revision) | Role::Local(revision) => {
                revision > firm
            }
            Role::Unknown => !settled.spent.contains(&Writer::Write(record.id)),
            Role::Compaction => true,
            Role::Error => !unplaced.get(&(place as u32)).is_some_and(|own| ends_by(*own, firm)),
            Role::Nothing if record.request.op().is_watch() => {
                !heard[place] || kept.contains(&record.id)
            }
            Role::Nothing => matches!(record.request, Request::Quiesced(_)),
            Role::NoRevision => false,
        };
        self.history.records.iter().enumerate().map(|(place, one)| keeps(place, one)).collect()
    }
}

/// Returns what is certain about the writers of the unclaimed revisions.
fn filled(placed: &[(i64, u32)], settled: &Settled) -> BTreeMap<i64, Filled> {
    let known = settled.made.iter().map(|(made, writer)| (made.revision, writer.ended()));
    let mut all = BTreeMap::new();
    for (revision, ended) in placed.iter().map(|(revision, _)| (*revision, None)).chain(known) {
        all.insert(revision, Filled { ended, call_ns: 0 });
    }
    all
}

/// Returns the leases that definitely expired. Also marks them as ended in `store`, since the replay
/// may have used a different write with the same effect.
fn ended(settled: &Settled, store: &mut Store) -> Vec<Ended> {
    let mut ended = Vec::new();
    for (doubt, writer) in &settled.made {
        let Some(lease) = writer.ended() else { continue };
        if store.is_once(lease) {
            store.lease_ended(lease, doubt.revision);
        }
        if !doubt.asked {
            ended.push(Ended { lease, revision: doubt.revision, by: doubt.by });
        }
    }
    ended
}

/// Undoes the replay and returns the store at revision `base`.
fn base_of(ordered: Ordered, base: i64) -> Store {
    let mut store = ordered.placement.expect("an order was found").store;
    store.undo_to(base);
    store
}

fn ends_by(bounds: Bounds, firm: i64) -> bool {
    bounds.high <= firm.saturating_mul(2).saturating_add(1)
}

fn stream(record: &Record) -> Option<u64> {
    match &record.request {
        Request::WatchCreate(request) => Some(request.stream),
        Request::WatchCancel(request) => Some(request.stream),
        Request::WatchProgress(at) | Request::WatchResponse(at) | Request::WatchEnd(at) => {
            Some(at.stream)
        }
        _ => None,
    }
}

/// Returns the highest revision in a watch response, or 0 for other records.
fn shows(record: &Record) -> i64 {
    let Some(Response::Watch(response)) = &record.response else { return 0 };
    let events = response.events.iter().map(|event| event.kv.mod_revision);
    events.max().unwrap_or(0).max(response.header.revision)
}
