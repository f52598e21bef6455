//! Checks that a follower commits no further than the current message allows (Raft paper, figure 2).
//!
//! The limit is the lesser of the sender's commit index and the last index that the message proves to match. Later
//! entries nearly always match the leader's too, so comparing committed entries rarely reveals this bug.

use std::collections::{BTreeMap, BTreeSet};

use mettle_scenarios::checks;
use mettle_server::probe::Fact;

use super::check::{Check, Context, Event};
use super::durable::MaybeViolation;
use crate::member::Member;

/// Each member's commit limit. Leaders have none, nor does a member before its first message.
#[derive(Debug, Default)]
pub(super) struct CommitLimits {
    bounds: BTreeMap<Member, u64>,
    leaders: BTreeSet<Member>,
}

impl CommitLimits {
    /// Clears a member's state before it starts.
    pub(super) fn starts(&mut self, member: Member) {
        self.bounds.remove(&member);
        self.leaders.remove(&member);
    }

    /// Checks a fact that a member reports.
    pub(super) fn hear(&mut self, member: Member, fact: Fact) -> MaybeViolation {
        match fact {
            Fact::Vouched { index } => {
                self.bounds.insert(member, index);
            }
            Fact::BecameLeader { .. } => {
                self.leaders.insert(member);
            }
            Fact::SteppedDown { .. } => {
                self.leaders.remove(&member);
            }
            Fact::Committed { index, .. } if !self.leaders.contains(&member) => {
                let bound = self.bounds.get(&member).copied().filter(|bound| index > *bound)?;
                // Report once per message, however many entries it commits.
                self.bounds.remove(&member);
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

impl Check for CommitLimits {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        match event {
            Event::Starting => self.starts(at.member),
            Event::Fact(fact) => return self.hear(at.member, fact),
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const M1: Member = Member::new(1);

    fn committed(index: u64) -> Fact {
        Fact::Committed { index, term: 1, crc: 0 }
    }

    fn findings(facts: &[Fact]) -> usize {
        let mut vouched = CommitLimits::default();
        facts.iter().filter_map(|fact| vouched.hear(M1, *fact)).count()
    }

    #[test]
    fn a_follower_stays_within_the_last_message() {
        let vouched = |index| Fact::Vouched { index };
        assert_eq!(findings(&[vouched(5), committed(4), committed(5)]), 0);
        assert_eq!(findings(&[vouched(5), committed(5), committed(6), committed(7)]), 1);
        assert_eq!(findings(&[vouched(9), vouched(5), committed(6)]), 1);
    }

    #[test]
    fn a_leader_commits_by_counting() {
        let (vouched, leads) = (Fact::Vouched { index: 5 }, Fact::BecameLeader { term: 2 });
        assert_eq!(findings(&[vouched, leads, committed(6), vouched, committed(7)]), 0);
        assert_eq!(findings(&[vouched, leads, Fact::SteppedDown { term: 2 }, committed(6)]), 1);
    }

    #[test]
    fn a_restart_clears_the_limit() {
        let mut vouched = CommitLimits::default();
        assert_eq!(vouched.hear(M1, Fact::Vouched { index: 5 }), None);
        vouched.starts(M1);
        assert_eq!(vouched.hear(M1, committed(6)), None);
    }
}
