//! Checks that a leader announces a membership change as committed only after that commit index is on its own disk.
//!
//! A removed member exits when it learns of the commit. A leader that lost the commit index in a crash would revert to
//! the old configuration, and could wait forever for the removed member.

use mettle_platform::hook::{Fact, MessageKind, RaftEvent};
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};

/// The index of the last membership change that a process has committed, until it announces the change.
#[derive(Debug, Default)]
struct UnannouncedChanges(Option<u64>);

register!(UnannouncedChanges, Process, rank = 280);

impl Check for UnannouncedChanges {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        if let Event::Fact(Fact::MembershipCommitted { index, .. }) = event {
            self.0 = Some(index);
        }
        let Event::Raft(RaftEvent::Says(sent)) = event else { return None };
        let MessageKind::Heartbeat { commit, .. } = sent.word else { return None };
        let (member, change) = (at.member, self.0.take_if(|change| *change <= commit)?);
        let durable = at.durable.commit_of(at.media, member)?;
        at.cases.add(checks::CONFIG_DURABLE, true);
        report_if(durable < change, checks::CONFIG_DURABLE, || {
            format!(
                "{member} announced the membership change at index {change} as committed, but the commit \
                 index on its disk is only {durable}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Disks, Fixture, sends};

    #[test]
    fn a_change_is_durable_before_it_is_announced() {
        let holds = |commit, log: &'static [u8]| {
            let mut run =
                Fixture { disks: Disks::of([log; 3]), ..Fixture::of::<UnannouncedChanges>() };
            run.facts(&[Fact::MembershipCommitted { index: 7, members: 0 }]);
            let heartbeat = sends(2, 1, MessageKind::Heartbeat { commit, round: 0 });
            !run.raft(&heartbeat).contains(&checks::CONFIG_DURABLE)
        };
        assert!(holds(6, &[2]) && holds(9, &[7]) && holds(7, &[]));
        assert!(!holds(7, &[6]) && !holds(9, &[6]));
    }
}
