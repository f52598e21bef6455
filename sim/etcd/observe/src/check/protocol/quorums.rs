//! Checks that a member campaigns, leads, commits and changes the membership only with the support that Raft requires.
//!
//! A decision with too little support is almost always right by luck, so its consequences seldom show.

use std::collections::{BTreeMap, BTreeSet};

use mettle_platform::hook::{Fact, MessageKind, MessageSummary, RaftEvent, RaftState};
use mettle_scenarios::checks;

use super::{Cases, Event, MaybeViolation, report_if};

/// The share of the leader's log that etcd documents for the promotion of a learner.
const READY_PERCENT: u64 = 90;

#[derive(Debug, Default)]
pub(super) struct QuorumChecks {
    id: u64,
    /// Empty from a change of the membership until the member next reports its state.
    voters: Vec<u64>,
    last: u64,
    applied: u64,
    /// The term and the sender of each granted pre-vote and vote.
    pre_votes: BTreeSet<(u64, u64)>,
    votes: BTreeSet<(u64, u64)>,
    /// The last term in which the member requested votes.
    campaigned: u64,
    leadership: Option<Leadership>,
}

#[derive(Debug, Default)]
struct Leadership {
    term: u64,
    matched: BTreeMap<u64, u64>,
    /// The index of the term's first entry, once it is committed.
    first: Option<u64>,
    commit: u64,
    /// The index of the last membership request, valid or not, and of the last one that changes the configuration.
    request: u64,
    configuration: u64,
    /// Whether the next message allows its receiver to commit first.
    announces: bool,
}

impl QuorumChecks {
    pub(super) fn on(&mut self, event: Event<'_>, cases: &mut Cases) -> MaybeViolation {
        match event {
            Event::Raft(RaftEvent::Tick(own)) => self.update(own),
            Event::Raft(RaftEvent::Hears(own, incoming)) => self.receive(own, *incoming),
            Event::Raft(RaftEvent::Says(sent)) => return self.send(*sent, cases),
            Event::Raft(RaftEvent::Confirms(_, _, index)) => {
                let is_early = self.leadership.as_ref()?.first.is_none_or(|first| *index < first);
                return report_if(is_early, checks::READS_CONFIRMED, || {
                    format!(
                        "returned read index {index}, which covers no committed entry of its term"
                    )
                });
            }
            Event::Fact(Fact::Voted { term, candidate }) if candidate == self.id => {
                self.votes.insert((term, candidate));
            }
            Event::Fact(Fact::BecameLeader { term }) => {
                self.leadership = Some(Leadership { term, ..Leadership::default() });
                let has_voted = |id| self.votes.contains(&(term, id));
                return self.require(
                    checks::ELECTION_QUORUM,
                    ("became leader of term", term),
                    has_voted,
                    cases,
                );
            }
            Event::Fact(Fact::SteppedDown { .. }) => self.leadership = None,
            Event::Fact(Fact::MembershipCommitted { .. }) => self.voters.clear(),
            Event::Fact(Fact::Applied { index, .. }) => self.applied = index,
            Event::Fact(Fact::Committed { index, term, .. }) => {
                return self.commit(index, term, cases);
            }
            Event::Fact(Fact::Other { what, number }) => return self.decide(what, number, cases),
            _ => {}
        }
        None
    }

    fn update(&mut self, own: &RaftState<'_>) {
        (self.id, self.last) = (own.id, own.last);
        own.voters.clone_into(&mut self.voters);
    }

    fn receive(
        &mut self,
        own: &RaftState<'_>,
        MessageSummary { peer, term, word }: MessageSummary,
    ) {
        self.update(own);
        match (word, &mut self.leadership) {
            (MessageKind::PreVoteGranted, _) => drop(self.pre_votes.insert((term, peer))),
            (MessageKind::VoteGranted, _) => drop(self.votes.insert((term, peer))),
            // It may replace the membership, and it commits entries by itself.
            (MessageKind::Snapshot, _) => self.voters.clear(),
            (MessageKind::Accepted(index), Some(led)) if led.term == term => {
                let matched = led.matched.entry(peer).or_default();
                *matched = index.max(*matched);
            }
            _ => {}
        }
    }

    fn send(&mut self, sent: MessageSummary, cases: &mut Cases) -> MaybeViolation {
        let MessageSummary { peer, term, word } = sent;
        if matches!(word, MessageKind::Vote { transfer: false, .. }) && self.campaigned < term {
            self.campaigned = term;
            let agrees = |id| id == self.id || self.pre_votes.contains(&(term, id));
            return self.require(
                checks::ELECTION_QUORUM,
                ("passed the pre-vote for term", term),
                agrees,
                cases,
            );
        }
        std::mem::take(&mut self.leadership.as_mut()?.announces).then_some(())?;
        let is_party = |id| id == self.id || id == peer;
        self.require(
            checks::EARLY_COMMIT,
            ("let a follower commit first in term", term),
            is_party,
            cases,
        )
    }

