//! Checks that a member's votes and acknowledgements are durable when sent, and survive a restart.
//!
//! A vote promises the term and the candidate, and an acknowledgement promises the entries up to its index. Each
//! promise is checked against the durable bytes at the moment it is made. Recovering less than was promised is a
//! violation only once the member takes part in Raft again: a member that detects the loss and refuses to run is
//! correct. If a fault has damaged its WAL, a member may start a new one, which releases it from its earlier promises.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;

use super::durable::MaybeViolation;
use crate::member::Member;

/// The hard state and index range of a WAL, either decoded from disk or as reported by a member after recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LogState {
    /// The term.
    pub term: u64,
    /// The candidate that the member voted for in that term; 0 if none.
    pub vote: u64,
    /// The index just before the first entry.
    pub start: u64,
    /// The index of the last entry.
    pub last: u64,
    /// A checksum of the index, term and payload of every entry.
    pub digest: u32,
}

/// What a member that is about to start can recover from its WAL.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecoverableLog {
    pub(super) log: LogState,
    /// Whether a later record proves that more had been durable, so the damage cannot be a torn write.
    pub(super) is_damaged: bool,
}

/// A granted vote.
#[derive(Clone, Copy, Debug)]
pub(super) struct Vote {
    pub(super) term: u64,
    pub(super) candidate: u64,
}

/// The index up to which a log matches that of the leader of `term`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogEnd {
    pub(super) term: u64,
    pub(super) index: u64,
}

/// Each member's votes, acknowledgements and applied index.
#[derive(Debug, Default)]
pub(super) struct Promises {
    members: BTreeMap<Member, Promise>,
    /// Counts how often `PROMISES_KEPT` was checked: for each new WAL, and each rejoin of a member with promises.
    pub(super) cases: Cases,
}

#[derive(Debug, Default)]
struct Promise {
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
    /// Whether the member is exempt because a fault makes its disk lose or corrupt writes.
    is_exempt: bool,
}

impl Promises {
    fn of(&mut self, member: Member) -> &mut Promise {
        self.members.entry(member).or_default()
    }

    /// Checks a granted vote against `durable`, the state on the member's disk.
    pub(super) fn voted(
        &mut self,
        member: Member,
        vote: Vote,
        durable: LogState,
    ) -> MaybeViolation {
        let Vote { term, candidate } = vote;
        let LogState { term: durable_term, vote: durable_vote, .. } = durable;
        let promise = self.of(member);
        if term >= promise.term {
            (promise.term, promise.vote) = (term, candidate);
        }
        let kept = durable_term > term || durable_term == term && durable_vote == candidate;
        if kept || promise.is_exempt {
            return None;
        }
        let reason = format!(
            "{member} voted for {candidate:016x} in term {term} before the vote was durable; its disk has \
             term {durable_term}, vote {durable_vote:016x}"
        );
        Some((checks::VOTE_DURABLE, reason))
    }

    /// Checks an acknowledgement against `durable`, the state on the member's disk.
    pub(super) fn acknowledged(
        &mut self,
        member: Member,
        end: LogEnd,
        durable: LogState,
    ) -> MaybeViolation {
        let LogEnd { term, index } = end;
        let promise = self.of(member);
        if term > promise.acknowledged_term {
            (promise.acknowledged_term, promise.acknowledged) = (term, index);
        }
        if term == promise.acknowledged_term {
            promise.acknowledged = promise.acknowledged.max(index);
        }
        // Within a term, an acknowledged entry must never be truncated, even by a delayed append.
        let required = if term == promise.acknowledged_term { promise.acknowledged } else { index };
        // The leader of a later term may have truncated the log since.
        let kept = durable.term > term || durable.last.max(durable.start) >= required;
        if kept || promise.is_exempt {
            return None;
        }
        let reason = format!(
            "{member} acknowledged entries up to {required} to the leader of term {term}, but its log is \
             durable only up to {}",
            durable.last.max(durable.start)
        );
        Some((checks::ACKNOWLEDGED_DURABLE, reason))
    }

    /// Releases a member from the votes and acknowledgements of an epoch that has ended.
    pub(super) fn release(&mut self, member: Member) {
        let promise = self.of(member);
        let Promise { survived, next, is_exempt, .. } = *promise;
        *promise = Promise { survived, next, is_exempt, ..Promise::default() };
    }

    /// Exempts a member whose disk a fault has made unreliable.
    pub(super) fn exempt(&mut self, member: Member) {
        self.of(member).is_exempt = true;
    }

