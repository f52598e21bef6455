//! The checker's entry point. It validates the history, finds a linearization, and then checks the
//! guarantees that depend on that order.

use crate::anomaly;
use crate::assumptions::assumptions;
use crate::budget::{Budget, Options, needed_bytes, too_much};
use crate::case::Case;
use crate::cluster_settings::ClusterSettings;
use crate::early_expiry::{Early, expired_early};
use crate::fallback_search::fallback_search;
use crate::guarantees::{GUARANTEES, named};
use crate::header::headers;
use crate::history::{History, Outcome};
use crate::initial_store::{InferredStore, initial_store};
use crate::lease::{Before, LEASE, Leases, leases, renewed_at_revocation};
use crate::lease_timeline::Timelines;
use crate::linearizability::ops::Ops;
use crate::linearizability::{CheckedRange, Ordered};
use crate::minimize::minimize;
use crate::model::Store;
use crate::partly_checked;
use crate::rejection::refusals;
use crate::releases::Releases;
use crate::serializable::{SERIALIZABLE, serializable};
use crate::session::sessions;
use crate::skipped::{Examination, Skip, Skipped};
use crate::streams::{Streams, streams};
use crate::verdict::{ASSUMPTIONS, Check, Figures, Guarantee, LINEARIZABILITY, Report, Verdict};
use crate::watch::{self, Watched, watches};

/// Checks a history against etcd's API guarantees.
pub fn check(history: &History, options: &Options) -> Report {
    examine(history, options).report
}

/// Checks a history against etcd's API guarantees, and counts what could not be checked in full.
pub fn examine(history: &History, options: &Options) -> Examination {
    Releases::default().examine(history, options)
}

impl Releases {
    /// Like [`examine`], but excuses the known deviations of these releases.
    pub fn examine(&self, history: &History, options: &Options) -> Examination {
        let mut examination = run_checks(history, options, self);
        history.records.iter().for_each(|record| self.count(record, examination.skipped.uses()));
        examination
    }
}

fn run_checks(history: &History, options: &Options, releases: &Releases) -> Examination {
    let mut figures = count(history);
    let needed = needed_bytes(history);
    if let Some(verdict) = precheck(history, needed, options) {
        let report = conclude(vec![Check { name: ASSUMPTIONS, verdict, examined: 0 }], figures);
        return Examination::new(report, Skipped::default());
    }
    let budget = Budget::left(options, needed);
    let streams = streams(&history.records);
    let settings = &options.cluster;
    let mut checks = before(history, &streams, &mut figures, settings.replaced);
    checks.push(refusals(&history.records, settings));
    let (mut store, inferred) = initial_store(history);
    store.releases = releases.clone();
    let range = CheckedRange::whole(store.revision());
    let before = Before::of(&store, settings);
    let known = Leases::new(&history.records, &before, u64::MAX);
    known.prepare(&mut store);
    let tolerance_ns = options.lease_tolerance_ns;
    let lease = leases(history.records.iter(), &known, tolerance_ns);
    let case = Case { history, streams: &streams, range: &range, leases: Some(&known), budget };
    let ends = case.ends(&store, Some(tolerance_ns));
    let spare = budget.memory_bytes >= needed;
    let mut skipped = Skipped::default();
    skipped.add(Skip::InferredStart, usize::from(inferred.is_some()));
    skipped.add(Skip::LeaseLiveness, known.excused.borrow().len());
    for record in &history.records {
        partly_checked::count(record, &history.origin, settings, &mut skipped);
        skipped.add(
            Skip::OldRevision,
            usize::from(partly_checked::reads_below(record, store.floor())),
        );
    }
    let mut timelines = Timelines::new(&store);
    let has_timelines = !known.all.is_empty() && inferred.is_none();
    if has_timelines {
        history.records.iter().for_each(|record| timelines.add(record, tolerance_ns));
    }
    let asked = CheckInputs { case, inferred, tolerance_ns, spare, settings, releases };
    let found = match case.ops(&ends) {
        Ok(mut ops) => {
            ops.timelines = has_timelines.then(|| known.scope(&timelines));
            asked.in_order(&ops, store, &mut figures, &mut skipped)
        }
        Err(verdict) => asked.without_order(verdict, store, &figures),
    };
    checks.push(found.order);
    let verdict =
        found.lease.or(found.timeline.filter(|_| lease == Verdict::Legal)).unwrap_or(lease);
    checks.push(Check { name: LEASE, verdict, examined: known.examined });
    checks.extend(found.above);
    checks.push(sessions(&history.records));
    if let Some(sure) = found.doubted {
        doubt(&mut checks, sure);
    }
    let mut report = conclude(checks, figures);
    report.placed = found.placed;
    Examination::new(report, skipped)
}

