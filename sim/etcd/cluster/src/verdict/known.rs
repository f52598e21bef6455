//! Sets a run's known failures aside, and checks the rest of the run.
//!
//! The checks during a run report every violation. A check of the history stops at its first, so after a known one the
//! history is checked again: watchers continue with their next event, and a wrong read or refusal is removed. If the
//! store itself is corrupt, only the part before the cause can be checked.

use std::collections::BTreeSet;

use mettle_checker::context::Context;
use mettle_checker::history::{History, Outcome, PlainOp, Record, Request};
use mettle_checker::{CHECKERS, Options, Violation, access, epochs};
use mettle_excuses::Release;
use mettle_reports::verdict::{Finding, Status, Verdict};
use mettle_scenarios::checks;
use mettle_sweep::Requests;
use mettle_sweep::known::{Extent, Known, Match, Run, Server};

use super::{Finished, findings};

use crate::target::executable::Identity;

/// The maximum number of times that a history is checked again.
const ROUNDS_MAX: usize = 32;

/// Moves the verdict's known violations to its notes, and adds those that they hid.
pub(super) fn apply(known: &Known, run: Finished<'_>, options: &Options, verdict: &mut Verdict) {
    let server = server(run);
    let sent = &run.outcome.sent;
    let facts = Run {
        server: &server,
        plan: run.spec.plan(),
        faults: &run.outcome.timeline.faults,
        effects: &run.ledger.affected_members(),

        requests: Requests::new(&run.history.records, sent),
    };
    let all = known.take(facts, &mut verdict.findings, &[]);
    let (mut stopping, mut matches): (Vec<Match>, Vec<Match>) =
        all.into_iter().partition(|found| is_of_history(&found.finding));
    if let Some(context) = run.context {
        let recheck = Recheck { known, facts, run, context, options };
        if stopping.iter().any(|found| found.extent == Extent::Violation) {
            verdict.findings.retain(|finding| !is_of_history(finding));
            stopping = recheck.beyond_known(&mut matches, &mut verdict.findings);
        }
        matches.extend(stopping.iter().cloned());
        recheck.before_corruption(&stopping, &mut matches, &mut verdict.findings);
    } else {
        matches.extend(stopping.iter().cloned());
    }
    known.explain_limits(facts, &mut verdict.findings, &matches);
    let ended = matches.iter().filter(|found| ends_its_check(run, &found.finding));
    let stopped: Vec<&str> =
        stopping.iter().chain(ended).map(|found| found.finding.checker.as_str()).collect();
    known.settle(&server, &matches, &stopped, verdict);
}

fn is_of_history(finding: &Finding) -> bool {
    let beside = [
        access::ALLOWED,
        access::DENIED,
        access::EXCLUSIVE,
        access::LEASE_ALIVE,
        access::LEADER_ORDER,
        epochs::DURABLE,
        epochs::SINGLE,
    ];
    CHECKERS.iter().chain(&beside).any(|check| *check == finding.checker)
}

/// Returns whether a check other than those of the history examines nothing after this violation.
fn ends_its_check(run: Finished<'_>, finding: &Finding) -> bool {
    match checks::find(&finding.checker) {
        Some(check) => run.ledger.model().has_check_ended(check.rule),
        // Every exit is reported. Availability, convergence and a panic have one violation each.
        None => finding.checker != "members_stay_up" && !is_of_history(finding),
    }
}

fn server(run: Finished<'_>) -> Server {
    let model = run.ledger.model();
    if run.target.manifest(model).is_none_or(|it| it.programs.are_mettle()) {
        return Server::Mettled;
    }
    Identity::with(model, |it| {
        Server::Etcd(it.versions.iter().filter_map(|it| Release::parse(it)).collect())
    })
}

/// Checks the history of a run again.
struct Recheck<'a> {
    known: &'a Known,
    facts: Run<'a>,
    run: Finished<'a>,
    context: &'a Context,
    options: &'a Options,
}

