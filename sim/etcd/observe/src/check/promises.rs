//! Checks that a member's votes and acknowledgements are durable when sent, and survive a restart.
//!
//! A vote promises the term and the candidate, and an acknowledgement promises the entries up to its index. Each
//! promise is checked against the durable bytes at the moment it is made. Recovering less than was promised is a
//! violation only once the member takes part in Raft again: a member that detects the loss and refuses to run is
//! correct. If a fault has damaged its WAL, a member may start a new one, which releases it from its earlier promises.

use std::collections::BTreeMap;

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};
use crate::wal::log::{LogEnd, LogState, RecoverableLog};

#[derive(Debug, Default)]
struct KeptPromises(BTreeMap<Member, Promises>);

register!(KeptPromises, Run, rank = 120);

impl Check for KeptPromises {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        match event {
            Event::Fact(fact) => self.0.entry(at.member).or_default().on_fact(fact, at),
            Event::Starts => {
                let promises = self.0.entry(at.member).or_default();
                if !at.in_epoch {
                    promises.release();
                }
                if let Some(survived) = at.durable.readable(at.media, at.member) {
                    promises.starts(survived);
                }
            }
            Event::EpochBegins => self.0.values_mut().for_each(Promises::release),
            _ => {}
        }
        None
    }
}

fn report(violation: MaybeViolation, at: &mut Context<'_>) {
    // Between epochs, the operator may have replaced a member's files. The other checks compare it with those files.
    let violation = violation.filter(|(rule, _)| at.in_epoch || *rule != checks::PROMISES_KEPT);
    at.report(violation.map(|(rule, reason)| (rule, format!("{} {reason}", at.member))));
}

/// Only ongoing damage excuses a broken promise. The member must detect one-time damage itself.
fn is_excused(at: &Context<'_>, rule: &str) -> bool {
    at.durable.excuses_unreliable(at.member, rule)
}

/// One member's votes, acknowledgements and applied index. [`report`] puts the member's name before each message.
#[derive(Debug, Default)]
struct Promises {
    term: u64,
    vote: u64,
    /// The last entry acknowledged in `acknowledged_term`.
    acknowledged: u64,
    acknowledged_term: u64,
    /// What the WAL held at the member's last start.
    survived: Option<RecoverableLog>,
    /// A description of the promise that the last recovery lost, if any.
    forgot: Option<String>,
    /// Whether the member had made promises before its last start, and has not taken part in Raft since.
    is_back: bool,
    /// The index that the member must apply next, if known.
    next: Option<u64>,
}

impl Promises {
    fn on_fact(&mut self, fact: Fact, at: &mut Context<'_>) {
        let Context { member, media, .. } = *at;
        if let Fact::Voted { .. } | Fact::Acknowledged { .. } | Fact::BecameLeader { .. } = fact {
            at.cases.add(checks::PROMISES_KEPT, self.is_back);
            report(self.takes_part(), at);
        }
        let (check, violation) = match fact {
            Fact::Voted { term, candidate } => {
                let log = at.durable.log_of(media, member);
                let violation = log.and_then(|log| self.voted(term, candidate, log));
                (checks::VOTE_DURABLE, violation.filter(|(rule, _)| !is_excused(at, rule)))
            }
            Fact::Acknowledged { term, index } => {
                let (end, log) = (LogEnd { term, index }, at.durable.log_of(media, member));
                let violation = log.and_then(|log| self.acknowledged(end, log));
                (checks::ACKNOWLEDGED_DURABLE, violation.filter(|(rule, _)| !is_excused(at, rule)))
            }
            Fact::Recovered { term, vote, start, last, digest } => (
                checks::RECOVERY_WHOLE,
                self.recovered(LogState { term, vote, start, last, digest }, |rule| {
                    is_excused(at, rule)
                }),
            ),
            Fact::BeginsNewLog => {
                // A read replica joins with an empty disk.
                let is_new = at.durable.replicas.contains(&member)
                    && !at.history.applied_by.contains_key(&member);
                (
                    checks::PROMISES_KEPT,
                    self.begins_new_log(
                        is_new || at.durable.excuses_damage(member, checks::PROMISES_KEPT),
                    ),
                )
            }
            Fact::Applied { index, .. } => (checks::APPLIED_IN_ORDER, self.applied(index)),
            Fact::StoreOpened { index } => return self.store_opened(index),
            _ => return,
        };
        at.cases.add(check, true);
        report(violation, at);
    }

