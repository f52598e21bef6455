//! Checks the members' events against the durable contents of their disks.

use mettle_scenarios::checks;
use mettle_server::probe::Fact;

use super::Rules;
use crate::member::Member;
use crate::observe::disk_log::WalSource;
use crate::observe::promises::{LogEnd, LogState, Vote};
use crate::observe::raft::{LastEntry, Raft};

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
                let vote = Vote { term, candidate };
                self.raft.voted(member, vote, &mut self.durable, media);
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

    /// Returns the term that is durable on a member's disk, or `None` if it is unknown or the disk is damaged.
    #[cfg(madsim)]
    pub(in crate::observe) fn durable_term(
        &mut self,
        member: Member,
        media: &dyn WalSource,
    ) -> Option<u64> {
        let log = self.durable.log_of(media, member)?;
        if log.last == 0 {
            return (!self.durable.is_damaged(member)).then_some(log.term);
        }
        // Recovery also reads a term from the state file. That term is at most the last WAL entry's term, so the result
        // is unknown if the WAL has no entry.
        self.durable.last_entry(media, member).map(|last| last.term.max(log.term))
    }

    /// Checks a member's votes, acknowledgements and recovered state against its disk.
    pub(super) fn promise(
        &mut self,
        now_ns: u64,
        member: Member,
        fact: Fact,
        media: &dyn WalSource,
    ) {
        if let Fact::Voted { .. } | Fact::Acknowledged { .. } | Fact::BecameLeader { .. } = fact {
            let broken = self.promises.takes_part(member);
            self.note(now_ns, broken);
            let broken = self.durable.takes_part(media, member);
            self.note(now_ns, broken);
        }
        let broken = match fact {
            Fact::Voted { term, candidate } => {
                let vote = Vote { term, candidate };
                let durable = self.durable.log_of(media, member);
                durable.and_then(|durable| self.promises.voted(member, vote, durable))
            }
            Fact::Acknowledged { term, index } => {
                let end = LogEnd { term, index };
                let durable = self.durable.log_of(media, member);
                durable.and_then(|durable| self.promises.acknowledged(member, end, durable))
            }
            Fact::Recovered { term, vote, start, last, digest } => {
                let read = LogState { term, vote, start, last, digest };
                self.promises.recovered(member, read)
            }
            Fact::BeginsNewLog => {
                // The member rejoins as a new incarnation, and no candidate counts votes from both the old and the new
                // one.
                self.vote_of.retain(|(voter, _), _| *voter != member);
                self.durable.begins_new_log(member);
                // A read replica joins with an empty disk.
                let is_new =
                    self.durable.replicas.contains(&member) && self.applied_by(member).is_none();
                self.promises.begins_new_log(member, is_new || self.durable.is_damaged(member))
            }

            Fact::StandsAt { index } => {
                self.promises.stands(member, index);
                None
            }
            Fact::Applied { index, .. } => self.promises.applied(member, index),
            _ => None,
        };
        self.note(now_ns, broken);
    }
}
