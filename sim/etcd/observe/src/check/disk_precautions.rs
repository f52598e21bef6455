//! Checks that members perform the syncs and read-backs that matter only after a rare power loss or a lost write.
//!
//! The checks observe each precaution directly, so they need no precisely timed fault.

use std::collections::BTreeMap;

use mettle_platform::hook::{Fact, MessageKind, RaftEvent};
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};
use crate::wal::log::{WalSource, written};

/// The id of a WAL's last file, and the offset of its last durable nonzero byte.
type End = (u32, usize);

/// A process's disk activity since its WAL recovery. Only a system that claims to take the precautions is checked.
#[derive(Debug, Default)]
struct DiskPrecautions {
    /// The end of the WAL at recovery. `None` once Raft has started.
    end: Option<End>,
    /// The latest term that the process has recovered or has decided to vote in. `None` before the recovery.
    term: Option<u64>,
    /// For each vote that is decided but not yet sent, by term: the number of uncached WAL reads before the decision.
    votes: BTreeMap<u64, u64>,
}

register!(DiskPrecautions, Process, rank = 240);

impl Check for DiskPrecautions {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Context { member, media, .. } = *at;
        if !at.settings.takes_precautions {
            return None;
        }
        match event {
            Event::Fact(Fact::Recovered { term, .. }) => {
                (self.end, self.term) = (end(member, media), Some(term));
                self.votes.clear();
                None
            }
            // The decision to grant a new vote precedes the WAL write.
            Event::Raft(RaftEvent::Says(sent)) if sent.word == MessageKind::VoteGranted => {
                if sent.term > self.term? {
                    self.term = Some(sent.term);
                    self.votes.insert(sent.term, media.reads_back(member)?);
                }
                None
            }
            // The first election timeout is drawn when Raft starts.
            Event::Fact(Fact::TimeoutDrawn { .. }) => {
                let read = self.end.take()?;
                at.cases.add(checks::STATE_DURABLE, true);
                if media.builds_on_cache(member) {
                    let wrong = "started from state file contents that were only in the page cache";
                    return Some((checks::STATE_DURABLE, format!("{member} {wrong}")));
                }
                at.cases.add(checks::START_DURABLE, !at.durable.is_damaged(member));
                report_if(
                    end(member, media) == Some(read)
                        && !at.durable.excuses_damage(member, checks::START_DURABLE),
                    checks::START_DURABLE,
                    || {
                        format!(
                            "{member} started Raft before its new incarnation was durable in the WAL"
                        )
                    },
                )
            }
            Event::Fact(Fact::Voted { term, .. }) => {
                let before = self.votes.remove(&term)?;
                at.cases.add(checks::VOTE_READ_BACK, true);
                report_if(media.reads_back(member) == Some(before), checks::VOTE_READ_BACK, || {
                    format!("{member} sent a new vote without first reading it back from disk")
                })
            }
            Event::Fact(Fact::Acknowledged { .. }) => {
                let removals = media.unsynced_removals(member);
                at.cases.add(checks::REMOVED_IN_TURN, removals > 0);
                report_if(removals > 1, checks::REMOVED_IN_TURN, || {
                    format!(
                        "{member} removed a WAL segment before the previous removal was durable"
                    )
                })
            }
            _ => None,
        }
    }

    fn reports_once(&self) -> bool {
        true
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Disks, Fixture, M1, sends};
    use crate::wal::Damage;

    const WAITS: Fact = Fact::TimeoutDrawn { ticks: 12, timeout_ticks: 10 };

    fn disk() -> Disks {
        Disks::of([&[1, 0, 0]; 3])
    }

    /// Recovers a vote of term 3, decides on votes in terms 3 and 4, reports `fact`, and returns the check that fails.
    fn broken(fact: Fact, is_damaged: bool, then: Disks) -> Option<&'static str> {
        let mut run = Fixture { disks: disk(), ..Fixture::of::<DiskPrecautions>() };
        run.rules.settings.takes_precautions = true;
        if is_damaged {
            run.rules.disk_damaged(M1, Damage::Once, &run.disks);
        }
        let read = Fact::Recovered { term: 3, vote: 2, start: 0, last: 0, digest: 0 };
        assert!(run.facts(&[read]).is_empty());
        run.raft(&[3, 4].map(|term| sends(2, term, MessageKind::VoteGranted)).concat());
        run.disks = then;
        run.facts(&[fact]).pop()
    }

    #[test]
    fn a_start_is_durable_and_uses_durable_state() {
        let grown = Disks::of([&[1, 1, 0]; 3]);
        assert_eq!(broken(WAITS, false, grown), None);
        assert_eq!(broken(WAITS, false, disk()), Some(checks::START_DURABLE));
        assert_eq!(broken(WAITS, true, disk()), None, "the disk may have lost the write");
        let cached = Disks { builds_on_cache: true, ..grown };
        assert_eq!(broken(WAITS, false, cached), Some(checks::STATE_DURABLE));
    }

    #[test]
    fn a_new_vote_is_read_back() {
        let voted = |term| Fact::Voted { term, candidate: 2 };
        assert_eq!(broken(voted(4), false, Disks { reads_back: 1, ..disk() }), None);
        assert_eq!(broken(voted(4), false, disk()), Some(checks::VOTE_READ_BACK));
        assert_eq!(broken(voted(3), false, disk()), None, "an earlier process wrote this vote");
    }

    #[test]
    fn one_removal_at_a_time_waits_for_a_sync() {
        let fact = Fact::Acknowledged { term: 3, index: 1 };
        let with = |removals| broken(fact, false, Disks { removals, ..disk() });
        assert_eq!(with(1), None);
        assert_eq!(with(2), Some(checks::REMOVED_IN_TURN));
    }
}