    /// Ends the exemption of a member whose disk has been repaired.
    pub(super) fn repaired(&mut self, member: Member) {
        self.of(member).is_exempt = false;
    }

    /// Records what a member that is about to start can recover from its WAL.
    pub(super) fn starts(&mut self, member: Member, survived: RecoverableLog) {
        let promise = self.of(member);
        promise.survived = Some(survived);
        promise.next = None;
    }

    /// Checks what a member recovered against the contents of its WAL, and notes any promise that it lost.
    pub(super) fn recovered(&mut self, member: Member, read: LogState) -> MaybeViolation {
        let promise = self.of(member);
        let survived = promise.survived.take();
        // No exemption applies here: whatever caused the corruption, the member could have detected it.
        if survived.is_some_and(|survived| survived.is_damaged) {
            let reason = format!(
                "{member} started from a corrupt WAL: it recovered entries up to {}, but a later record shows \
                 that more had been durable",
                read.last
            );
            return Some((checks::RECOVERY_WHOLE, reason));
        }
        if promise.is_exempt {
            return None;
        }
        promise.forgot = promise.forgotten(read);
        promise.is_back = promise.term > 0 || promise.acknowledged > 0;
        let survived = survived?.log;
        if survived == read {
            return None;
        }
        let describe = |log: LogState| {
            format!(
                "(term {}, vote {:016x}, start index {}, last index {}, digest {:08x})",
                log.term, log.vote, log.start, log.last, log.digest
            )
        };
        let reason = format!(
            "{member} recovered a log that differs from its WAL: it recovered {}, but the WAL holds {}",
            describe(read),
            describe(survived)
        );
        Some((checks::RECOVERY_WHOLE, reason))
    }

    /// Checks that a member starts a new WAL only if a fault damaged the old one, and clears its promises.
    pub(super) fn begins_new_log(&mut self, member: Member, is_damaged: bool) -> MaybeViolation {
        self.cases.add(checks::PROMISES_KEPT, true);
        let promise = self.of(member);
        *promise = Promise { is_exempt: promise.is_exempt, ..Promise::default() };
        (!is_damaged).then(|| {
            (
                checks::PROMISES_KEPT,
                format!("{member} discarded its WAL and started a new one, although no fault had damaged it"),
            )
        })
    }

    /// Checks that a member that votes, leads or acknowledges lost no promise in its last recovery.
    pub(super) fn takes_part(&mut self, member: Member) -> MaybeViolation {
        let is_back = std::mem::take(&mut self.of(member).is_back);
        self.cases.add(checks::PROMISES_KEPT, is_back);
        let forgot = self.of(member).forgot.take()?;
        Some((
            checks::PROMISES_KEPT,
            format!("{member} rejoined after losing durable state in a restart: {forgot}"),
        ))
    }

    /// Records a member's applied index after it opened its store or installed a snapshot.
    pub(super) fn stands(&mut self, member: Member, index: u64) {
        self.of(member).next = Some(index + 1);
    }

    /// Checks that a member applies entries in order, without gaps or repeats.
    pub(super) fn applied(&mut self, member: Member, index: u64) -> MaybeViolation {
        let next = self.of(member).next.replace(index + 1)?;
        (index != next).then(|| {
            let reason =
                format!("{member} applied entry {index} out of order, expected entry {next}");
            (checks::APPLIED_IN_ORDER, reason)
        })
    }
}

impl Promise {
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

    const M2: Member = Member::new(2);

    fn log(term: u64, vote: u64, last: u64) -> LogState {
        LogState { term, vote, start: 0, last, digest: 7 }
    }

    fn intact(log: LogState) -> RecoverableLog {
        RecoverableLog { log, is_damaged: false }
    }

    const VOTE: Vote = Vote { term: 3, candidate: 1 };

    fn end(index: u64) -> LogEnd {
        LogEnd { term: 3, index }
    }

