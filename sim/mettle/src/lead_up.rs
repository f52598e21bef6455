//! Selects the events that explain a finding: faults, lost data, operations, and the moment at which work stopped.

use std::ops::Range;

use mettle_checker::display::count;
use mettle_checker::display::row::Row;
use mettle_checker::history::Outcome;
use mettle_reports::story::{Operation, course, leaders};
use mettle_reports::verdict::{Finding, TimelineEvent};
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Fault, NetworkFault, Reset};
use mettle_scenarios::time::SECOND;
use mettle_world::disk::LossReport;

use crate::history::line;
use crate::holds;
use crate::rules::{CONVERGE, HUNG_CALL, HUNG_OPEN, NO_ERROR, NO_HANG, OUTAGE};
use crate::run::State;

/// Maximum number of `buggify!` sites, of power losses, and of lines for each of those.
const SHOWN_SITES: usize = 3;
const SHOWN_LOSSES: usize = 3;
const SHOWN_CHANGES: usize = 6;

/// A call may hang because of a hold that begins this long after it (ns).
const HOLD_NS: u64 = SECOND / 20;

/// Returns the faults, holds, exits and operations that led to a finding, or the few events of a pass.
pub(crate) fn lead_up(
    finding: Option<&Finding>,
    plan: &Plan,
    state: &State,
    rows: &[Row],
) -> Vec<TimelineEvent> {
    let operations = rows.iter().map(|row| Operation {
        id: row.id,
        call_ns: row.call,
        return_ns: row.returned,
        is_request: true,
        words: Box::new(move || line(row)),
    });
    let operations: Vec<_> = operations.collect();
    let Some(finding) = finding else { return course(None, &state.timeline, &operations) };
    let evidence = finding.records.iter().map(|id| &rows[*id as usize]);
    let stall = stall(finding, state, rows);
    let silenced = silenced(finding, plan, state);
    // The faults after a stall explain nothing, but a change of leader may be why it lasts.
    let mut later = leaders(&state.timeline, finding.at_ns.unwrap_or(0));
    later.retain(|event| stall.as_ref().is_some_and(|stall| stall.at_ns < event.at_ns));
    later.truncate(SHOWN_CHANGES);
    let finding =
        &Finding { at_ns: stall.as_ref().map(|it| it.at_ns).or(finding.at_ns), ..finding.clone() };

    let mut events = course(Some(finding), &state.timeline, &operations);
    events.extend(later);
    events.extend(losses(finding, state, &events));
    events.extend(silenced);
    let found_ns = finding.at_ns.unwrap_or(state.timeline.end_ns);
    let first_ns = evidence.clone().map(|row| row.call).fold(found_ns, u64::min);
    let last_ns = evidence.clone().filter_map(|row| row.returned).fold(found_ns, u64::max);

    events.extend(holds::lead_up(&state.holds, first_ns..last_ns + HOLD_NS));
    let mut buggified = Vec::from_iter(&state.sites.buggified);
    buggified.sort_by_key(|(_, last)| *last);
    events.extend(buggified.into_iter().rev().take(SHOWN_SITES).map(|(site, &(at_ns, host))| {
        let words = format!("{site} is true on {host}, the last of {}", state.sites.counts[site]);
        TimelineEvent { at_ns, words, record: None }
    }));
    if let Some(stall) = stall {
        let is_new = |row: &&Row| events.iter().all(|event| event.record != Some(row.id));
        events.extend(last_success(rows, stall.at_ns).filter(is_new).map(operation));
        events.push(stall);
    }
    events.sort_by_key(|event| event.at_ns);
    events
}

fn operation(row: &Row) -> TimelineEvent {
    TimelineEvent { at_ns: row.call, words: line(row), record: Some(row.id) }
}

/// Returns the last silent reset before an outage. Its effect outlasts the healing, so it may be the cause at any age.
fn silenced(finding: &Finding, plan: &Plan, state: &State) -> Option<TimelineEvent> {
    let silent = Fault::Network(NetworkFault::Reset { how: Reset::Silent });
    let span = state.timeline.faults.iter().rfind(|span| {
        Some(span.start_ns) <= finding.at_ns
            && state.effective.contains(&span.id)
            && plan.faults.iter().any(|it| it.id == span.id && it.fault == silent)
    })?;
    let words = format!(
        "the open connections of {} drop all packets from here on; without a timeout of the system's own, TCP \
         takes 15 minutes to notice",
        span.target
    );
    let is_outage = [CONVERGE, NO_ERROR, NO_HANG].contains(&finding.checker.as_str());
    is_outage.then_some(TimelineEvent { at_ns: span.start_ns, words, record: None })
}