    /// Checks a granted vote against `durable`, the state on the member's disk.
    fn voted(&mut self, term: u64, candidate: u64, durable: LogState) -> MaybeViolation {
        let LogState { term: durable_term, vote: durable_vote, .. } = durable;
        if term >= self.term {
            (self.term, self.vote) = (term, candidate);
        }
        let kept = durable_term > term || durable_term == term && durable_vote == candidate;
        report_if(!kept, checks::VOTE_DURABLE, || {
            format!(
                "voted for {candidate:016x} in term {term} before the vote was durable; its disk has \
                 term {durable_term}, vote {durable_vote:016x}"
            )
        })
    }

    /// Checks an acknowledgement against `durable`, the state on the member's disk.
    fn acknowledged(&mut self, end: LogEnd, durable: LogState) -> MaybeViolation {
        let LogEnd { term, index } = end;
        if term > self.acknowledged_term {
            (self.acknowledged_term, self.acknowledged) = (term, index);
        }
        if term == self.acknowledged_term {
            self.acknowledged = self.acknowledged.max(index);
        }
        // Within a term, an acknowledged entry must never be truncated, even by a delayed append.
        let required = if term == self.acknowledged_term { self.acknowledged } else { index };
        // The leader of a later term may have truncated the log since.
        let kept = durable.term > term || durable.last.max(durable.start) >= required;
        report_if(!kept, checks::ACKNOWLEDGED_DURABLE, || {
            format!(
                "acknowledged entries up to {required} to the leader of term {term}, but its log is \
                 durable only up to {}",
                durable.last.max(durable.start)
            )
        })
    }

    /// Releases a member from its votes and acknowledgements so far.
    fn release(&mut self) {
        let Promises { survived, next, .. } = *self;
        *self = Promises { survived, next, ..Promises::default() };
    }

    /// Records what a member that is about to start can recover from its WAL.
    fn starts(&mut self, survived: RecoverableLog) {
        self.survived = Some(survived);
        self.next = None;
    }

    /// Checks what a member recovered against the contents of its WAL, and notes any promise that it lost.
    fn recovered(&mut self, read: LogState, is_excused: impl Fn(&str) -> bool) -> MaybeViolation {
        let survived = self.survived.take();
        // No excuse applies here: whatever caused the corruption, the member could have detected it.
        if survived.is_some_and(|survived| survived.is_damaged) {
            let reason = format!(
                "started from a corrupt WAL: it recovered entries up to {}, but a later record shows \
                 that more had been durable",
                read.last
            );
            return Some((checks::RECOVERY_WHOLE, reason));
        }
        let forgot = self.forgotten(read);
        if forgot.is_none() || !is_excused(checks::PROMISES_KEPT) {
            self.forgot = forgot;
        }
        self.is_back = self.term > 0 || self.acknowledged > 0;
        let survived = survived?.log;
        if survived == read || is_excused(checks::RECOVERY_WHOLE) {
            return None;
        }
        let describe = |log: LogState| {
            format!(
                "(term {}, vote {:016x}, start index {}, last index {}, digest {:08x})",
                log.term, log.vote, log.start, log.last, log.digest
            )
        };
        let reason = format!(
            "recovered a log that differs from its WAL: it recovered {}, but the WAL holds {}",
            describe(read),
            describe(survived)
        );
        Some((checks::RECOVERY_WHOLE, reason))
    }

    /// Checks that a member starts a new WAL only if a fault damaged the old one, and clears its promises.
    fn begins_new_log(&mut self, is_damaged: bool) -> MaybeViolation {
        *self = Promises::default();
        report_if(!is_damaged, checks::PROMISES_KEPT, || {
            "discarded its WAL and started a new one, although no fault had damaged it".to_owned()
        })
    }

