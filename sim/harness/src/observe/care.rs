//! A member takes the care with its disk that only a rare power loss or a lost write would ask for.
//!
//! The rules look at the act itself: they need no fault that strikes at the right moment.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;
use mettle_server::probe::{Fact, Note, Talk, Word};

use super::disk_log::{Media, written};
use super::durable::Broken;
use crate::member::Member;

/// The last file of a log, and the place of the last durable byte there that is not zero.
type End = (u32, usize);

/// What members have done since they read their logs; by default nothing is judged.
#[derive(Debug, Default)]
pub(super) struct Care {
    is_judged: bool,
    processes: BTreeMap<Member, Process>,
    pub(super) cases: Cases,
}

#[derive(Debug)]
struct Process {
    /// Where the log ended when the process read the log; nothing once consensus has begun.
    end: Option<End>,
    /// The latest term that the process has read, or has decided to vote in.
    term: u64,
    /// For each vote that is not given yet, by term: the reads back before the decision.
    votes: BTreeMap<u64, u64>,
}

impl Care {
    /// Judges only if the system claims to take such care.
    pub(super) fn new(is_judged: bool) -> Care {
        Care { is_judged, ..Care::default() }
    }

    /// A member is about to start.
    pub(super) fn starts(&mut self, member: Member) {
        self.processes.remove(&member);
    }

    /// Notes the moment at which a member decides on a new vote. The log gets the vote later.
    pub(super) fn talk(&mut self, member: Member, talk: &Talk<'_>, media: &dyn Media) {
        if let Talk::Says(Note { term, word: Word::VoteGranted, .. }) = *talk
            && let Some(process) = self.processes.get_mut(&member)
            && term > process.term
        {
            process.term = term;
            process.votes.extend(media.reads_back(member).map(|reads| (term, reads)));
        }
    }

    /// Takes in what a member says. `is_damaged` tells whether a fault has damaged the member's log.
    pub(super) fn hear(
        &mut self,
        member: Member,
        fact: Fact,
        is_damaged: bool,
        media: &dyn Media,
    ) -> Broken {
        if !self.is_judged {
            return None;
        }
        let (rule, words) = match fact {
            Fact::Recovered { term, .. } => {
                let process = Process { end: end(member, media), term, votes: BTreeMap::new() };
                self.processes.insert(member, process);
                None
            }
            // The first wait for a leader is the beginning of consensus.
            Fact::Waits { .. } => {
                let read = self.processes.get_mut(&member)?.end.take()?;
                self.cases.add(checks::STATE_DURABLE, true);
                if media.builds_on_cache(member) {
                    Some((
                        checks::STATE_DURABLE,
                        "builds on bytes of its state that only the cache had",
                    ))
                } else {
                    self.cases.add(checks::START_DURABLE, !is_damaged);
                    (!is_damaged && end(member, media) == Some(read)).then_some((
                        checks::START_DURABLE,
                        "begins, and its disk says nothing of this start",
                    ))
                }
            }
            Fact::Voted { term, .. } => {
                let before = self.processes.get_mut(&member)?.votes.remove(&term)?;
                self.cases.add(checks::VOTE_READ_BACK, true);
                (media.reads_back(member) == Some(before)).then_some((
                    checks::VOTE_READ_BACK,
                    "gives a new vote, and has read nothing back since",
                ))
            }
            Fact::Acknowledged { .. } => {
                let removals = media.unsynced_removals(member);
                self.cases.add(checks::REMOVED_IN_TURN, removals > 0);
                (removals > 1).then_some((
                    checks::REMOVED_IN_TURN,
                    "removed a segment before the last removal was durable",
                ))
            }
            _ => None,
        }?;
        // One finding is enough: a mistake of this kind repeats.
        self.is_judged = false;
        Some((rule, format!("{member} {words}")))
    }
}

/// Where a member's log ends durably.
fn end(member: Member, media: &dyn Media) -> Option<End> {
    let mut end = None;
    media.log(member, &mut |segments| {
        end = segments.last().and_then(|&(_, id, bytes)| {
            Some((id, bytes[..written(bytes)].iter().rposition(|byte| *byte != 0)?))
        });
    });
    end
}

#[cfg(test)]
mod tests {
    use super::super::Segment;
    use super::*;

    const M1: Member = Member::new(1);
    const WAITS: Fact = Fact::Waits { ticks: 12, timeout_ticks: 10 };

    #[derive(Clone, Copy, Default)]
    struct Disk {
        log: &'static [u8],
        reads_back: u64,
        removals: usize,
        builds_on_cache: bool,
    }

    impl Media for Disk {
        fn log_version(&self, _: Member) -> u64 {
            1
        }

        fn log(&self, _: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
            see(&[(1, 1, self.log)]);
        }

        fn readable_log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
            self.log(member, see);
        }

        fn reads_back(&self, _: Member) -> Option<u64> {
            Some(self.reads_back)
        }

        fn unsynced_removals(&self, _: Member) -> usize {
            self.removals
        }

        fn builds_on_cache(&self, _: Member) -> bool {
            self.builds_on_cache
        }
    }

    fn disk() -> Disk {
        Disk { log: &[1, 0, 0], ..Disk::default() }
    }

    /// A member has read a vote of term 3, and decides on votes in terms 3 and 4. Then the member says `fact`.
    fn broken(fact: Fact, is_damaged: bool, then: Disk) -> Option<&'static str> {
        let mut care = Care::new(true);
        let read = Fact::Recovered { term: 3, vote: 2, start: 0, last: 0, digest: 0 };
        assert_eq!(care.hear(M1, read, is_damaged, &disk()), None);
        for term in [3, 4] {
            care.talk(M1, &Talk::Says(Note { peer: 2, term, word: Word::VoteGranted }), &disk());
        }
        care.hear(M1, fact, is_damaged, &then).map(|(rule, _)| rule)
    }

    #[test]
    fn a_start_is_in_the_log_and_builds_on_the_medium() {
        let grown = Disk { log: &[1, 1, 0], ..disk() };
        assert_eq!(broken(WAITS, false, grown), None);
        assert_eq!(broken(WAITS, false, disk()), Some(checks::START_DURABLE));
        assert_eq!(broken(WAITS, true, disk()), None, "the disk may have swallowed the write");
        let cached = Disk { builds_on_cache: true, ..grown };
        assert_eq!(broken(WAITS, false, cached), Some(checks::STATE_DURABLE));
    }

    #[test]
    fn a_new_vote_is_read_back() {
        let voted = |term| Fact::Voted { term, candidate: 2 };
        assert_eq!(broken(voted(4), false, Disk { reads_back: 1, ..disk() }), None);
        assert_eq!(broken(voted(4), false, disk()), Some(checks::VOTE_READ_BACK));
        assert_eq!(broken(voted(3), false, disk()), None, "an earlier process wrote this vote");
    }

    #[test]
    fn one_removal_at_a_time_waits_for_a_sync() {
        let fact = Fact::Acknowledged { term: 3, index: 1 };
        assert_eq!(broken(fact, false, Disk { removals: 1, ..disk() }), None);
        assert_eq!(
            broken(fact, false, Disk { removals: 2, ..disk() }),
            Some(checks::REMOVED_IN_TURN)
        );
    }
}
