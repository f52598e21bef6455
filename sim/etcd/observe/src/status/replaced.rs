//! Tracks which members have replaced their WAL or their state file, as evidence of a repair.
//!
//! Each replacement is timestamped with the start of the process that made it, because any fault active after that may
//! have damaged the new files.

/// Probes that show that a starting member discarded its old state. Defragmentation only copies it, so is not listed.
pub const NEW_STATE: [&str; 2] = ["member installs a peer's state", "state rebuilt from the log"];

/// Whether a member has replaced its WAL and its state file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Replaced {
    pub log: bool,
    pub state: bool,
}

/// Start times of one member's processes (ns).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Replacements {
    latest: u64,
    /// The start of the last process that created a new WAL.
    new_log: Option<u64>,
    /// The start of the last process that replaced the state file.
    new_state: Option<u64>,
}

impl Replacements {
    /// Records that a member is about to start.
    pub(crate) fn starts(&mut self, now_ns: u64) {
        self.latest = now_ns;
    }

    /// Forgets an earlier WAL replacement, because a fault is about to damage the new WAL.
    pub(crate) fn log_damaged(&mut self) {
        self.new_log = None;
    }

    /// Records that a member has started a new WAL.
    pub(crate) fn begins_new_log(&mut self) {
        self.new_log = Some(self.latest);
    }

    /// Records a state replacement if `probe` indicates one.
    pub(crate) fn reached(&mut self, probe: &str) {
        if NEW_STATE.contains(&probe) {
            self.new_state = Some(self.latest);
        }
    }

    /// Returns what was replaced by processes that started at or after `since_ns`.
    pub(crate) fn since(&self, since_ns: u64) -> Replaced {
        Replaced { log: self.new_log >= Some(since_ns), state: self.new_state >= Some(since_ns) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_that_started_after_the_fault_counts() {
        let mut replacements = Replacements::default();
        replacements.starts(10);
        replacements.reached("state defragmented");
        assert_eq!(replacements.since(0), Replaced::default());
        replacements.reached(NEW_STATE[0]);
        replacements.begins_new_log();
        replacements.starts(20);
        assert_eq!(replacements.since(10), Replaced { log: true, state: true });
        assert_eq!(replacements.since(11), Replaced::default());
        replacements.log_damaged();
        assert_eq!(replacements.since(10), Replaced { log: false, state: true });
    }
}