/// The inputs for checking a complete history.
struct CheckInputs<'a> {
    case: Case<'a>,
    /// Set if the history does not specify the initial store, so that it had to be inferred.
    inferred: Option<InferredStore>,
    tolerance_ns: u64,
    /// Whether there is enough memory to check copies of the history, as the minimizer does.
    spare: bool,
    settings: &'a ClusterSettings,
    releases: &'a Releases,
}

/// The results of ordering the operations.
struct OrderResult {
    /// The verdict on linearizability.
    order: Check,
    /// A lease violation found during ordering: an early expiry, or a renewal at the revision that revoked it.
    lease: Option<Verdict>,
    /// The violation of a lease timeline. Any other violation has the more specific message.
    timeline: Option<Verdict>,
    /// The results of the checks that depend on the order of writes.
    above: Vec<Check>,
    /// The indeterminate writes that took effect, as (revision, record id).
    placed: Vec<(i64, u64)>,
    /// If the initial store was inferred: whether a linearizability violation holds for any initial store.
    doubted: Option<bool>,
}

impl CheckInputs<'_> {
    /// Searches for a linearization, then runs the checks that depend on it.
    fn in_order(
        &self,
        ops: &Ops<'_>,
        store: Store,
        figures: &mut Figures,
        skipped: &mut Skipped,
    ) -> OrderResult {
        let mut ordered = self.case.order(ops, store);
        figures.steps = ordered.steps;
        let examined = figures.ok + figures.fail + figures.unknown;
        let wrong = matches!(ordered.verdict, Verdict::Broken(_)) || ordered.contradicted.is_some();
        if wrong && let Some(early) = self.early() {
            figures.steps += early.steps;
            let order = Check { name: LINEARIZABILITY, verdict: Verdict::Legal, examined };
            return OrderResult {
                order,
                lease: Some(early.verdict),
                timeline: None,
                above: Vec::new(),
                placed: Vec::new(),
                doubted: None,
            };
        }
        let mut verdict = ordered.verdict.clone();
        if self.has_no_leases() {
            // The fallback search and the minimizer do not model expiry.
            if let (Verdict::Unknown(_), Some(store)) = (&verdict, ordered.store.take()) {
                verdict = self.search(store, verdict);
            }
            // If no indeterminate write was involved, the evidence is already minimal.
            if ordered.guessed && self.inferred.is_none() && self.spare {
                verdict = minimize(self.case.history, verdict);
            }
        }
        let above = if let Some(placement) = &ordered.placement {
            figures.revisions = placement.store.revision();
            figures.placed =
                placement.placed.iter().filter(|it| !ops.is_expiry(it.1)).count() as u64;
            above(ops, self.case.streams, &ordered, i64::MAX, self.settings)
        } else {
            unplaced(self.case.streams)
        };
        let lease = ordered.placement.as_ref().and_then(|placement| {
            let records = &self.case.history.records;
            renewed_at_revocation(self.case.leases?, records, &placement.store, i64::MAX)
        });
        skipped.merge(&ordered.skipped(ops, |_| false));
        let sure =
            |inferred: &InferredStore| ordered.stale || inferred.proves(ordered.about.as_ref());
        OrderResult {
            order: Check { name: LINEARIZABILITY, verdict, examined },
            lease,
            timeline: ordered.lease_violation().filter(|_| all_legal(&above)),
            above,
            placed: placed(ops, &ordered),
            doubted: self.inferred.as_ref().map(sure),
        }
    }

    /// Handles a history that cannot be sorted by revision: a response has none, or two writes claim the same.
    fn without_order(&self, mut verdict: Verdict, store: Store, figures: &Figures) -> OrderResult {
        if self.has_no_leases() && matches!(verdict, Verdict::Unknown(_)) {
            verdict = self.search(store, verdict);
        }
        let order = Check { name: LINEARIZABILITY, verdict, examined: figures.ok };
        let above = unplaced(self.case.streams);
        OrderResult { order, lease: None, timeline: None, above, placed: Vec::new(), doubted: None }
    }

    /// Checks whether an early lease expiry would make the history linearizable.
    fn early(&self) -> Option<Early> {
        let (mut store, _) = initial_store(self.case.history);
        store.releases = self.releases.clone();
        self.case.leases?.prepare(&mut store);
        expired_early(&self.case, store, self.tolerance_ns)
    }

    fn has_no_leases(&self) -> bool {
        self.case.leases.is_none_or(|leases| leases.examined == 0)
    }

    /// Runs the general search, for histories whose revisions do not determine the order.
    fn search(&self, store: Store, doubt: Verdict) -> Verdict {
        fallback_search(&self.case.history.records, store, self.case.budget, doubt)
    }
}