    fn rule(broken: &MaybeViolation) -> Option<&'static str> {
        broken.as_ref().map(|(rule, _)| *rule)
    }

    #[test]
    fn a_vote_is_on_the_disk_when_it_is_given() {
        let mut promises = Promises::default();
        assert_eq!(promises.voted(M2, VOTE, log(3, 1, 0)), None);
        assert_eq!(promises.voted(M2, VOTE, log(4, 0, 0)), None, "a later term is durable");
        assert_eq!(rule(&promises.voted(M2, VOTE, log(3, 0, 0))), Some(checks::VOTE_DURABLE));
        assert_eq!(rule(&promises.voted(M2, VOTE, log(2, 1, 0))), Some(checks::VOTE_DURABLE));
    }

    #[test]
    fn an_entry_is_on_the_disk_when_it_is_acknowledged() {
        let mut promises = Promises::default();
        assert_eq!(promises.acknowledged(M2, end(9), log(3, 1, 9)), None);
        assert_eq!(
            promises.acknowledged(M2, end(9), log(4, 1, 5)),
            None,
            "truncated in a later term"
        );
        let broken = promises.acknowledged(M2, end(9), log(3, 1, 8));
        assert_eq!(rule(&broken), Some(checks::ACKNOWLEDGED_DURABLE));
        assert_eq!(
            rule(&promises.acknowledged(M2, end(7), log(3, 1, 7))),
            Some(checks::ACKNOWLEDGED_DURABLE)
        );
        let snapshot = LogState { start: 20, ..log(3, 1, 0) };
        assert_eq!(promises.acknowledged(M2, end(15), snapshot), None, "covered by the snapshot");
    }

    #[test]
    fn promises_survive_a_restart() {
        let after = |read: LogState| {
            let mut promises = Promises::default();
            assert_eq!(promises.voted(M2, VOTE, log(3, 1, 9)), None);
            assert_eq!(promises.acknowledged(M2, end(9), log(3, 1, 9)), None);
            assert_eq!(promises.recovered(M2, read), None);
            rule(&promises.takes_part(M2))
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
        promises.starts(M2, intact(log(3, 1, 9)));
        assert_eq!(promises.recovered(M2, log(3, 1, 9)), None);
        for other in [log(3, 1, 8), log(3, 0, 9), LogState { digest: 8, ..log(3, 1, 9) }] {
            promises.starts(M2, intact(log(3, 1, 9)));
            assert_eq!(
                rule(&promises.recovered(M2, other)),
                Some(checks::RECOVERY_WHOLE),
                "{other:?}"
            );
        }
    }

    #[test]
    fn detectable_corruption_is_never_exempt() {
        let mut promises = Promises::default();
        promises.exempt(M2);
        promises.starts(M2, RecoverableLog { log: log(3, 1, 5), is_damaged: true });
        assert_eq!(rule(&promises.recovered(M2, log(3, 1, 5))), Some(checks::RECOVERY_WHOLE));
        promises.starts(M2, intact(log(3, 1, 5)));
        assert_eq!(promises.recovered(M2, log(3, 1, 5)), None, "a torn tail looks like this too");
    }

    #[test]
    fn an_unreliable_disk_is_exempt() {
        let mut promises = Promises::default();
        promises.exempt(M2);
        assert_eq!(promises.voted(M2, VOTE, log(2, 1, 0)), None);
        assert_eq!(promises.acknowledged(M2, end(9), log(3, 1, 8)), None);
        assert_eq!(promises.recovered(M2, log(2, 1, 0)), None);
        assert_eq!(promises.takes_part(M2), None);
    }

    #[test]
    fn a_repaired_disk_must_hold_promises_again() {
        let mut promises = Promises::default();
        promises.exempt(M2);
        assert_eq!(promises.begins_new_log(M2, true), None);
        promises.repaired(M2);
        assert_eq!(rule(&promises.voted(M2, VOTE, log(2, 1, 0))), Some(checks::VOTE_DURABLE));
    }

    #[test]
    fn a_new_wal_clears_the_promises_of_a_damaged_one() {
        let mut promises = Promises::default();
        assert_eq!(promises.voted(M2, VOTE, log(3, 1, 9)), None);
        promises.starts(M2, RecoverableLog { log: log(3, 1, 5), is_damaged: true });
        assert_eq!(promises.begins_new_log(M2, true), None);
        assert_eq!(promises.recovered(M2, log(1, 2, 9)), None);
        assert_eq!(promises.takes_part(M2), None);
        assert_eq!(rule(&promises.begins_new_log(M2, false)), Some(checks::PROMISES_KEPT));
    }

    #[test]
    fn entries_are_applied_one_by_one() {
        let mut promises = Promises::default();
        assert_eq!(promises.applied(M2, 40), None, "the previous applied index is unknown");
        assert_eq!(promises.applied(M2, 41), None);
        assert_eq!(rule(&promises.applied(M2, 43)), Some(checks::APPLIED_IN_ORDER), "a gap");
        assert_eq!(rule(&promises.applied(M2, 43)), Some(checks::APPLIED_IN_ORDER), "a repeat");
        promises.stands(M2, 20);
        assert_eq!(promises.applied(M2, 21), None, "after a restart");
        promises.starts(M2, intact(LogState::default()));
        assert_eq!(promises.applied(M2, 5), None);
    }
}
