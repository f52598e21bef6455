//! Checks that a follower commits no further than the current message allows (Raft paper, figure 2).
//!
//! The limit is the lesser of the sender's commit index and the last index that the message proves to match. Later
//! entries nearly always match the leader's too, so comparing committed entries rarely reveals this bug.

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::MaybeViolation;

/// A member's commit limit. A leader has none, nor does a member before its first message.
#[derive(Debug, Default)]
struct CommitLimits {
    bound: Option<u64>,
    leads: bool,
}

register!(CommitLimits, Process, rank = 220);

impl Check for CommitLimits {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        match event {
            Event::Fact(Fact::CommitProven { index }) => {
                at.cases.add(checks::COMMITS_COMPARED, at.in_epoch);
                self.bound = Some(index);
            }
            Event::Fact(Fact::BecameLeader { .. }) => self.leads = true,
            Event::Fact(Fact::SteppedDown { .. }) => self.leads = false,
            Event::Fact(Fact::Committed { index, .. }) if !self.leads => {
                // Report once per message, however many entries it commits.
                let (member, bound) = (at.member, self.bound.take_if(|bound| index > *bound)?);
                let reason = format!(
                    "follower {member} committed entry {index}, but the leader's last message allowed \
                     commits only up to {bound}"
                );
                return Some((checks::COMMITS_COMPARED, reason));
            }
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, M1};

    fn committed(index: u64) -> Fact {
        Fact::Committed { index, term: 1, crc: 0 }
    }

    fn findings(facts: &[Fact]) -> usize {
        Fixture::of::<CommitLimits>().facts(facts).len()
    }

    #[test]
    fn a_follower_stays_within_the_last_message() {
        let vouched = |index| Fact::CommitProven { index };
        assert_eq!(findings(&[vouched(5), committed(4), committed(5)]), 0);
        assert_eq!(findings(&[vouched(5), committed(5), committed(6), committed(7)]), 1);
        assert_eq!(findings(&[vouched(9), vouched(5), committed(6)]), 1);
    }

    #[test]
    fn a_leader_commits_by_counting() {
        let (vouched, leads) = (Fact::CommitProven { index: 5 }, Fact::BecameLeader { term: 2 });
        assert_eq!(findings(&[vouched, leads, committed(6), vouched, committed(7)]), 0);
        assert_eq!(findings(&[vouched, leads, Fact::SteppedDown { term: 2 }, committed(6)]), 1);
    }

    #[test]
    fn a_restart_clears_the_limit() {
        let mut run = Fixture::of::<CommitLimits>();
        assert!(run.facts(&[Fact::CommitProven { index: 5 }]).is_empty());
        run.rules.starts(M1, &run.disks);
        assert!(run.facts(&[committed(6)]).is_empty());
    }
}
