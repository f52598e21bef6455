//! Describes every check that a verdict can name. The declarations are with the checks: those of histories and of
//! availability in the checker, and those that run during a simulation in [`mettle_scenarios::checks`].

#[cfg(test)]
mod page;

use mettle_checker::{GUARANTEES, epochs, service};
use mettle_scenarios::checks::{self, Anomaly};

/// The checks of a run as a whole: name, anomaly and meaning.
const OF_RUN: [(&str, &str, &str); 5] = [
    ("no_panic", "panic", "No member panics."),
    ("members_stay_up", "crash", "A member exits only if an injected fault explains it."),
    (
        "converge",
        Anomaly::Unavailability.name(),
        "After all faults are healed, every member serves and reaches the same revision within `converge_within`.",
    ),
    (
        "hashes_agree",
        Anomaly::StateDivergence.name(),
        "At the end, all members report the same `HashKV`.",
    ),
    ("hash_sensitive", Anomaly::Response.name(), "A further put changes each member's `HashKV`."),
];

/// The checks of the history of a maintenance run.
const OF_EPOCHS: [(&str, &str); 2] = [
    (
        epochs::DURABLE,
        "Responses are linearizable within an epoch, and a new epoch keeps the writes that its cause must preserve.",
    ),
    (
        epochs::SINGLE,
        "A replaced epoch is not served, unless its members could not reach the new one.",
    ),
];

/// The checks that make a verdict unknown.
const OF_ACTIVITY: [(&str, &str); 2] = [
    ("floor", "The run reached the minimum activity of the scenario's `[floor]`."),
    ("examined", "Each check that every such run exercises had a case."),
];

/// What must hold, for the id or the long name of a check.
pub fn meaning(name: &str) -> Option<&'static str> {
    let of_history = GUARANTEES.iter().map(|guarantee| (guarantee.name, guarantee.question));
    let of_run = OF_RUN.map(|(name, _, meaning)| (name, meaning));
    let mut others =
        of_history.chain(service::RULES).chain(of_run).chain(OF_EPOCHS).chain(OF_ACTIVITY);
    let other = others.find(|(known, _)| *known == name).map(|(_, meaning)| meaning);
    other.or_else(|| Some(checks::find(name)?.meaning))
}

/// The words with which the harness begins a finding. The checker names the findings about a history itself.
pub fn anomaly(name: &str) -> Option<&'static str> {
    match OF_RUN.iter().find(|(known, ..)| *known == name) {
        Some((_, anomaly, _)) => Some(anomaly),
        None if name == service::STALE => Some(Anomaly::StaleRead.name()),
        None if name.starts_with("service.") => Some(Anomaly::Unavailability.name()),
        None => Some(checks::find(name)?.anomaly.name()),
    }
}