    /// Checks that a member that votes, leads or acknowledges lost no promise in its last recovery.
    fn takes_part(&mut self) -> MaybeViolation {
        self.is_back = false;
        let forgot = self.forgot.take()?;
        // The loss is legal if the epoch has ended since the member started, and its terms may then repeat.
        self.release();
        let reason = format!("rejoined after losing durable state in a restart: {forgot}");
        Some((checks::PROMISES_KEPT, reason))
    }

    /// Records a member's applied index after it opened its store or installed a snapshot.
    fn store_opened(&mut self, index: u64) {
        self.next = Some(index + 1);
    }

    /// Checks that a member applies entries in order, without gaps or repeats.
    fn applied(&mut self, index: u64) -> MaybeViolation {
        let next = self.next.replace(index + 1)?;
        report_if(index != next, checks::APPLIED_IN_ORDER, || {
            format!("applied entry {index} out of order, expected entry {next}")
        })
    }

    /// Describes a promise that the recovered state `read` no longer covers, if any.
    fn forgotten(&self, read: LogState) -> Option<String> {
        let LogState { term, vote, .. } = read;
        if term < self.term {
            return Some(format!("it had voted in term {}, but recovered term {term}", self.term));
        }
        if term == self.term && self.vote != 0 && vote != self.vote {
            return Some(format!(
                "it had voted for {:016x} in term {term}, but the recovered vote is {vote:016x}",
                self.vote
            ));
        }
        // The leader of a later term may have truncated the log.
        let last = read.last.max(read.start);
        if term <= self.acknowledged_term && last < self.acknowledged {
            return Some(format!(
                "it had acknowledged entries up to {}, but recovered only up to {last}",
                self.acknowledged
            ));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, M1, M2, rule};
    use crate::wal::Damage;

    const END: LogEnd = LogEnd { term: 3, index: 9 };

    fn log(term: u64, vote: u64, last: u64) -> LogState {
        LogState { term, vote, start: 0, last, digest: 7 }
    }

    fn intact(log: LogState) -> RecoverableLog {
        RecoverableLog { log, is_damaged: false }
    }

    #[test]
    fn a_vote_is_on_the_disk_when_it_is_given() {
        let mut promises = Promises::default();
        assert_eq!(promises.voted(3, 1, log(3, 1, 0)), None);
        assert_eq!(promises.voted(3, 1, log(4, 0, 0)), None, "a later term is durable");
        assert_eq!(rule(promises.voted(3, 1, log(3, 0, 0))), Some(checks::VOTE_DURABLE));
        assert_eq!(rule(promises.voted(3, 1, log(2, 1, 0))), Some(checks::VOTE_DURABLE));
    }

    #[test]
    fn an_entry_is_on_the_disk_when_it_is_acknowledged() {
        let mut promises = Promises::default();
        let mut acknowledged =
            |index, log| rule(promises.acknowledged(LogEnd { index, ..END }, log));
        assert_eq!(acknowledged(9, log(3, 1, 9)), None);
        assert_eq!(acknowledged(9, log(4, 1, 5)), None, "truncated in a later term");
        assert_eq!(acknowledged(9, log(3, 1, 8)), Some(checks::ACKNOWLEDGED_DURABLE));
        assert_eq!(acknowledged(7, log(3, 1, 7)), Some(checks::ACKNOWLEDGED_DURABLE));
        let snapshot = LogState { start: 20, ..log(3, 1, 0) };
        assert_eq!(acknowledged(15, snapshot), None, "covered by the snapshot");
    }

    #[test]
    fn promises_survive_a_restart() {
        let after = |read: LogState| {
            let mut promises = Promises::default();
            assert_eq!(promises.voted(3, 1, log(3, 1, 9)), None);
            assert_eq!(promises.acknowledged(END, log(3, 1, 9)), None);
            assert_eq!(promises.recovered(read, |_| false), None);
            rule(promises.takes_part())
        };
        assert_eq!(after(log(3, 1, 9)), None);
        assert_eq!(after(log(4, 0, 5)), None, "a later leader may have truncated the log");
        for less in [log(2, 1, 9), log(3, 2, 9), log(3, 1, 8), log(0, 0, 0)] {
            assert_eq!(after(less), Some(checks::PROMISES_KEPT), "{less:?}");
        }
    }

    #[test]
    fn recovery_reads_what_its_log_holds() {
        let mut promises = Promises::default();
        promises.starts(intact(log(3, 1, 9)));
        assert_eq!(promises.recovered(log(3, 1, 9), |_| false), None);
        for other in [log(3, 1, 8), log(3, 0, 9), LogState { digest: 8, ..log(3, 1, 9) }] {
            promises.starts(intact(log(3, 1, 9)));
            assert_eq!(
                rule(promises.recovered(other, |_| false)),
                Some(checks::RECOVERY_WHOLE),
                "{other:?}"
            );
        }
    }

    #[test]
    fn detectable_corruption_is_never_excused() {
        let mut promises = Promises::default();
        promises.starts(RecoverableLog { log: log(3, 1, 5), is_damaged: true });
        assert_eq!(rule(promises.recovered(log(3, 1, 5), |_| true)), Some(checks::RECOVERY_WHOLE));
        promises.starts(intact(log(3, 1, 5)));
        assert_eq!(
            promises.recovered(log(3, 1, 5), |_| false),
            None,
            "a torn tail looks like this too"
        );
    }

    const VOTE: Fact = Fact::Voted { term: 3, candidate: 2 };

    fn damaged(member: Member, damage: Damage) -> Fixture {
        let mut run = Fixture::of::<KeptPromises>();
        run.rules.disk_damaged(member, damage, &run.disks);
        run
    }

    #[test]
    fn an_unreliable_disk_excuses_only_its_own_member_until_its_repair() {
        assert_eq!(damaged(M2, Damage::FromNowOn).facts(&[VOTE]), [checks::VOTE_DURABLE]);
        let mut run = damaged(M1, Damage::FromNowOn);
        let forgets = Fact::Recovered { term: 0, vote: 0, start: 0, last: 0, digest: 0 };
        assert!(
            run.facts(&[VOTE, Fact::Acknowledged { term: 3, index: 9 }, forgets, VOTE]).is_empty()
        );
        assert_eq!(run.rules.model.excuses().of(&mettle_excuses::table::UNRELIABLE_DISK), 4);
        run.rules.disk_repaired(M1);
        assert_eq!(run.facts(&[VOTE]), [checks::VOTE_DURABLE]);
    }

    #[test]
    fn damage_excuses_a_new_wal_but_no_early_vote() {
        assert_eq!(damaged(M2, Damage::Once).facts(&[Fact::BeginsNewLog]), [checks::PROMISES_KEPT]);
        let mut run = damaged(M1, Damage::Once);
        assert_eq!(run.facts(&[Fact::BeginsNewLog, VOTE]), [checks::VOTE_DURABLE]);
        assert_eq!(run.rules.model.excuses().of(&mettle_excuses::table::DAMAGED_FILES), 1);
    }

    #[test]
    fn a_new_wal_clears_the_promises_of_a_damaged_one() {
        let mut promises = Promises::default();
        assert_eq!(promises.voted(3, 1, log(3, 1, 9)), None);
        promises.starts(RecoverableLog { log: log(3, 1, 5), is_damaged: true });
        assert_eq!(promises.begins_new_log(true), None);
        assert_eq!(promises.recovered(log(1, 2, 9), |_| false), None);
        assert_eq!(promises.takes_part(), None);
        assert_eq!(rule(promises.begins_new_log(false)), Some(checks::PROMISES_KEPT));
    }

    #[test]
    fn entries_are_applied_one_by_one() {
        let mut promises = Promises::default();
        assert_eq!(promises.applied(40), None, "the previous applied index is unknown");
        assert_eq!(promises.applied(41), None);
        assert_eq!(rule(promises.applied(43)), Some(checks::APPLIED_IN_ORDER), "a gap");
        assert_eq!(rule(promises.applied(43)), Some(checks::APPLIED_IN_ORDER), "a repeat");
        promises.store_opened(20);
        assert_eq!(promises.applied(21), None, "after a restart");
        promises.starts(intact(LogState::default()));
        assert_eq!(promises.applied(5), None);
    }
}