/// Returns an `unknown` verdict if the history is too large or malformed.
fn precheck(history: &History, needed: u64, options: &Options) -> Option<Verdict> {
    if needed > options.memory_bytes {
        return Some(too_much(needed, options));
    }
    let contradiction = assumptions(history).err()?;
    let evidence = vec![contradiction.id];
    Some(Verdict::unknown(ASSUMPTIONS, contradiction.to_string(), evidence))
}

/// Returns the indeterminate writes that took effect, as (revision, record id).
fn placed(ops: &Ops<'_>, ordered: &Ordered) -> Vec<(i64, u64)> {
    let placed = ordered.placement.iter().flat_map(|placement| &placement.placed);
    placed.map(|(at, place)| (*at, ops.record(*place).id)).collect()
}

/// Downgrades violations to `unknown` if they could be caused by a wrongly inferred initial store.
fn doubt(checks: &mut [Check], order_is_sure: bool) {
    for check in checks {
        let Verdict::Broken(violation) = &check.verdict else { continue };
        let sure = match check.name {
            LINEARIZABILITY => order_is_sure,
            name => named(name).survives_inferred_start,
        };
        if sure {
            continue;
        }
        let reason = format!(
            "the store was not empty at the start and the history does not give its contents; if the \
             inferred contents are right: {}",
            violation.reason
        );
        check.verdict = Verdict::unknown(check.name, reason, violation.evidence.clone());
    }
}

/// Runs the checks that do not depend on the order of writes, and counts watchers and events.
fn before(
    history: &History,
    streams: &Streams<'_>,
    figures: &mut Figures,
    replaced: bool,
) -> Vec<Check> {
    let examined = history.records.len() as u64;
    figures.watchers = streams.watchers.len() as u64;
    figures.events = streams.watchers.iter().map(|watcher| watcher.events().count() as u64).sum();
    vec![
        Check { name: ASSUMPTIONS, verdict: sufficient(figures), examined },
        headers(&history.records, replaced),
    ]
}

