//! Describes every check that a verdict can name.
//!
//! The checker crate declares the history and availability checks. [`mettle_scenarios::checks`] declares the checks
//! that run during a simulation.

use mettle_checker::{GUARANTEES, access, epochs, service};
use mettle_scenarios::checks::{self, Anomaly};

/// The checks on a run as a whole: name, kind of violation and description.
pub const OF_RUN: [(&str, &str, &str); 5] = [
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

/// The history checks for a run with operator actions such as restoring a backup: name and description.
pub const OF_EPOCHS: [(&str, &str); 2] = [
    (
        epochs::DURABLE,
        "Responses are linearizable within an epoch, and a new epoch keeps the writes that its cause must preserve.",
    ),
    (
        epochs::SINGLE,
        "A replaced epoch is not served, unless its members could not reach the new one.",
    ),
];

/// The checks for a run of the authentication and lock workload: name and description.
pub const OF_ACCESS: [(&str, &str); 5] = [
    (
        access::ALLOWED,
        "An allowed request had its permissions under a policy that was current during the call or, if the member decides alone, that the member could hold.",
    ),
    (access::DENIED, "A denied request lacked a permission under such a policy."),
    (
        access::EXCLUSIVE,
        "Holders follow in the order of their keys, and their fenced writes never interleave.",
    ),
    (access::LEASE_ALIVE, "Neither `Lock` nor `Campaign` succeeds for a lease that has ended."),
    (access::LEADER_ORDER, "`Leader` and `Observe` never return to a past leader."),
];

/// The checks that a run did enough work. If one fails, the verdict is `unknown`.
pub const OF_ACTIVITY: [(&str, &str); 2] = [
    ("floor", "The run reached the minimum activity of the scenario's `[floor]`."),
    ("examined", "Every check that this kind of run should exercise had at least one case."),
];

/// Each family of checks, with the first parts of their ids.
pub(crate) const FAMILIES: [(&str, &[&str]); 11] = [
    ("keys", &["assumptions", "header", "refusal", "linearizability", "serializable", "session"]),
    ("watches", &["watch", "stream", "cache"]),
    ("leases", &["lease"]),
    ("permissions", &["auth"]),
    ("locks", &["lock"]),
    (AVAILABILITY, &["service", "leader", "write", "process"]),
    ("raft", &["raft", "peer"]),
    ("storage", &["wal", "state", "disk", "compaction"]),
    ("membership", &["member"]),
    ("recovery", &["recovery", "epoch", "operator", "backup", "downgrade"]),
    (OTHER_FAMILY, &[]),
];
pub(crate) const AVAILABILITY: &str = "availability";
pub(crate) const OTHER_FAMILY: &str = "other";

/// Returns the family of the check with this id.
pub(crate) fn family(id: &str) -> &'static str {
    let first = id.split('.').next().unwrap_or(id);
    FAMILIES.iter().find(|(_, parts)| parts.contains(&first)).map_or(OTHER_FAMILY, |(name, _)| name)
}

/// Returns the property that a check verifies, given its id or its long name.
pub fn meaning(name: &str) -> Option<&'static str> {
    let of_history = GUARANTEES.iter().map(|guarantee| (guarantee.name, guarantee.question));
    let of_run = OF_RUN.map(|(name, _, meaning)| (name, meaning));
    let mut others = of_history
        .chain(service::RULES)
        .chain(of_run)
        .chain(OF_EPOCHS)
        .chain(OF_ACCESS)
        .chain(OF_ACTIVITY);
    let other = others.find(|(known, _)| *known == name).map(|(_, meaning)| meaning);
    other.or_else(|| Some(checks::find(name)?.meaning))
}

/// Returns the property that a check verifies in any system, in words that are not etcd's.
pub fn general_meaning(name: &str) -> Option<&'static str> {
    Some(match name {
        "linearizability" => {
            "Each operation takes effect at one instant between its call and its return."
        }
        "isolation" => "The transactions have no anomaly that their isolation level forbids.",
        "consistency" => "The replies obey the rules of the model.",
        "converge" => "After all faults are healed, every node stays up and serves.",
        "no_panic" => "No process panics or crashes.",
        "no_exit" => "A process exits only if a fault explains it.",
        "no_error" => "A call fails only if a fault explains it.",
        "no_hang" => "A call hangs only if a fault explains it.",
        _ => return None,
    })
}

/// Returns the kind of violation, such as `split brain`, with which the harness prefixes a check's findings. Returns
/// `None` for history checks, whose findings the checker labels itself.
pub fn anomaly(name: &str) -> Option<&'static str> {
    match OF_RUN.iter().find(|(known, ..)| *known == name) {
        Some((_, anomaly, _)) => Some(anomaly),
        None if name == service::STALE => Some(Anomaly::StaleRead.name()),
        None if name.starts_with("service.") => Some(Anomaly::Unavailability.name()),
        None => Some(checks::find(name)?.anomaly.name()),
    }
}
