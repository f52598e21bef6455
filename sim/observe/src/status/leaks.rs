//! Detects resource leaks from the usage that members report while the cluster is idle.
//!
//! A leaked permit does no harm until its budget is exhausted. Then the member accepts no more proposals, sends a peer
//! no more messages, or receives no more snapshots.

use std::collections::BTreeMap;

use mettle_platform::hook::MemberStatus;
use mettle_world::member::Member;

/// Each member's minimum usage over all samples with its current number of watchers, and its peak number of watchers.
/// A single sample may include a heartbeat in flight.
#[derive(Clone, Debug, Default)]
pub struct Leftovers(BTreeMap<Member, (MemberStatus, usize)>);

/// What the harness knows about a member's clients and peers, to interpret its reported usage.
#[derive(Clone, Copy, Debug, Default)]
pub struct LeakContext {
    /// The number of watchers that were created and closed since sampling began.
    pub watchers: usize,
    /// The number of new watchers that may have been created after the ones in `watchers` were closed.
    pub newcomers: usize,
    /// Whether a peer is permanently down, so that messages may be queued for it.
    pub lacks_peers: bool,
}

impl Leftovers {
    /// Records a sample of a member's status.
    pub fn stands(&mut self, member: Member, now: &MemberStatus) {
        let (held, most) = self.0.entry(member).or_insert_with(|| (now.clone(), 0));
        held.outbox_bytes = held.outbox_bytes.min(now.outbox_bytes);
        held.taken_bytes = held.taken_bytes.min(now.taken_bytes);
        held.backlog_bytes = held.backlog_bytes.min(now.backlog_bytes);
        held.is_beside_taken &= now.is_beside_taken;
        held.watchers = now.watchers;
        *most = now.watchers.max(*most);
    }

    /// Describes a resource that the member has leaked, if any.
    pub fn of(&self, member: Member, left: LeakContext) -> Option<String> {
        let (held, most) = self.0.get(&member)?;
        let queued = if left.lacks_peers { 0 } else { held.outbox_bytes };
        let bytes = [
            (held.taken_bytes, "bytes of proposals against its admission limit"),
            (held.backlog_bytes, "bytes of entries as waiting to be written or applied"),
            (queued, "bytes of messages as queued for peers"),
        ];
        if let Some((count, what)) = bytes.into_iter().find(|(count, _)| *count > 0) {
            return Some(format!("{member} is idle but still counts {count} {what}"));
        }
        if held.is_beside_taken {
            return Some(format!(
                "{member} is receiving no snapshot but still holds the temporary state file for one"
            ));
        }
        let (now, gone) = (held.watchers, left.watchers);
        (now + gone > most + left.newcomers).then(|| {
            format!("{member} did not free closed watchers: it still has {now} of {most} after {gone} were closed")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::M1;

    fn leak(samples: &[MemberStatus], left: LeakContext) -> Option<String> {
        let mut leftovers = Leftovers::default();
        for standing in samples {
            leftovers.stands(M1, standing);
        }
        leftovers.of(M1, left)
    }

    #[test]
    fn usage_in_every_sample_is_a_leak() {
        let busy = MemberStatus { outbox_bytes: 90, taken_bytes: 5, ..MemberStatus::default() };
        let none = LeakContext::default();
        assert_eq!(leak(&[busy.clone(), MemberStatus::default(), busy.clone()], none), None);
        let taken = leak(&[busy.clone(), MemberStatus { taken_bytes: 3, ..busy.clone() }], none);
        assert!(taken.unwrap().contains("3 bytes of proposals"));
        let waits = MemberStatus { outbox_bytes: 90, ..MemberStatus::default() };
        assert!(leak(std::slice::from_ref(&waits), none).unwrap().contains("90 bytes of messages"));
        assert_eq!(leak(&[waits], LeakContext { lacks_peers: true, ..none }), None);
        let backlog = MemberStatus { backlog_bytes: 7, ..MemberStatus::default() };
        assert!(leak(&[backlog], none).unwrap().contains("7 bytes of entries"));
        let beside = MemberStatus { is_beside_taken: true, ..MemberStatus::default() };
        assert!(
            leak(std::slice::from_ref(&beside), none)
                .unwrap()
                .contains("still holds the temporary state file")
        );
        assert_eq!(leak(&[beside, MemberStatus::default()], none), None);
        assert_eq!(leak(&[], none), None, "the member reported no status");
    }

    #[test]
    fn closed_watchers_must_be_freed() {
        let watchers = |counts: &[usize], left: LeakContext| {
            let standing = |&watchers: &usize| MemberStatus { watchers, ..MemberStatus::default() };
            leak(&counts.iter().map(standing).collect::<Vec<_>>(), left)
        };
        let left = LeakContext { watchers: 2, ..LeakContext::default() };
        assert_eq!(watchers(&[3, 5, 3], left), None);
        assert_eq!(
            watchers(&[3, 5, 4], left).unwrap(),
            "m1 did not free closed watchers: it still has 4 of 5 after 2 were closed"
        );
        assert_eq!(watchers(&[3, 5, 4], LeakContext { newcomers: 1, ..left }), None);
    }
}