    fn commit(&mut self, index: u64, term: u64, cases: &mut Cases) -> MaybeViolation {
        let led = self.leadership.as_mut()?;
        led.commit = index;
        led.first = led.first.or((term == led.term).then_some(index));
        let matched = &self.leadership.as_ref()?.matched;
        let holds = |id| id == self.id || matched.get(&id) >= Some(&index);
        self.require(checks::COMMIT_QUORUM, ("committed entry", index), holds, cases)
    }

    fn decide(&mut self, what: &str, number: u64, cases: &mut Cases) -> MaybeViolation {
        let (led, applied, last) = (self.leadership.as_mut()?, self.applied, self.last);
        match what {
            "appends configuration" => {
                led.configuration = number;
                None
            }
            "decides change" => {
                let previous = std::mem::replace(&mut led.request, number);
                let is_early = led.first.is_none_or(|first| applied < first.max(previous));
                cases.add(checks::CHANGE_IN_TURN, true);
                report_if(is_early, checks::CHANGE_IN_TURN, || {
                    let awaited = if applied < previous {
                        "the previous one"
                    } else {
                        "an entry of its term"
                    };
                    format!(
                        "appended a membership change at index {number} before it had applied {awaited}"
                    )
                })
            }
            "announces durable" => {
                led.announces = true;
                // Until its first commit, a leader may have inherited a change.
                let is_open = led.first.is_none() || led.commit < led.configuration;
                report_if(is_open, checks::EARLY_COMMIT, || {
                    format!(
                        "let a follower commit entry {number} first, while a membership change may be uncommitted"
                    )
                })
            }
            "promotes" => {
                let matched = led.matched.get(&number).copied().unwrap_or(0);
                cases.add(checks::PROMOTION_READY, true);
                report_if(100 * matched < READY_PERCENT * last, checks::PROMOTION_READY, || {
                    format!(
                        "promoted {number:016x}, which has acknowledged {matched} of {last} entries"
                    )
                })
            }
            _ => None,
        }
    }

    /// Checks that a majority of the voters supports a decision, if the voters are known.
    fn require(
        &self,
        check: &'static str,
        (decision, number): (&str, u64),
        supports: impl Fn(u64) -> bool,
        cases: &mut Cases,
    ) -> MaybeViolation {
        let (support, all) =
            (self.voters.iter().filter(|id| supports(**id)).count(), self.voters.len());
        cases.add(check, all > 0);
        report_if(all > 0 && 2 * support <= all, check, || {
            format!("{decision} {number} with only {support} of {all} voters")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{FOLLOWS, message, rule};

    /// Returns the check that a member of five breaks first, with the votes and acknowledgements of these peers.
    fn broken(voters: &[u64], holders: &[u64], facts: &[Fact]) -> Option<&'static str> {
        let (mut checks, mut cases, mut found) = (QuorumChecks::default(), Cases::default(), None);
        let mut on = |event: Event<'_>| found = found.or(rule(checks.on(event, &mut cases)));
        let elected = [Fact::Voted { term: 5, candidate: 1 }, Fact::BecameLeader { term: 5 }];
        for (peers, word, facts) in [
            (voters, MessageKind::VoteGranted, &elected[..]),
            (holders, MessageKind::Accepted(9), facts),
        ] {
            for peer in peers {
                on(Event::Raft(&RaftEvent::Hears(FOLLOWS, message(*peer, 5, word))));
            }
            facts.iter().copied().map(Event::Fact).for_each(&mut on);
        }
        found
    }

    const COMMITS: Fact = Fact::Committed { index: 9, term: 5, crc: 0 };

    #[test]
    fn only_voters_count() {
        assert_eq!(broken(&[2, 3], &[3, 4], &[COMMITS]), None);
        assert_eq!(broken(&[2, 8], &[], &[]), Some(checks::ELECTION_QUORUM));
        assert_eq!(broken(&[2, 3], &[3, 8], &[COMMITS]), Some(checks::COMMIT_QUORUM));
    }

    #[test]
    fn a_change_waits_for_its_turn() {
        let leads = |facts: &[Fact]| broken(&[2, 3], &[2, 3], facts);
        let (applies, fact) =
            (Fact::Applied { index: 9, revision: 1 }, |what| Fact::Other { what, number: 10 });
        let change = fact("decides change");
        assert_eq!(leads(&[COMMITS, applies, change]), None);
        assert_eq!(leads(&[COMMITS, change]), Some(checks::CHANGE_IN_TURN));
        assert_eq!(leads(&[COMMITS, applies, change, change]), Some(checks::CHANGE_IN_TURN));
        assert_eq!(leads(&[fact("promotes")]), Some(checks::PROMOTION_READY));
        let early = [COMMITS, fact("appends configuration"), fact("announces durable")];
        assert_eq!(leads(&early), Some(checks::EARLY_COMMIT));
    }
}