impl Recheck<'_> {
    /// Returns the known violations of watchers, after which their checks went on, and each check's other finding.
    fn check(&self, context: &Context, history: &History) -> (Vec<Finding>, Vec<Finding>) {
        let records = &self.run.history.records;
        let accepts = |violation: &Violation| {
            let finding = findings::of_violation(violation, records);
            let listed = self.known.find(self.facts, &finding, &[]);
            listed.is_some_and(|found| found.extent == Extent::Violation)
        };
        let (examined, times, accepted) = context.check_accepting(history, self.options, &accepts);
        let mut accepted: Vec<Finding> =
            accepted.iter().map(|violation| findings::of_violation(violation, records)).collect();
        accepted.sort_by_key(|finding| finding.at_ns);
        let mut others = findings::of_history(&examined.report, records, &times);
        for list in [&mut accepted, &mut others] {
            list.retain(|finding| self.run.target.scope().counts(&finding.checker));
        }
        (accepted, others)
    }

    /// Adds the history's known violations to `matches`, and the others to `findings`. Returns, instead of adding them,
    /// the known ones at which a check has stopped.
    fn beyond_known(&self, matches: &mut Vec<Match>, findings: &mut Vec<Finding>) -> Vec<Match> {
        let mut context = self.context.clone();
        let mut history = self.run.history.clone();
        for round in 1.. {
            let (mut accepted, mut others) = self.check(&context, &history);
            let mut stopping = self.known.take(self.facts, &mut others, matches);
            let is_red = others.iter().any(|finding| finding.verdict != Status::Unknown);
            if !is_red && round < ROUNDS_MAX {
                let before = matches.len();
                let is_removed = |found: &mut Match| remove(found, &mut history, &mut context);
                matches.extend(stopping.extract_if(.., is_removed));
                if matches.len() > before {
                    continue;
                }
            }
            let continued = self.known.take(self.facts, &mut accepted, matches);
            matches.extend(continued);
            findings.extend(others.into_iter().chain(accepted));
            findings.sort_by_key(|finding| finding.at_ns.unwrap_or(u64::MAX));
            return stopping;
        }
        unreachable!("the last round returns")
    }

    /// Checks the part of the history before a known bug corrupted the store. A check reports any one of its
    /// violations, so a consequence of that bug may have hidden an earlier one.
    fn before_corruption(
        &self,
        stopping: &[Match],
        matches: &mut Vec<Match>,
        findings: &mut Vec<Finding>,
    ) {
        let corrupted = stopping.iter().filter_map(|found| match found.extent {
            Extent::Store { since_ns } => Some(since_ns),
            Extent::Violation => None,
        });
        let Some(end_ns) = corrupted.min() else { return };
        let mut context = self.context.clone();
        context.epochs.retain(|epoch| epoch.opened_ns.is_some_and(|ns| ns < end_ns));
        let Some(last) = context.epochs.last_mut() else { return };
        last.ended_ns = Some(last.ended_ns.map_or(end_ns, |ns| ns.min(end_ns)));
        let hidden: BTreeSet<&str> = stopping.iter().map(|found| &*found.finding.checker).collect();
        let (accepted, others) = self.check(&context, self.run.history);
        let is_new = |finding: &Finding| {
            finding.verdict != Status::Unknown
                && finding.at_ns.is_some_and(|at_ns| at_ns < end_ns)
                && hidden.contains(&*finding.checker)
                && matches.iter().all(|found| found.finding != *finding)
        };
        let mut earlier: Vec<Finding> = accepted.into_iter().chain(others).filter(is_new).collect();
        let listed = self.known.take(self.facts, &mut earlier, matches);
        matches.extend(listed);
        findings.splice(..0, earlier);
    }
}

/// Removes the response that a known violation is about. Returns false if the damage is not in that response alone.
fn remove(known: &Match, history: &mut History, context: &mut Context) -> bool {
    let Finding { checker, at_ns, records, .. } = &known.finding;
    if known.extent != Extent::Violation {
        return false;
    }
    if [access::ALLOWED, access::DENIED].contains(&checker.as_str()) {
        return context.access.iter_mut().any(|epoch| {
            let is_allowed = checker == access::ALLOWED;
            let index = epoch.attempts.iter().position(|attempt| {
                Some(attempt.return_ns) == *at_ns
                    && attempt.is_allowed == is_allowed
                    && known.finding.reason.contains(&attempt.what)
            });
            index.map(|index| epoch.attempts.remove(index)).is_some()
        });
    }
    let is_cited = |record: &Record| Some(&record.id) == records.first() && changes_nothing(record);
    history.records.iter().position(is_cited).map(|index| history.records.remove(index)).is_some()
}

fn changes_nothing(record: &Record) -> bool {
    match &record.request {
        Request::Range(_) | Request::Txn(_) if record.outcome == Outcome::Ok => {
            record.request.ops().all(|op| matches!(op, PlainOp::Range(_)))
        }
        Request::LeaseTimeToLive(_) | Request::LeaseLeases(_) => true,
        request => request.op().is_operation() && record.outcome == Outcome::Fail,
    }
}
