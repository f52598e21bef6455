//! Detects resource leaks from the usage that members report while the cluster is idle.
//!
//! A leaked permit does no harm until its budget is exhausted. Then the member accepts no more proposals, sends a peer
//! no more messages, or receives no more snapshots.

use std::collections::BTreeMap;

use mettle_platform::hook::MemberStatus;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, IdlePeriod, register};
use crate::violation::MaybeViolation;

#[derive(Debug, Default)]
struct Leaks {
    /// Each member's minimum usage with its current number of watchers, and its peak number of watchers. A single sample
    /// may include a heartbeat in flight.
    usage: BTreeMap<Member, (MemberStatus, usize)>,
    /// A run is one case, however often the members are examined.
    is_counted: bool,
}

register!(Leaks, Run);

impl Check for Leaks {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        match event {
            Event::Usage(status) => self.sample(at.member, status),
            Event::Settles(period) => {
                at.cases.add(checks::NOTHING_LEFT, !std::mem::replace(&mut self.is_counted, true));
                return Some((checks::NOTHING_LEFT, self.find(at.member, period)?));
            }
            _ => {}
        }
        None
    }
}

impl Leaks {
    fn sample(&mut self, member: Member, now: &MemberStatus) {
        let (held, most) = self.usage.entry(member).or_insert_with(|| (now.clone(), 0));
        held.outbox_bytes = held.outbox_bytes.min(now.outbox_bytes);
        held.taken_bytes = held.taken_bytes.min(now.taken_bytes);
        held.backlog_bytes = held.backlog_bytes.min(now.backlog_bytes);
        held.is_beside_taken &= now.is_beside_taken;
        held.watchers = now.watchers;
        *most = now.watchers.max(*most);
    }

    /// Describes a resource that the member has leaked, if any.
    fn find(&self, member: Member, period: IdlePeriod) -> Option<String> {
        let (held, most) = self.usage.get(&member)?;
        let queued = if period.lacks_peers { 0 } else { held.outbox_bytes };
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
        let (now, gone) = (held.watchers, period.closed_watchers);
        (now + gone > most + period.new_watchers).then(|| {
            format!("{member} did not free closed watchers: it still has {now} of {most} after {gone} were closed")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, M1};

    fn leak(samples: &[MemberStatus], period: IdlePeriod) -> Option<String> {
        let mut run = Fixture::of::<Leaks>();
        assert!(run.check(samples.iter().map(Event::Usage)).is_empty());
        run.rules.check(0, M1, Event::Settles(period), &run.disks);
        run.rules.take().1.pop().map(|violation| violation.reason)
    }

    #[test]
    fn usage_in_every_sample_is_a_leak() {
        let busy = MemberStatus { outbox_bytes: 90, taken_bytes: 5, ..MemberStatus::default() };
        let none = IdlePeriod::default();
        assert_eq!(leak(&[busy.clone(), MemberStatus::default(), busy.clone()], none), None);
        let taken = leak(&[busy.clone(), MemberStatus { taken_bytes: 3, ..busy.clone() }], none);
        assert!(taken.unwrap().contains("3 bytes of proposals"));
        let waits = MemberStatus { outbox_bytes: 90, ..MemberStatus::default() };
        assert!(leak(std::slice::from_ref(&waits), none).unwrap().contains("90 bytes of messages"));
        assert_eq!(leak(&[waits], IdlePeriod { lacks_peers: true, ..none }), None);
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
        let watchers = |counts: &[usize], period: IdlePeriod| {
            let status = |&watchers: &usize| MemberStatus { watchers, ..MemberStatus::default() };
            leak(&counts.iter().map(status).collect::<Vec<_>>(), period)
        };
        let period = IdlePeriod { closed_watchers: 2, ..IdlePeriod::default() };
        assert_eq!(watchers(&[3, 5, 3], period), None);
        assert_eq!(
            watchers(&[3, 5, 4], period).unwrap(),
            "m1 did not free closed watchers: it still has 4 of 5 after 2 were closed"
        );
        assert_eq!(watchers(&[3, 5, 4], IdlePeriod { new_watchers: 1, ..period }), None);
    }
}
