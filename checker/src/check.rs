//! The checker's entry point. It validates the history, finds a linearization, and then checks the
//! guarantees that depend on that order.

use std::cell::LazyCell;

use crate::accepted::Accepted;
use crate::anomaly;
use crate::assumptions::assumptions;
use crate::blame;
use crate::budget::{Budget, Options, needed_bytes, too_much};
use crate::case::Case;
use crate::cluster_settings::ClusterSettings;
use crate::early_expiry::{Early, expired_early};
use crate::fallback_search::fallback_search;
use crate::findings::Findings;
use crate::guarantees::{GUARANTEES, named};
use crate::header::headers;
use crate::history::{History, Outcome, Record};
use crate::initial_store::{InferredStore, initial_store};
use crate::lease::{Before, LEASE, Leases, leases, renewed_at_revocation};
use crate::lease_timeline::Timelines;
use crate::linearizability::ops::Ops;
use crate::linearizability::{CheckedRange, Ordered, Placement};
use crate::minimize::minimize;
use crate::model::Store;
use crate::partly_checked;
use crate::rejection::refusals;
use crate::releases::Releases;
use crate::serializable::serializable;
use crate::session::sessions;
use crate::skipped::{Examination, Skip, Skipped};
use crate::streams::{Streams, streams};
use crate::verdict::{
    ASSUMPTIONS, Check, Figures, Guarantee, LINEARIZABILITY, Report, SERIALIZABLE, Verdict,
};
use crate::watch::{self, Watched, watches};
use crate::without_search::WithoutSearch;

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
        self.examine_accepting(history, options, None)
    }

    pub(crate) fn examine_accepting(
        &self,
        history: &History,
        options: &Options,
        accepted: Option<&Accepted<'_>>,
    ) -> Examination {
        let mut examination = check_and_blame(history, options, self, accepted);
        history.records.iter().for_each(|record| self.count(record, examination.skipped.uses()));
        examination
    }
}

fn check_and_blame(
    history: &History,
    options: &Options,
    releases: &Releases,
    accepted: Option<&Accepted<'_>>,
) -> Examination {
    let needed = needed_bytes(history);
    if let Some(verdict) = precheck(history, needed, options) {
        let checks = vec![Check { name: ASSUMPTIONS, verdict, examined: 0 }];
        return Examination::new(conclude(checks, count(history)), Skipped::default());
    }
    let budget = Budget::left(options, needed);
    let spare = budget.memory_bytes >= needed;
    let (store, inferred) = initial_store(history);
    let inferred = inferred.as_ref();
    let setup = Setup { options, releases, accepted, budget, inferred, spare, is_trial: false };
    let mut found = run_checks(history, store, setup);
    if spare {
        let start = LazyCell::new(|| initial_store(history).0);
        let trial = |reduced: &History, steps| {
            let budget = Budget::left(options, 2 * needed).at_most(steps);
            let scratch = accepted.map(Accepted::scratch);
            let setup = Setup { budget, accepted: scratch.as_ref(), is_trial: true, ..setup };
            run_checks(reduced, Store::clone(&start), setup)
        };
        blame::review(history, &mut found, &trial, budget.brief_steps);
    }
    if let Some(sure) = found.doubted {
        doubt(&mut found.checks, sure);
    }
    let report = Report { placed: found.placed, ..conclude(found.checks, found.figures) };
    Examination::new(report, found.skipped)
}

/// The settings of one run of all checks.
#[derive(Clone, Copy)]
struct Setup<'a> {
    options: &'a Options,
    releases: &'a Releases,
    accepted: Option<&'a Accepted<'a>>,
    budget: Budget,
    /// Set if the history does not specify the initial store, so that it had to be inferred.
    inferred: Option<&'a InferredStore>,
    /// Whether there is enough memory to check copies of the history, as the minimizer does.
    spare: bool,
    /// Whether the history is one that `blame` has reduced. Its violations need no explanation.
    is_trial: bool,
}