/// Returns `unknown` if no operation succeeded and no watch event arrived, because any store would pass
/// such a history. Otherwise returns `legal`. Applies to every input format and model.
pub fn sufficient(figures: &Figures) -> Verdict {
    let reason = match *figures {
        Figures { ok: 1.., .. } | Figures { events: 1.., .. } => return Verdict::Legal,
        Figures { fail: 0, unknown: 0, .. } => "the history contains no operations".to_owned(),
        Figures { fail, unknown, .. } => {
            format!("no operation succeeded ({fail} failed, {unknown} of unknown outcome)")
        }
    };
    Verdict::unknown(ASSUMPTIONS, format!("{reason}, so there is nothing to check"), Vec::new())
}

/// Reports the watch events as unchecked. Used when no order of writes was found.
pub(crate) fn unplaced(streams: &Streams<'_>) -> Vec<Check> {
    if streams.responses == 0 {
        return Vec::new();
    }
    let reason = "not checked, because the writes have no known order".to_owned();
    let verdict = Verdict::unknown(watch::EVENT, reason, Vec::new());
    vec![Check { name: watch::EVENT, verdict, examined: 0 }]
}

/// Runs the checks that depend on the order of writes. Serializable reads are checked up to revision `up_to`.
pub(crate) fn above(
    ops: &Ops<'_>,
    streams: &Streams<'_>,
    ordered: &Ordered,
    up_to: i64,
    settings: &ClusterSettings,
) -> Vec<Check> {
    let Some(placement) = &ordered.placement else { return Vec::new() };
    let store = &placement.store;
    let Watched { mut wrong, due } = watches(ops, streams, placement, settings);
    let mut found = Vec::new();
    for Guarantee { name, .. } in GUARANTEES.into_iter().filter(|one| one.needs_order) {
        let first = wrong.iter().position(|violation| violation.checker == name);
        let verdict = match first {
            _ if name == SERIALIZABLE => serializable(ops, store, up_to),
            Some(first) => Verdict::Broken(wrong.swap_remove(first)),
            None => Verdict::Legal,
        };
        let examined = match name {
            SERIALIZABLE => ops.locals.all().len() as u64,
            watch::LIVE => due,
            name => watch::examined(name, streams),
        };
        found.push(Check { name, verdict, examined });
    }
    if let Some((reason, candidates)) = &ordered.inconclusive {
        // The search gave up, so another order may fit the watch events. These violations are not proven.
        for check in &mut found {
            if let Verdict::Broken(violation) = &check.verdict {
                let mut evidence = violation.evidence.clone();
                evidence.extend(candidates);
                check.verdict = Verdict::unknown(check.name, reason.clone(), evidence);
            }
        }
    }
    let legal = all_legal(&found);
    if let (Some((reason, evidence)), true) = (&ordered.contradicted, legal) {
        let verdict = Verdict::broken(watch::EVENT, reason.clone(), evidence.clone());
        let own = found.iter_mut().find(|check| check.name == watch::EVENT);
        own.expect("the watch checks ran").verdict = verdict;
    }
    found
}

pub(crate) fn all_legal(checks: &[Check]) -> bool {
    checks.iter().all(|check| check.verdict == Verdict::Legal)
}

fn count(history: &History) -> Figures {
    let mut figures = Figures::default();
    let operations = history.records.iter().filter(|record| record.request.op().is_operation());
    for record in operations {
        match record.outcome {
            Outcome::Ok => figures.ok += 1,
            Outcome::Fail => figures.fail += 1,
            Outcome::Unknown => figures.unknown += 1,
        }
    }
    figures
}

pub(crate) fn conclude(mut checks: Vec<Check>, figures: Figures) -> Report {
    for check in &mut checks {
        if let Verdict::Broken(violation) = &mut check.verdict {
            anomaly::name(violation.checker, &mut violation.reason);
        }
    }
    let broken = checks.iter().find(|check| matches!(check.verdict, Verdict::Broken(_)));
    let unknown = checks.iter().find(|check| matches!(check.verdict, Verdict::Unknown(_)));
    let verdict = broken.or(unknown).map_or(Verdict::Legal, |check| check.verdict.clone());
    Report { verdict, checks, figures, placed: Vec::new() }
}
