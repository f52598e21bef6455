//! Maps each kind of fact (an event that a member reports) to the checks that it exercises, for coverage counts.
//!
//! A case is an occasion on which a check could have failed. A check with preconditions counts its own cases.

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

/// The checks that are exercised in every run, even a short one with one member.
pub const ALWAYS_EXAMINED: [&str; 6] = [
    checks::ONE_LEADER,
    checks::COMMITTED_EQUAL,
    checks::COMMITTED_DURABLE,
    checks::APPLIED_COMMITTED,
    checks::APPLIED_DURABLE,
    checks::LAST_LOOK,
];

/// Returns the checks that this fact exercises.
pub(crate) fn checks_of(fact: &Fact) -> &'static [&'static str] {
    match fact {
        Fact::BecameLeader { .. } => {
            &[checks::ONE_LEADER, checks::LOG_UP_TO_DATE, checks::LEADER_COMPLETE]
        }
        Fact::Waits { .. } => &[checks::TIMEOUTS_DIFFER, checks::TIMEOUTS_IN_RANGE],
        Fact::Vouched { .. } => &[checks::COMMITS_COMPARED],
        Fact::Voted { .. } => &[checks::ONE_VOTE, checks::VOTE_DURABLE],
        Fact::Committed { .. } => &[checks::COMMITTED_EQUAL, checks::COMMITTED_DURABLE],
        Fact::Applied { .. } => &[
            checks::APPLIED_COMMITTED,
            checks::APPLIED_EQUAL,
            checks::APPLIED_DURABLE,
            checks::APPLIED_IN_ORDER,
        ],
        Fact::Acknowledged { .. } => &[checks::ACKNOWLEDGED_DURABLE, checks::LOGS_MATCH],
        Fact::Recovered { .. } => &[checks::RECOVERY_WHOLE],
        Fact::Hashed { .. } => &[checks::HASHES_EQUAL],
        Fact::Digested { .. } => &[checks::STATES_EQUAL],
        Fact::GoesBy { .. } => &[checks::MEMBERS_COMMITTED],
        Fact::SteppedDown { .. }
        | Fact::ChangesMembers { .. }
        | Fact::BeginsNewLog
        | Fact::StandsAt { .. }
        | Fact::Other { .. } => &[],
    }
}