/// Runs every check, starting from `store`.
fn run_checks(history: &History, mut store: Store, setup: Setup<'_>) -> Findings {
    let Setup { options, budget, inferred, .. } = setup;
    store.releases = setup.releases.clone();
    let mut found = Findings { figures: count(history), ..Findings::default() };
    let streams = streams(&history.records);
    let settings = &options.cluster;
    found.checks = before(history, &streams, &mut found.figures, settings.replaced);
    found.add(refusals(&history.records, settings));
    found.add(sessions(&history.records, settings.catches_up_first));
    let range = CheckedRange::whole(store.revision());
    let before = Before::of(&store, settings);
    let known = Leases::new(&history.records, &before, u64::MAX);
    known.prepare(&mut store);
    let tolerance_ns = options.lease_tolerance_ns;
    let verdict = leases(history.records.iter(), &known, tolerance_ns);
    found.add(Check { name: LEASE, verdict, examined: known.examined });
    let case = Case { history, streams: &streams, range: &range, leases: Some(&known), budget };
    let ends = case.ends(&store, Some(tolerance_ns));
    let skipped = &mut found.skipped;
    skipped.add(Skip::InferredStart, usize::from(inferred.is_some()));
    skipped.add(Skip::LeaseLiveness, known.excused.borrow().len());
    for record in &history.records {
        partly_checked::count(record, &history.origin, settings, skipped);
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
    let has_failed = found.checks.iter().any(|check| is_broken(&check.verdict));
    let without_search = WithoutSearch::new(&streams, settings, has_failed);
    let asked = CheckInputs { case, setup, without_search: &without_search };
    match case.ops(&ends) {
        Ok(mut ops) => {
            ops.accepted = setup.accepted;
            ops.timelines = has_timelines.then(|| known.scope(&timelines));
            // A violation may be due to a wrongly inferred store, so it must not stop the search.
            if inferred.is_none() {
                ops.other_checks = Some(&without_search);
            }
            asked.in_order(&ops, store, &mut found);
        }
        Err(verdict) => asked.without_order(verdict, store, has_failed, &mut found),
    }
    found.suspect = found.suspect.filter(|_| inferred.is_none());
    found
}

/// The inputs for checking a complete history.
struct CheckInputs<'a> {
    case: Case<'a>,
    setup: Setup<'a>,
    without_search: &'a WithoutSearch<'a>,
}

