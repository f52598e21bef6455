//! Finds the response that is to blame for a violation, and checks the history without it.
//!
//! A failed search only knows where it got stuck. That is often a correct response: the search looks ahead, so a wrong
//! response can rule out the true writer of a much earlier revision. This module therefore tests each claim by
//! *setting responses aside*, which gives their operations an unknown outcome, and checking again. That never makes a
//! legal history illegal.
//!
//! * A **culprit** is a response without which the history is legal. If only one response is wrong, it is a culprit.
//!   Others may be too, as when two reads contradict each other, so all of them become evidence.
//! * If several responses are wrong, there is no culprit. The first response that no order explains is blamed.
//!
//! The work is limited, so the result is deterministic, and a very large history may keep its first message.

mod reduce;
mod trials;

use std::fmt::Write as _;

use crate::display;
use crate::findings::Findings;
use crate::guarantees;
use crate::history::{History, Record, Role, role};
use crate::linearizability::against_order;
use crate::minimize::reworded;
use crate::verdict::{LEASE, LINEARIZABILITY, Violation};
use reduce::{is_read, reduced};
use trials::{Run, Trials};

/// How often the checker sets more responses aside in order to run the checks that need an order.
const ATTEMPTS_MAX: usize = 3;
/// The number of further culprits that a message describes.
const DESCRIBED_MAX: usize = 3;

/// Corrects the evidence in `found`, and adds the checks that a violation of linearizability had prevented.
/// `steps` limits each check of a reduced history.
pub(crate) fn review(history: &History, found: &mut Findings, run: Run<'_>, steps: u64) {
    let name = found.suspect.unwrap_or(LINEARIZABILITY);
    let Some(mut violation) = found.violation(name).cloned() else { return };
    let named = first_named(history, &violation);
    // A wrong event that another check reports instead has not disappeared.
    let is_event = named.is_some_and(|index| history.records[index].request.op().is_watch());
    let mut trials = Trials::new(history, run, name == LINEARIZABILITY && !is_event, steps);
    let (culprits, first) = match found.suspect {
        Some(_) => trials.blame(named),
        None => (Vec::new(), None),
    };
    let blamed = first.or(culprits.first().copied()).or(named);
    let is_rewritten = name == LINEARIZABILITY && blamed != named;
    let is_needed = !found.has_order() && history.records.iter().any(needs_order);
    let rest = (name == LINEARIZABILITY && (is_needed || is_rewritten))
        .then(|| order_without(history, blamed, &trials))
        .flatten();
    if let Some(rest) = rest {
        let is_dependent = |name| guarantees::named(name).needs_order || name == LEASE;
        found.extend(rest.checks.into_iter().filter(|check| is_dependent(check.name)));
        if let (true, Some(blamed), Some(store)) = (is_rewritten, blamed, rest.store)
            && let Some(own) = against_order(history, &history.records[blamed], store, &rest.placed)
        {
            let minimized = reworded(&violation, &own).filter(|_| found.is_minimized);
            found.is_minimized = minimized.is_some();
            violation = minimized.unwrap_or(own);
            violation.reason.push_str(match first {
                Some(_) => "; it is the first response that no order explains",
                None => "; without this response, the history is linearizable",
            });
        }
    }
    let first = first.filter(|_| !found.is_minimized);
    append(
        &mut violation,
        history,
        first.as_slice(),
        "the first response that no order explains is that to",
    );
    append(
        &mut violation,
        history,
        &culprits,
        "the contradiction disappears without the response to",
    );
    if let Some(own) = found.violation(name) {
        *own = violation;
    }
}

/// Returns whether a check of this record needs the order of the writes.
fn needs_order(record: &Record) -> bool {
    let op = record.request.op();
    op.is_watch() || op.is_lease() || matches!(role(record), Role::Local(_))
}

/// Returns the index of the record that a violation blames.
fn first_named(history: &History, violation: &Violation) -> Option<usize> {
    let id = violation.evidence.first()?;
    history.records.iter().position(|record| record.id == *id)
}

/// Checks the history without the `blamed` response. If more are wrong, also sets aside all linearizable reads, since
/// no other check needs them. Returns `None` if there is still no order.
fn order_without(
    history: &History,
    blamed: Option<usize>,
    trials: &Trials<'_>,
) -> Option<Findings> {
    let mut aside = Vec::from_iter(blamed);
    for attempt in 0..ATTEMPTS_MAX {
        let mut rest = trials.check(&reduced(history, None, &aside));
        if rest.has_order() {
            return Some(rest);
        }
        aside.extend(first_named(history, rest.violation(LINEARIZABILITY)?));
        if attempt == 0 {
            let records = history.records.iter().enumerate();
            let reads =
                records.filter(|(_, it)| is_read(it) && matches!(role(it), Role::Observer(_)));
            aside.extend(reads.map(|(index, _)| index));
        }
    }
    None
}

/// Adds the records that the evidence lacks, and describes them after `text`.
fn append(violation: &mut Violation, history: &History, indexes: &[usize], text: &str) {
    let records = indexes.iter().map(|index| &history.records[*index]);
    let new: Vec<&Record> = records.filter(|it| !violation.evidence.contains(&it.id)).collect();
    if new.is_empty() {
        return;
    }
    let names: Vec<_> = new.iter().take(DESCRIBED_MAX).map(|it| display::describe(it)).collect();
    let _ = write!(violation.reason, "; {text} {}", names.join(", or to "));
    if new.len() > DESCRIBED_MAX {
        let _ = write!(violation.reason, ", or to one of {} more", new.len() - DESCRIBED_MAX);
    }
    violation.evidence.extend(new.iter().map(|it| it.id));
}
