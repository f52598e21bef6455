//! Checks the members' events against the durable contents of their disks.

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::Rules;
use crate::check::raft::Raft;
use crate::wal::log::WalSource;
use crate::wal::log::{LastEntry, LogEnd, LogState};

impl Rules {
    /// Checks Raft's safety properties at each election, acknowledgement and commit.
    pub(super) fn safety(
        &mut self,
        now_ns: u64,
        member: Member,
        fact: Fact,
        media: &dyn WalSource,
    ) {
        let broken = match fact {
            Fact::Voted { term, candidate } => {
                self.raft.voted(term, candidate, (member, self.durable.last_entry(media, member)));
                return;
            }
            Fact::BecameLeader { term } => self.raft.elected(member, term, &self.durable),
            Fact::Acknowledged { term, index } => {
                let leader = self.leader_of.get(&term).filter(|leader| **leader != member);
                let Some(&leader) = leader else { return };
                let end = LogEnd { term, index };
                vec![self.raft.acknowledged(member, end, leader, &mut self.durable, media)]
            }
            Fact::Committed { index, term, .. } if !self.committed.contains_key(&index) => {
                let mut latest = self.leader_of.iter().rev();
                let led = latest.find(|(_, leader)| **leader == member).map(|(term, _)| *term);
                let Some(led) = led.filter(|led| *led > term) else { return };
                self.durable.look(media);
                self.cases.add(checks::OWN_TERM_COMMITS, true);
                vec![Raft::committed_earlier(LastEntry { term, index }, led, &self.durable)]
            }
            _ => return,
        };
        for broken in broken {
            self.note(now_ns, broken);
        }
    }

    /// Checks a member's votes, acknowledgements and recovered state against its disk.
    pub(super) fn promise(
        &mut self,
        now_ns: u64,
        member: Member,
        fact: Fact,
        media: &dyn WalSource,
    ) {
        let named = |(rule, reason)| (rule, format!("{member} {reason}"));
        if let Fact::Voted { .. } | Fact::Acknowledged { .. } | Fact::BecameLeader { .. } = fact {
            let promises = self.promises.entry(member).or_default();
            self.cases.add(checks::PROMISES_KEPT, promises.is_back);
            let broken = promises.takes_part();
            self.note(now_ns, broken.map(named));
            let broken = self.durable.takes_part(media, member);
            self.note(now_ns, broken);
        }
        let promises = self.promises.entry(member).or_default();
        let mut log = || self.durable.log_of(media, member);
        let broken = match fact {
            Fact::Voted { term, candidate } => {
                log().and_then(|log| promises.voted(term, candidate, log))
            }
            Fact::Acknowledged { term, index } => {
                log().and_then(|log| promises.acknowledged(LogEnd { term, index }, log))
            }
            Fact::Recovered { term, vote, start, last, digest } => {
                promises.recovered(LogState { term, vote, start, last, digest })
            }
            Fact::BeginsNewLog => {
                self.cases.add(checks::PROMISES_KEPT, true);
                // The member rejoins as a new incarnation, and no candidate counts votes from both the old and the new
                // one.
                self.vote_of.retain(|(voter, _), _| *voter != member);
                self.durable.begins_new_log(member);
                // A read replica joins with an empty disk.
                let is_new = self.durable.replicas.contains(&member)
                    && !self.applied_by.contains_key(&member);
                promises.begins_new_log(is_new || self.durable.is_damaged(member))
            }
            Fact::StandsAt { index } => {
                promises.stands(index);
                None
            }
            Fact::Applied { index, .. } => promises.applied(index),
            _ => None,
        };
        self.note(now_ns, broken.map(named));
    }
}