impl CheckInputs<'_> {
    /// Searches for a linearization, then runs the checks that depend on it.
    fn in_order(&self, ops: &Ops<'_>, store: Store, found: &mut Findings) {
        let Setup { options, inferred, spare, is_trial, .. } = self.setup;
        let mut ordered = self.case.order(ops, store);
        found.figures.steps = ordered.steps;
        let examined = found.figures.ok + found.figures.fail + found.figures.unknown;
        let wrong = is_broken(&ordered.verdict) || ordered.contradicted.is_some();
        if wrong
            && !is_trial
            && let Some(early) = self.early()
        {
            found.figures.steps += early.steps;
            found.add(Check { name: LINEARIZABILITY, verdict: Verdict::Legal, examined });
            found.replace(LEASE, early.verdict);
            found.extend(early.derived.into_iter().filter(|_| inferred.is_none()));
            found.suspect = Some(LEASE);
            return;
        }
        let mut verdict = ordered.verdict.clone();
        // The fallback search and the minimizer do not model expiry.
        if self.has_no_leases() && !is_trial {
            if let (Verdict::Unknown(_), Some(store)) = (&verdict, ordered.store.take())
                && !ops.is_decided()
            {
                verdict = self.search(store, verdict);
            }
            // If no indeterminate write was involved, the evidence is already minimal.
            if ordered.guessed && inferred.is_none() && spare {
                verdict = minimize(self.case.history, verdict);
                found.is_minimized = verdict != ordered.verdict;
            }
        }
        found.add(Check { name: LINEARIZABILITY, verdict, examined });
        let above = match &ordered.placement {
            Some(_) => above(ops, self.case.streams, &ordered, i64::MAX, &options.cluster),
            None => unplaced(self.case.streams),
        };
        // Any other violation has a more specific message than that of a lease timeline.
        let timeline = ordered.lease_violation().filter(|_| all_legal(&above));
        found.extend(above);
        if ordered.placement.is_none() || ordered.inconclusive.is_some() {
            let violations = self.without_search.violations(ops).iter();
            violations.for_each(|violation| found.add_violation(violation.clone()));
        }
        if !is_trial {
            found.suspect = self.suspect(ops, &ordered, found);
        }
        if let Some(verdict) = timeline.filter(|_| found.verdict(LEASE) == Some(&Verdict::Legal)) {
            found.replace(LEASE, verdict);
            found.suspect = found.suspect.or(Some(LEASE));
        }
        found.skipped.merge(&ordered.skipped(ops, |_| false));
        found.doubted = inferred.map(|it| ordered.stale || it.proves(ordered.about.as_ref()));
        if let Some(placement) = ordered.placement {
            self.adopt(ops, placement, found);
        }
    }

    /// Records the order that was found, and checks the lease renewals against it.
    fn adopt(&self, ops: &Ops<'_>, placement: Placement, found: &mut Findings) {
        let Placement { store, placed, .. } = placement;
        found.figures.revisions = store.revision();
        found.figures.placed = placed.iter().filter(|it| !ops.is_expiry(it.1)).count() as u64;
        found.placed = placed.iter().map(|(at, place)| (*at, ops.record(*place).id)).collect();
        let renewed = |leases| renewed_at_revocation(leases, ops.records, &store, i64::MAX);
        if let Some(verdict) = self.case.leases.and_then(renewed) {
            found.replace(LEASE, verdict);
        }
        found.store = self.setup.is_trial.then_some(store);
    }

    /// Returns the check whose violation depends on the choice of writers for the unclaimed revisions.
    fn suspect(&self, ops: &Ops<'_>, ordered: &Ordered, found: &Findings) -> Option<&'static str> {
        if is_broken(&ordered.verdict) {
            return (!ordered.stale && ops.holes().next().is_some()).then_some(LINEARIZABILITY);
        }
        ordered.contradicted.as_ref().filter(|_| !ops.unknown.is_empty())?;
        let mut dependent = found.checks.iter().filter(|check| named(check.name).needs_order);
        let (name, violation) = dependent.find_map(|check| match &check.verdict {
            Verdict::Broken(violation) => Some((check.name, violation)),
            _ => None,
        })?;
        let is_certain = self.without_search.violations(ops).iter().any(|it| it.checker == name);
        // The check fails in every order, but this message may still rest on a guessed writer.
        let is_guess = |record: &Record| {
            record.outcome == Outcome::Unknown && violation.evidence.contains(&record.id)
        };
        (!is_certain || self.case.history.records.iter().any(is_guess)).then_some(name)
    }

    /// Handles a history that cannot be sorted by revision: a response has none, or two writes claim the same.
    fn without_order(
        &self,
        mut verdict: Verdict,
        store: Store,
        has_failed: bool,
        found: &mut Findings,
    ) {
        match &verdict {
            Verdict::Unknown(_) if self.has_no_leases() && !has_failed && !self.setup.is_trial => {
                verdict = self.search(store, verdict);
            }
            // Any response with a high revision shows that a write is missing, but not which.
            Verdict::Broken(it) if it.anomaly == Some(anomaly::PHANTOM_WRITE) => {
                found.suspect = Some(LINEARIZABILITY);
            }
            _ => {}
        }
        found.doubted = self.setup.inferred.map(|_| true);
        found.add(Check { name: LINEARIZABILITY, verdict, examined: found.figures.ok });
        found.extend(unplaced(self.case.streams));
        self.case.streams.wrong.iter().for_each(|wrong| found.add_violation(wrong.clone()));
    }

    /// Checks whether an early lease expiry would make the history linearizable, and runs the checks of that order.
    fn early(&self) -> Option<Early<Vec<Check>>> {
        let (mut store, _) = initial_store(self.case.history);
        store.releases = self.setup.releases.clone();
        let options = self.setup.options;
        self.case.leases?.prepare(&mut store);
        expired_early(&self.case, store, options.lease_tolerance_ns, |ops, ordered| {
            above(ops, self.case.streams, ordered, i64::MAX, &options.cluster)
        })
    }

    fn has_no_leases(&self) -> bool {
        self.case.leases.is_none_or(|leases| leases.examined == 0)
    }

    /// Runs the general search, for histories whose revisions do not determine the order.
    fn search(&self, store: Store, doubt: Verdict) -> Verdict {
        fallback_search(&self.case.history.records, store, self.case.budget, doubt)
    }
}

fn is_broken(verdict: &Verdict) -> bool {
    matches!(verdict, Verdict::Broken(_))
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
            *violation = anomaly::with_default(violation.clone());
        }
    }
    let broken = checks.iter().find(|check| matches!(check.verdict, Verdict::Broken(_)));
    let unknown = checks.iter().find(|check| matches!(check.verdict, Verdict::Unknown(_)));
    let verdict = broken.or(unknown).map_or(Verdict::Legal, |check| check.verdict.clone());
    Report { verdict, checks, figures, placed: Vec::new() }
}
