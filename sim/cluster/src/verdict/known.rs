//! Sets a run's known failures aside, and checks the rest of the run.
//!
//! A check of the history stops at its first violation. If that is known, the history is checked again without the
//! response that was wrong, until a check finds something new or nothing.

use mettle_checker::context::Context;
use mettle_checker::history::{History, OnStream, Record, Request, StreamRef};
use mettle_checker::{CHECKERS, Options, access};
use mettle_excuses::Release;
use mettle_reports::verdict::{Finding, Status, Verdict};
use mettle_sweep::Requests;
use mettle_sweep::known::{Known, Match, Run, Server};

use super::{Finished, findings};
use crate::outcome::with_sent;
use crate::target::executable::Identity;

/// The maximum number of times that a history is checked again.
const ROUNDS_MAX: usize = 32;

/// Moves the verdict's known violations to its notes, and adds those that they hid.
pub(super) fn apply(known: &Known, run: Finished<'_>, options: &Options, verdict: &mut Verdict) {
    let Finished { spec, target, outcome, history, context, .. } = run;
    let server = server(run);
    let sent = with_sent(run.ledger.model(), |it| it.clone());
    let requests = Requests::new(&history.records, &sent);
    let facts =
        Run { server: &server, plan: spec.plan(), faults: &outcome.timeline.faults, requests };
    let mut matches = known.take(facts, &mut verdict.findings, &[]);
    let mut latest = matches.clone();
    if let Some(context) = context.filter(|_| !matches.is_empty()) {
        let (mut context, mut rest) = (context.clone(), history.clone());
        for _ in 0..ROUNDS_MAX {
            let is_red = verdict.findings.iter().any(|it| it.verdict != Status::Unknown);
            let removed = latest.iter().filter(|it| set_aside(it, &mut rest, &mut context)).count();
            if is_red || removed == 0 {
                break;
            }
            let (examined, times) = context.check(&rest, options);
            let mut found = findings::of_history(&examined.report, &history.records, &times);
            found.retain(|it| target.scope().counts(&it.checker));
            latest = known.take(facts, &mut found, &matches);
            verdict.findings.extend(found);
            let is_new = |it: &&Match| matches.iter().all(|old| old.finding != it.finding);
            matches.extend(latest.iter().filter(is_new).cloned().collect::<Vec<_>>());
        }
    }
    let is_stopped =
        |it: &&str| CHECKERS.contains(it) || [access::ALLOWED, access::DENIED].contains(it);
    // The checks after the traffic need a cluster that converges.
    let unconverged = matches.iter().filter(|it| it.finding.verdict == Status::NoConvergence);
    let stopped = latest.iter().map(|it| it.finding.checker.as_str()).filter(is_stopped);
    let stopped: Vec<&str> =
        stopped.chain(unconverged.map(|it| it.finding.checker.as_str())).collect();
    known.settle(&server, &matches, &stopped, verdict);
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

/// Removes the response that a known violation is about. Returns false if the damage is not in one response.
fn set_aside(known: &Match, history: &mut History, context: &mut Context) -> bool {
    let Finding { checker, at_ns, records, .. } = &known.finding;
    if known.is_consequence {
        return false;
    }
    if [access::ALLOWED, access::DENIED].contains(&checker.as_str()) {
        let epochs = context.access.iter_mut();
        return epochs
            .map(|it| it.attempts.extract_if(.., |it| Some(it.return_ns) == *at_ns).count())
            .sum::<usize>()
            > 0;
    }
    let Some(at) = history.records.iter().position(|it| Some(&it.id) == records.first()) else {
        return false;
    };
    let Record { id, process, member, call_ns: at_ns, .. } = history.records[at];
    match history.records[at].request {
        Request::Range(_) => drop(history.records.remove(at)),
        // A stream's later responses depend on this one, so the stream ends here.
        Request::WatchResponse(StreamRef { stream }) => {
            history.records[at] =
                Record::watch_end(OnStream { id, process, member, at_ns, stream }, None);
            history.records.retain(|it| it.id <= id || stream_of(it) != Some(stream));
        }
        _ => return false,
    }
    true
}

fn stream_of(record: &Record) -> Option<u64> {
    match &record.request {
        Request::WatchCreate(create) => Some(create.stream),
        Request::WatchCancel(cancel) => Some(cancel.stream),
        Request::WatchProgress(on) | Request::WatchResponse(on) | Request::WatchEnd(on) => {
            Some(on.stream)
        }
        _ => None,
    }
}
