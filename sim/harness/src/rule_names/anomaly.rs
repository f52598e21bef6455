//! The name with which each finding of the harness begins. The checker names the findings about a history.

use mettle_checker::anomaly::{LOST_WRITE, SPLIT_BRAIN, STALE_READ, WRONG_RESPONSE};

use super::{checker, inside};

/// The name of the findings about progress and timing. They are promises of Mettle, not rules of safety.
pub const UNAVAILABILITY: &str = "unavailability";

/// Rules by the name of their findings. Any other rule of the observer is a protocol violation, and any other rule of
/// a client is a wrong response.
const NAMED: [(&str, &[&str]); 9] = [
    (SPLIT_BRAIN, &["one leader per term", "one cluster serves under one id"]),
    (
        "double vote",
        &["one vote per member and term", "a term that is taken is promised to nobody else"],
    ),
    (
        "log divergence",
        &[
            "committed prefix equal",
            "logs match up to what is acknowledged",
            "a follower commits only what was compared",
        ],
    ),
    (
        "state divergence",
        &[
            "applied revisions equal",
            "hashes equal at equal revision",
            "states equal after the same entry",
            "hashes asked for agree",
        ],
    ),
    (
        LOST_WRITE,
        &[
            "a new leader holds what is committed",
            "last look at the disks",
            "no automatic action destroys the last copy",
            "promises kept over a restart",
            "recovery reads what survived",
        ],
    ),
    (
        "durability violation",
        &[
            "a change of members is told only when durable",
            "a log calls durable only what was synced",
            "a start is durable before the member takes part",
            "a term is told only when durable",
            "applied never ahead of durable",
            "committed on a durable quorum",
            "entries acknowledged only when durable",
            "the state is opened as it is durable",
            "vote given only when durable",
            "vote given only when read back",
        ],
    ),
    (
        STALE_READ,
        &[
            "a quorum confirms a read",
            "a read goes by a question that was asked after the read came",
            "a read is linearizable in every form",
        ],
    ),
    ("resource leak", &["logs are cut", "nothing is left over at rest"]),
    (
        UNAVAILABILITY,
        &[
            "a follower answers its leader",
            "a leader hears a quorum",
            "a leader loses no time with a follower",
            "a leader sends heartbeats",
            "a leader that hears no quorum steps down",
            "a leader that is heard is kept",
            "a leader that stops hands over first",
            "a member that does not serve says why",
            "a minority knows that nobody leads",
            "a state machine that advances does not hang",
            "a write outlives the connection to the leader",
            "a write that was held back is answered",
            "followers hear of a commit at once",
            "peers stay connected while no stream breaks",
            "progress is told",
            "renewals on a stream do not wait for each other",
            "the operator has a way out",
            "what began between two terms of a leader is answered",
            "what is committed is heard of without another write",
            "who is told to stop ends in time",
            "who leads hands over at once",
        ],
    ),
];

/// The name for the findings of a check; `None` for the rules that a test brings, and for the checks of a history.
pub fn of(check: &str) -> Option<&'static str> {
    let is_it = |rule: &&str| checker(rule) == check;
    match check {
        "no_panic" => Some("panic"),
        "members_stay_up" => Some("crash"),
        "hashes_agree" => Some("state divergence"),
        "hash_sensitive" => Some(WRONG_RESPONSE),
        "service.stale" => Some(STALE_READ),
        _ if check == "converge" || check.starts_with("service.") => Some(UNAVAILABILITY),
        _ => NAMED
            .iter()
            .find_map(|(name, rules)| rules.iter().any(is_it).then_some(*name))
            .or_else(|| inside::NAMES.iter().any(is_it).then_some("protocol violation"))
            .or_else(|| super::all().any(|rule| is_it(&rule)).then_some(WRONG_RESPONSE)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rule_has_a_name_and_every_named_rule_exists() {
        for rule in NAMED.iter().flat_map(|(_, rules)| *rules) {
            assert!(super::super::all().any(|known| known == *rule), "{rule}");
        }
        for rule in super::super::all() {
            let reason = format!("{}: m1 leads", of(&checker(rule)).unwrap());
            assert_eq!(mettle_checker::anomaly::split(&reason).1, "m1 leads");
        }
        assert_eq!(of("observe.one_leader_per_term"), Some("split brain"));
    }
}
