//! Checks that committed entries soon reach the leader's own disk, so that a leader with a stalled disk steps down.
//!
//! Heartbeats need no disk, so such a leader could otherwise lead forever while writes sent to it hang.

use std::collections::BTreeMap;

use mettle_scenarios::fault::{DiskFault, Fault};
use mettle_scenarios::{Plan, checks};

use super::durable::MaybeViolation;
use crate::member::Member;

/// Election timeouts for which a leader's disk may lack a committed entry. The leader should step down one timeout
/// after its followers get ahead. The rest allows for slow ticks and for a disk that had just made progress.
const TIMEOUTS: u64 = 4;

/// The committed entries that the leader's disk lacks, and since when.
#[derive(Debug, Default)]
pub(super) struct LeaderDiskLag {
    /// How long the leader's disk may lack a committed entry (ns). `None` if faults slow down members or disks, since
    /// another leader might then do no better.
    limit_ns: Option<u64>,
    leader: Option<(Member, u64)>,
    /// The commit time of each entry that the leader's disk lacks, by index.
    lacks: BTreeMap<u64, u64>,
}

impl LeaderDiskLag {
    /// Derives the time limit from a plan.
    pub(super) fn of(plan: &Plan) -> LeaderDiskLag {
        let slows = |fault: &Fault| {
            matches!(fault, Fault::Disk(DiskFault::SlowDisk { .. } | DiskFault::SlowSync { .. }))
        };
        let is_slow =
            plan.holds_up_members() || plan.faults.iter().any(|planned| slows(&planned.fault));
        let limit_ns = TIMEOUTS * plan.cluster.election_ms * 1_000_000;
        LeaderDiskLag { limit_ns: (!is_slow).then_some(limit_ns), ..LeaderDiskLag::default() }
    }

    /// Records a new leader.
    pub(super) fn leads(&mut self, now_ns: u64, member: Member) {
        self.leader = Some((member, now_ns));
        self.lacks.clear();
    }

    /// Records the commit of `index`, and checks the lag of the leader's disk, which holds the log up to `last`.
    pub(super) fn committed(&mut self, now_ns: u64, index: u64, last: u64) -> MaybeViolation {
        let (limit_ns, (leader, since_ns)) = (self.limit_ns?, self.leader?);
        self.lacks.entry(index).or_insert(now_ns);
        self.lacks = self.lacks.split_off(&(last + 1));
        let (lacked, committed_ns) = self.lacks.first_key_value()?;
        let lacks_ns = now_ns - since_ns.max(*committed_ns);
        (lacks_ns > limit_ns).then(|| {
            let reason = format!(
                "{leader} is still leader although entry {lacked}, committed {} ms ago, is not on its disk",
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
            let mut office = LeaderDiskLag { limit_ns: Some(100), ..LeaderDiskLag::default() };
            office.leads(1000, Member::new(2));
            assert_eq!(office.committed(1010, 7, 6), None);
            office
        };
        let rule = |broken: MaybeViolation| broken.map(|(rule, _)| rule);
        assert_eq!(rule(office().committed(1110, 8, 6)), None);
        assert_eq!(rule(office().committed(1111, 8, 6)), Some(checks::LEADER_WRITES));
        assert_eq!(rule(office().committed(1111, 8, 7)), None, "the leader wrote entry 7");
        let mut next = office();
        next.leads(1050, Member::new(1));
        assert_eq!(rule(next.committed(1111, 8, 6)), None, "the leader changed");
        let mut slow = LeaderDiskLag { limit_ns: None, ..office() };
        assert_eq!(rule(slow.committed(9999, 8, 6)), None, "disabled by slow disks");
    }
}
