//! How much each rule looked at: a rule that looked at nothing has shown nothing.
//!
//! A rule that judges each fact of a kind is counted here. A rule with guards counts its own cases: the occasions at
//! which the guards are passed, and only the last comparison is left.

use std::collections::BTreeMap;

use mettle_server::probe::Fact;

use super::goes_by::MEMBERS_COMMITTED;
use super::timeouts::{TIMEOUTS_DIFFER, TIMEOUTS_IN_RANGE};
use super::vouched::COMMITS_COMPARED;
use super::{
    ACKNOWLEDGED_DURABLE, APPLIED_COMMITTED, APPLIED_DURABLE, APPLIED_EQUAL, APPLIED_IN_ORDER,
    COMMITTED_DURABLE, COMMITTED_EQUAL, HASHES_EQUAL, LEADER_COMPLETE, LEADER_WRITES,
    LOG_UP_TO_DATE, LOGS_CUT, LOGS_MATCH, ONE_LEADER, ONE_VOTE, RECOVERY_WHOLE, STATES_EQUAL,
    VOTE_DURABLE,
};

/// The last look at the disks: is all that was ever committed still there?
pub const LAST_LOOK: &str = "last look at the disks";

/// What every run gives the rules to look at, even a short one of a lone member.
pub const ALWAYS_EXAMINED: [&str; 6] =
    [ONE_LEADER, COMMITTED_EQUAL, COMMITTED_DURABLE, APPLIED_COMMITTED, APPLIED_DURABLE, LAST_LOOK];

/// A rule, and how many cases the rule has judged.
pub(super) type Count = (&'static str, u64);

/// Counts by rule.
#[derive(Clone, Debug, Default)]
pub(super) struct Examined(BTreeMap<&'static str, u64>);

impl Examined {
    /// A fact is held against its rules.
    pub(super) fn hear(&mut self, fact: &Fact) {
        let rules: &[&'static str] = match fact {
            Fact::BecameLeader { .. } => &[ONE_LEADER, LOG_UP_TO_DATE, LEADER_COMPLETE],
            Fact::Waits { .. } => &[TIMEOUTS_DIFFER, TIMEOUTS_IN_RANGE],
            Fact::Vouched { .. } => &[COMMITS_COMPARED],
            Fact::Voted { .. } => &[ONE_VOTE, VOTE_DURABLE],
            Fact::Committed { .. } => &[COMMITTED_EQUAL, COMMITTED_DURABLE, LEADER_WRITES],
            Fact::Applied { .. } => {
                &[APPLIED_COMMITTED, APPLIED_EQUAL, APPLIED_DURABLE, APPLIED_IN_ORDER]
            }
            Fact::Acknowledged { .. } => &[ACKNOWLEDGED_DURABLE, LOGS_MATCH],
            Fact::Recovered { .. } => &[RECOVERY_WHOLE],
            Fact::Hashed { .. } => &[HASHES_EQUAL],
            Fact::Digested { .. } => &[STATES_EQUAL],
            Fact::GoesBy { .. } => &[MEMBERS_COMMITTED],
            Fact::SteppedDown { .. }
            | Fact::ChangesMembers { .. }
            | Fact::BeginsNewLog
            | Fact::StandsAt { .. }
            | Fact::Other { .. } => &[],
        };
        for rule in rules {
            *self.0.entry(rule).or_default() += 1;
        }
    }

    /// A rule looked at something.
    pub(super) fn count(&mut self, rule: &'static str) {
        *self.0.entry(rule).or_default() += 1;
    }

    /// The run is over, and so many committed entries are looked for on the disks.
    pub(super) fn last_look(&mut self, committed: usize) {
        self.0.insert(LAST_LOOK, committed as u64);
    }

    /// The run is over, and the length of so many logs is looked at.
    pub(super) fn lengths(&mut self, logs: usize) {
        self.0.insert(LOGS_CUT, logs as u64);
    }

    /// The counts, with those of the rules that count their own cases and had any.
    pub(super) fn counts(&self, own: &[&[Count]]) -> BTreeMap<&'static str, u64> {
        let mut counts = self.0.clone();
        counts.extend(own.concat().into_iter().filter(|(_, cases)| *cases > 0));
        counts
    }
}
