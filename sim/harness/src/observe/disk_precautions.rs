//! Checks that members perform the syncs and read-backs that matter only after a rare power loss or a lost write.
//!
//! The checks observe each precaution directly, so they need no precisely timed fault.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;
use mettle_server::probe::{Fact, MessageKind, MessageSummary, RaftEvent};

use super::check::{Check, Context, Event};
use super::disk_log::{WalSource, written};
use super::durable::MaybeViolation;
use crate::member::Member;

/// The id of a WAL's last file, and the offset of its last durable nonzero byte.
type End = (u32, usize);

/// Each member's disk activity since its WAL recovery. The default value checks nothing.
#[derive(Debug, Default)]
pub(super) struct DiskPrecautions {
    is_enabled: bool,
    processes: BTreeMap<Member, Process>,
    pub(super) cases: Cases,
}

#[derive(Debug)]
struct Process {
    /// The end of the WAL at recovery. `None` once Raft has started.
    end: Option<End>,
    /// The latest term that the process has recovered or has decided to vote in.
    term: u64,
    /// For each vote that is decided but not yet sent, by term: the number of uncached WAL reads before the decision.
    votes: BTreeMap<u64, u64>,
}

impl DiskPrecautions {
    /// Creates the checks. They are enabled only for a system that claims to take these precautions.
    pub(super) fn new(is_enabled: bool) -> DiskPrecautions {
        DiskPrecautions { is_enabled, ..DiskPrecautions::default() }
    }

    /// Clears a member's state before it starts.
    pub(super) fn starts(&mut self, member: Member) {
        self.processes.remove(&member);
    }

    /// Records a member's decision to grant a new vote, which precedes the WAL write.
    pub(super) fn talk(&mut self, member: Member, talk: &RaftEvent<'_>, media: &dyn WalSource) {
        if let RaftEvent::Says(MessageSummary { term, word: MessageKind::VoteGranted, .. }) = *talk
            && let Some(process) = self.processes.get_mut(&member)
            && term > process.term
        {
            process.term = term;
            process.votes.extend(media.reads_back(member).map(|reads| (term, reads)));
        }
    }

    /// Checks a fact that a member reports. `is_damaged` is whether a fault has damaged the member's WAL.
    pub(super) fn hear(
        &mut self,
        member: Member,
        fact: Fact,
        is_damaged: bool,
        media: &dyn WalSource,
    ) -> MaybeViolation {
        if !self.is_enabled {
            return None;
        }
        let (rule, words) = match fact {
            Fact::Recovered { term, .. } => {
                let process = Process { end: end(member, media), term, votes: BTreeMap::new() };
                self.processes.insert(member, process);
                None
            }
            // The first election timeout is drawn when Raft starts.
            Fact::Waits { .. } => {
                let read = self.processes.get_mut(&member)?.end.take()?;
                self.cases.add(checks::STATE_DURABLE, true);
                if media.builds_on_cache(member) {
                    Some((
                        checks::STATE_DURABLE,
                        "started from state file contents that were only in the page cache",
                    ))
                } else {
                    self.cases.add(checks::START_DURABLE, !is_damaged);
                    (!is_damaged && end(member, media) == Some(read)).then_some((
                        checks::START_DURABLE,
                        "started Raft before its new incarnation was durable in the WAL",
                    ))
                }
            }
            Fact::Voted { term, .. } => {
                let before = self.processes.get_mut(&member)?.votes.remove(&term)?;
                self.cases.add(checks::VOTE_READ_BACK, true);
                (media.reads_back(member) == Some(before)).then_some((
                    checks::VOTE_READ_BACK,
                    "sent a new vote without first reading it back from disk",
                ))
            }
            Fact::Acknowledged { .. } => {
                let removals = media.unsynced_removals(member);
                self.cases.add(checks::REMOVED_IN_TURN, removals > 0);
                (removals > 1).then_some((
                    checks::REMOVED_IN_TURN,
                    "removed a WAL segment before the previous removal was durable",
                ))
            }
            _ => None,
        }?;
        // Report only the first violation, since such a bug repeats.
        self.is_enabled = false;
        Some((rule, format!("{member} {words}")))
    }
}

/// Returns the durable end of a member's WAL.
fn end(member: Member, media: &dyn WalSource) -> Option<End> {
    let mut end = None;
    media.log(member, &mut |segments| {
        end = segments.last().and_then(|&(_, id, bytes)| {
            Some((id, bytes[..written(bytes)].iter().rposition(|byte| *byte != 0)?))
        });
    });
    end
}

impl Check for DiskPrecautions {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        match event {
            Event::Starting => self.starts(at.member),
            Event::Raft(event) => self.talk(at.member, event, at.media),
            Event::Fact(fact) if at.settings.takes_precautions => {
                return self.hear(at.member, fact, at.durable.is_damaged(at.member), at.media);
            }
            _ => {}
        }
        None
    }

    fn cases(&self) -> Option<&Cases> {
        Some(&self.cases)
    }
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

    impl WalSource for Disk {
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

    /// Recovers a vote of term 3, decides on votes in terms 3 and 4, reports `fact`, and returns the check that fails.
    fn broken(fact: Fact, is_damaged: bool, then: Disk) -> Option<&'static str> {
        let mut care = DiskPrecautions::new(true);
        let read = Fact::Recovered { term: 3, vote: 2, start: 0, last: 0, digest: 0 };
        assert_eq!(care.hear(M1, read, is_damaged, &disk()), None);
        for term in [3, 4] {
            care.talk(
                M1,
                &RaftEvent::Says(MessageSummary { peer: 2, term, word: MessageKind::VoteGranted }),
                &disk(),
            );
        }
        care.hear(M1, fact, is_damaged, &then).map(|(rule, _)| rule)
    }

    #[test]
    fn a_start_is_durable_and_uses_durable_state() {
        let grown = Disk { log: &[1, 1, 0], ..disk() };
        assert_eq!(broken(WAITS, false, grown), None);
        assert_eq!(broken(WAITS, false, disk()), Some(checks::START_DURABLE));
        assert_eq!(broken(WAITS, true, disk()), None, "the disk may have lost the write");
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
