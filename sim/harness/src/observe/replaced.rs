//! Tracks which members have replaced their WAL or their state file, as evidence of a repair.
//!
//! Each replacement is timestamped with the start of the process that made it, because any fault active after that may
//! have damaged the new files.

use std::collections::BTreeMap;

use crate::member::Member;

/// Probes that show that a starting member discarded its old state. Defragmentation only copies it, so is not listed.
pub(super) const NEW_STATE: [&str; 2] =
    ["member takes the state of another", "state made anew from the log"];

/// Whether a member has replaced its WAL and its state file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replaced {
    pub(crate) log: bool,
    pub(crate) state: bool,
}

/// When each member last replaced its WAL and its state file.
#[derive(Debug, Default)]
pub(super) struct Replacements(BTreeMap<Member, Starts>);

/// Start times of one member's processes (ns).
#[derive(Clone, Copy, Debug, Default)]
struct Starts {
    latest: u64,
    /// The start of the last process that created a new WAL.
    new_log: Option<u64>,
    /// The start of the last process that replaced the state file.
    new_state: Option<u64>,
}

impl Replacements {
    /// Records that a member is about to start.
    pub(super) fn starts(&mut self, member: Member, now_ns: u64) {
        self.0.entry(member).or_default().latest = now_ns;
    }

    /// Forgets an earlier WAL replacement, because a fault is about to damage the new WAL.
    pub(super) fn log_damaged(&mut self, member: Member) {
        self.0.entry(member).or_default().new_log = None;
    }

    /// Records that a member has started a new WAL.
    pub(super) fn begins_new_log(&mut self, member: Member) {
        let starts = self.0.entry(member).or_default();
        starts.new_log = Some(starts.latest);
    }

    /// Records a state replacement if `probe` indicates one.
    pub(super) fn reached(&mut self, member: Member, probe: &str) {
        if NEW_STATE.contains(&probe) {
            let starts = self.0.entry(member).or_default();
            starts.new_state = Some(starts.latest);
        }
    }

    /// Returns what was replaced by processes that started at or after `since_ns`.
    pub(super) fn since(&self, member: Member, since_ns: u64) -> Replaced {
        let Starts { new_log, new_state, .. } = self.0.get(&member).copied().unwrap_or_default();
        Replaced { log: new_log >= Some(since_ns), state: new_state >= Some(since_ns) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_has_these_probes() {
        assert!(NEW_STATE.iter().all(|probe| mettle_server::probe::NAMES.contains(probe)));
    }

    #[test]
    fn only_a_process_that_started_after_the_fault_counts() {
        let (mut replacements, m1) = (Replacements::default(), Member::new(1));
        replacements.starts(m1, 10);
        replacements.reached(m1, "state defragmented");
        assert_eq!(replacements.since(m1, 0), Replaced::default());
        replacements.reached(m1, NEW_STATE[0]);
        replacements.begins_new_log(m1);
        replacements.starts(m1, 20);
        assert_eq!(replacements.since(m1, 10), Replaced { log: true, state: true });
        assert_eq!(replacements.since(m1, 11), Replaced::default());
        replacements.log_damaged(m1);
        assert_eq!(replacements.since(m1, 10), Replaced { log: false, state: true });
    }
}
