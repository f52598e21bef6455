//! A leader whose disk hangs gives its office up: what a quorum commits is soon on the leader's own disk.
//!
//! Heartbeats need no disk, so such a leader could lead for ever, and whoever writes at it would wait.

use std::collections::BTreeMap;

use mettle_scenarios::fault::{DiskFault, Fault};
use mettle_scenarios::{Plan, checks};

use super::durable::Broken;
use crate::member::Member;

/// So many election timeouts a leader may lack what is committed. It steps down after one, counted from
/// the moment in which others had more; its ticks may be slow, and a disk may just have finished something.
const TIMEOUTS: u64 = 4;

/// What the disk of the leader lacks, and since when.
#[derive(Debug, Default)]
pub(super) struct Office {
    /// The longest time for which it may lack something (ns). Nothing where faults make members or disks
    /// slow: then nobody could do better.
    patience_ns: Option<u64>,
    leader: Option<(Member, u64)>,
    /// When entries were committed, of those that the leader lacks.
    lacks: BTreeMap<u64, u64>,
}

impl Office {
    /// For the members of a plan.
    pub(super) fn of(plan: &Plan) -> Office {
        let slows = |fault: &Fault| {
            matches!(fault, Fault::Disk(DiskFault::SlowDisk { .. } | DiskFault::SlowSync { .. }))
        };
        let is_slow =
            plan.holds_up_members() || plan.faults.iter().any(|planned| slows(&planned.fault));
        let patience_ns = TIMEOUTS * plan.cluster.election_ms * 1_000_000;
        Office { patience_ns: (!is_slow).then_some(patience_ns), ..Office::default() }
    }

    /// A member became leader.
    pub(super) fn leads(&mut self, now_ns: u64, member: Member) {
        self.leader = Some((member, now_ns));
        self.lacks.clear();
    }

    /// An entry is committed, and the disk of the leader holds the log up to `last`.
    pub(super) fn committed(&mut self, now_ns: u64, index: u64, last: u64) -> Broken {
        let (patience_ns, (leader, since_ns)) = (self.patience_ns?, self.leader?);
        self.lacks.entry(index).or_insert(now_ns);
        self.lacks = self.lacks.split_off(&(last + 1));
        let (lacked, committed_ns) = self.lacks.first_key_value()?;
        let lacks_ns = now_ns - since_ns.max(*committed_ns);
        (lacks_ns > patience_ns).then(|| {
            let reason = format!(
                "{leader} still leads, and entry {lacked}, which was committed {} ms ago, is not on its disk",
                lacks_ns / 1_000_000
            );
            (checks::LEADER_WRITES, reason)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_that_writes_nothing_for_long_is_found() {
        let office = || {
            let mut office = Office { patience_ns: Some(100), ..Office::default() };
            office.leads(1000, Member::new(2));
            assert_eq!(office.committed(1010, 7, 6), None);
            office
        };
        let rule = |broken: Broken| broken.map(|(rule, _)| rule);
        assert_eq!(rule(office().committed(1110, 8, 6)), None);
        assert_eq!(rule(office().committed(1111, 8, 6)), Some(checks::LEADER_WRITES));
        assert_eq!(rule(office().committed(1111, 8, 7)), None, "it wrote entry 7");
        let mut next = office();
        next.leads(1050, Member::new(1));
        assert_eq!(rule(next.committed(1111, 8, 6)), None, "another leads");
        let mut slow = Office { patience_ns: None, ..office() };
        assert_eq!(rule(slow.committed(9999, 8, 6)), None, "all are slow");
    }
}