fn losses(finding: &Finding, state: &State, told: &[TimelineEvent]) -> Vec<TimelineEvent> {
    let earlier = state.crashes.all.iter().filter(|it| it.precedes(finding));
    let mut losses: Vec<_> = earlier.filter_map(|it| Some((it, it.lost.as_ref()?))).collect();
    // Harmless power losses must not displace the one that did the damage.
    let nothing = [LossReport::default().to_string()];
    while losses.len() > SHOWN_LOSSES
        && let Some(at) = losses.iter().position(|(_, lines)| **lines == nothing)
    {
        losses.remove(at);
    }
    let mut events = Vec::new();
    for (crash, lines) in &losses[losses.len().saturating_sub(SHOWN_LOSSES)..] {
        let mut lines = (*lines).clone();
        if lines.len() > SHOWN_CHANGES {
            let more = lines.drain(SHOWN_CHANGES - 1..).count();
            lines.push(format!(
                "{} on the report's page and in trace.txt",
                count(more, "more line")
            ));
        }
        // The story has room for only a few faults, and this may be the one that matters.
        let now =
            |events: &[TimelineEvent]| events.iter().filter(|it| it.at_ns == crash.at_ns).count();
        if now(told) <= now(&leaders(&state.timeline, crash.at_ns)) {
            let words = format!("fault: power loss m{}", crash.node);
            events.push(TimelineEvent::new(crash.at_ns, words));
        }
        events.extend(lines.iter().map(|line| TimelineEvent {
            at_ns: crash.at_ns,
            words: format!("disk of m{}: {line}", crash.node),
            record: None,
        }));
    }
    events
}

fn last_success(rows: &[Row], until_ns: u64) -> Option<&Row> {
    let earlier =
        rows.iter().filter(|it| it.outcome == Outcome::Ok && it.returned <= Some(until_ns));
    earlier.max_by_key(|it| it.returned)
}

/// Returns the moment at which work stopped, which may be long before a time limit expires.
fn stall(finding: &Finding, state: &State, rows: &[Row]) -> Option<TimelineEvent> {
    let (found_ns, anomaly) = (finding.at_ns?, finding.anomaly.as_deref());
    let (at_ns, words) = match finding.checker.as_str() {
        NO_HANG if anomaly == Some(HUNG_OPEN) => (found_ns, "no `open` returns from here on"),
        NO_HANG if anomaly == Some(HUNG_CALL) => (found_ns, "the call that hangs begins"),
        NO_HANG => {
            let (first, _) = state.stacks.threads.first()?;
            let threads = state.stacks.threads.iter().filter(|(host, _)| host == first);
            let since_ns = threads.map(|(_, thread)| thread.since_ns).max()?;
            (since_ns + SECOND < found_ns)
                .then_some((since_ns, "the test's code waits from here on"))?
        }
        CONVERGE if anomaly == Some(OUTAGE) => {
            let last_ns = last_success(rows, u64::MAX)?.returned?;
            let calls = rows.iter().filter(|it| it.outcome != Outcome::Ok).map(|it| it.call);
            let call_ns = calls.filter(|ns| last_ns <= *ns).min();
            // A call that a crash has cut short is not where the system stopped.
            let until_ns = call_ns.map_or(found_ns, |ns| ns + SECOND);
            let mut crashes = state.crashes.all.iter().map(|it| it.at_ns);
            let crash_ns = crashes.find(|ns| (last_ns..until_ns).contains(ns));
            (crash_ns.or(call_ns).unwrap_or(last_ns), "no operation succeeds from here on")
        }
        _ => return None,
    };
    Some(TimelineEvent { at_ns, words: words.to_owned(), record: None })
}

/// Returns the period around the moment at which work stopped (ns), if the finding is a hang.
pub(crate) fn focus_ns(finding: &Finding, state: &State, rows: &[Row]) -> Option<Range<u64>> {
    let at_ns = stall(finding, state, rows)?.at_ns;
    let from_ns = last_success(rows, at_ns).map_or(at_ns, |it| it.call);
    Some(from_ns.saturating_sub(SECOND / 2)..state.timeline.end_ns.min(at_ns + SECOND / 2))
}
