//! What a member promises is on its disk when it says so, and is still there after a restart.
//!
//! A member promises its term and its vote when it gives the vote, and entries when it tells the
//! leader that its log matches. Each promise is held against the durable bytes at that moment. A
//! member that starts again and has read less than it promised is heard of when it takes part again:
//! a member that notices its loss and refuses has broken nothing. A member may begin a new log, and owes
//! nothing of the old one, when a fault has damaged the old one.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;

use super::durable::Broken;
use crate::member::Member;

/// What a log says, or what a member says that it read from its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LogState {
    /// The term.
    pub term: u64,
    /// Who got the member's vote in that term; 0 for nobody.
    pub vote: u64,
    /// The log begins after this entry.
    pub start: u64,
    /// The last entry.
    pub last: u64,
    /// Over indices, terms and contents of all entries.
    pub digest: u32,
}

/// What the log of a member that is about to start can be read as.
#[derive(Clone, Copy, Debug)]
pub(super) struct Survived {
    pub(super) log: LogState,
    /// Whether more was durable, and a later record still says so.
    pub(super) is_damaged: bool,
}

/// A vote, as it is given.
#[derive(Clone, Copy, Debug)]
pub(super) struct Vote {
    pub(super) term: u64,
    pub(super) candidate: u64,
}

/// Where a log matches that of the leader of a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogEnd {
    pub(super) term: u64,
    pub(super) index: u64,
}

/// What each member promised, and where it stands.
#[derive(Debug, Default)]
pub(super) struct Promises {
    members: BTreeMap<Member, Promise>,
    /// The new logs, and the times that a member took part again with promises from before its start.
    pub(super) cases: Cases,
}

#[derive(Debug, Default)]
struct Promise {
    term: u64,
    vote: u64,
    /// The last entry acknowledged in `acknowledged_term`.
    acknowledged: u64,
    acknowledged_term: u64,
    /// What its log could be read as when it started last.
    survived: Option<Survived>,
    /// What it had forgotten when it started last.
    forgot: Option<String>,
    /// Whether the member had promises to keep at its last start, and has not taken part since.
    is_back: bool,
    /// The next entry that it may apply, if known.
    next: Option<u64>,
    /// Whether a fault has damaged its disk, so that the disk shows less than was written.
    excused: bool,
}

impl Promises {
    fn of(&mut self, member: Member) -> &mut Promise {
        self.members.entry(member).or_default()
    }

    /// A member gave its vote; `durable` is what its disk says.
    pub(super) fn voted(&mut self, member: Member, vote: Vote, durable: LogState) -> Broken {
        let Vote { term, candidate } = vote;
        let LogState { term: durable_term, vote: durable_vote, .. } = durable;
        let promise = self.of(member);
        if term >= promise.term {
            (promise.term, promise.vote) = (term, candidate);
        }
        let kept = durable_term > term || durable_term == term && durable_vote == candidate;
        if kept || promise.excused {
            return None;
        }
        let reason = format!(
            "{member} gave its vote in term {term} to {candidate:016x}, and its disk says term \
             {durable_term} and a vote for {durable_vote:016x}"
        );
        Some((checks::VOTE_DURABLE, reason))
    }

    /// A member told the leader of a term that its log matches up to an entry.
    pub(super) fn acknowledged(
        &mut self,
        member: Member,
        end: LogEnd,
        durable: LogState,
    ) -> Broken {
        let LogEnd { term, index } = end;
        let promise = self.of(member);
        if term > promise.acknowledged_term {
            (promise.acknowledged_term, promise.acknowledged) = (term, index);
        }
        if term == promise.acknowledged_term {
            promise.acknowledged = promise.acknowledged.max(index);
        }
        // Within a term no entry is taken back, not even by an append that comes late.
        let owed = if term == promise.acknowledged_term { promise.acknowledged } else { index };
        // The leader of a later term may have cut the log by now.
        let kept = durable.term > term || durable.last.max(durable.start) >= owed;
        if kept || promise.excused {
            return None;
        }
        let reason = format!(
            "{member} told the leader of term {term} that it has the entries up to {owed}, and its \
             disk has those up to {}",
            durable.last.max(durable.start)
        );
        Some((checks::ACKNOWLEDGED_DURABLE, reason))
    }

    /// A fault damages a member's disk: from now on the disk says nothing of the member's promises.
    pub(super) fn excuse(&mut self, member: Member) {
        self.of(member).excused = true;
    }

    /// The damage to a member's disk is repaired: the disk must hold the member's promises again.
    pub(super) fn repaired(&mut self, member: Member) {
        self.of(member).excused = false;
    }

    /// A member is about to start; `survived` is what its log can be read as.
    pub(super) fn starts(&mut self, member: Member, survived: Survived) {
        let promise = self.of(member);
        promise.survived = Some(survived);
        promise.next = None;
    }

    /// A member has read its log.
    pub(super) fn recovered(&mut self, member: Member, read: LogState) -> Broken {
        let promise = self.of(member);
        let survived = promise.survived.take();
        // Whoever damaged the log: the member can see that it lacks something that it promised.
        if survived.is_some_and(|survived| survived.is_damaged) {
            let reason = format!(
                "{member} read the entries up to {} at its start and went on, and a later record of its \
                 log shows that more had been durable",
                read.last
            );
            return Some((checks::RECOVERY_WHOLE, reason));
        }
        if promise.excused {
            return None;
        }
        promise.forgot = promise.forgotten(read);
        promise.is_back = promise.term > 0 || promise.acknowledged > 0;
        let survived = survived?.log;
        if survived == read {
            return None;
        }
        let told = |log: LogState| {
            format!(
                "term {}, a vote for {:016x}, and entries after {} up to {} ({:08x})",
                log.term, log.vote, log.start, log.last, log.digest
            )
        };
        let reason = format!(
            "{member} read {} at its start, and its log holds {}",
            told(read),
            told(survived)
        );
        Some((checks::RECOVERY_WHOLE, reason))
    }

    /// A member begins a new log; `is_damaged` says whether a fault has damaged the old one.
    pub(super) fn begins_new_log(&mut self, member: Member, is_damaged: bool) -> Broken {
        self.cases.add(checks::PROMISES_KEPT, true);
        let promise = self.of(member);
        *promise = Promise { excused: promise.excused, ..Promise::default() };
        (!is_damaged).then(|| {
            (
                checks::PROMISES_KEPT,
                format!("{member} begins a new log, and no fault has damaged the old one"),
            )
        })
    }

    /// A member takes part: it votes, leads or acknowledges.
    pub(super) fn takes_part(&mut self, member: Member) -> Broken {
        let is_back = std::mem::take(&mut self.of(member).is_back);
        self.cases.add(checks::PROMISES_KEPT, is_back);
        let forgot = self.of(member).forgot.take()?;
        Some((checks::PROMISES_KEPT, format!("{member} takes part again, and {forgot}")))
    }

    /// A member's store stands at an entry: it was opened or replaced.
    pub(super) fn stands(&mut self, member: Member, index: u64) {
        self.of(member).next = Some(index + 1);
    }

    /// A member applied an entry.
    pub(super) fn applied(&mut self, member: Member, index: u64) -> Broken {
        let next = self.of(member).next.replace(index + 1)?;
        (index != next).then(|| {
            let reason = format!("{member} applied entry {index}, and the next one was {next}");
            (checks::APPLIED_IN_ORDER, reason)
        })
    }
}

impl Promise {
    /// What is missing from a log that was read.
    fn forgotten(&self, read: LogState) -> Option<String> {
        let LogState { term, vote, .. } = read;
        if term < self.term {
            return Some(format!("it had voted in term {}, and read term {term}", self.term));
        }
        if term == self.term && self.vote != 0 && vote != self.vote {
            return Some(format!(
                "it had voted for {:016x} in term {term}, and read a vote for {vote:016x}",
                self.vote
            ));
        }
        // In a later term the log may have been cut by the leader of that term.
        let last = read.last.max(read.start);
        if term <= self.acknowledged_term && last < self.acknowledged {
            return Some(format!(
                "it had acknowledged the entries up to {}, and read those up to {last}",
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

    fn whole(log: LogState) -> Survived {
        Survived { log, is_damaged: false }
    }

    const VOTE: Vote = Vote { term: 3, candidate: 1 };

    fn end(index: u64) -> LogEnd {
        LogEnd { term: 3, index }
    }

    fn rule(broken: &Broken) -> Option<&'static str> {
        broken.as_ref().map(|(rule, _)| *rule)
    }

    #[test]
    fn a_vote_is_on_the_disk_when_it_is_given() {
        let mut promises = Promises::default();
        assert_eq!(promises.voted(M2, VOTE, log(3, 1, 0)), None);
        assert_eq!(promises.voted(M2, VOTE, log(4, 0, 0)), None, "a later term came since");
        assert_eq!(rule(&promises.voted(M2, VOTE, log(3, 0, 0))), Some(checks::VOTE_DURABLE));
        assert_eq!(rule(&promises.voted(M2, VOTE, log(2, 1, 0))), Some(checks::VOTE_DURABLE));
    }

    #[test]
    fn an_entry_is_on_the_disk_when_it_is_acknowledged() {
        let mut promises = Promises::default();
        assert_eq!(promises.acknowledged(M2, end(9), log(3, 1, 9)), None);
        assert_eq!(promises.acknowledged(M2, end(9), log(4, 1, 5)), None, "cut by a later leader");
        let broken = promises.acknowledged(M2, end(9), log(3, 1, 8));
        assert_eq!(rule(&broken), Some(checks::ACKNOWLEDGED_DURABLE));
        assert_eq!(
            rule(&promises.acknowledged(M2, end(7), log(3, 1, 7))),
            Some(checks::ACKNOWLEDGED_DURABLE)
        );
        let snapshot = LogState { start: 20, ..log(3, 1, 0) };
        assert_eq!(promises.acknowledged(M2, end(15), snapshot), None, "the state has it");
    }

    #[test]
    fn what_was_promised_is_there_after_a_restart() {
        let after = |read: LogState| {
            let mut promises = Promises::default();
            assert_eq!(promises.voted(M2, VOTE, log(3, 1, 9)), None);
            assert_eq!(promises.acknowledged(M2, end(9), log(3, 1, 9)), None);
            assert_eq!(promises.recovered(M2, read), None);
            rule(&promises.takes_part(M2))
        };
        assert_eq!(after(log(3, 1, 9)), None);
        assert_eq!(after(log(4, 0, 5)), None, "a later leader may have cut it");
        for less in [log(2, 1, 9), log(3, 2, 9), log(3, 1, 8), log(0, 0, 0)] {
            assert_eq!(after(less), Some(checks::PROMISES_KEPT), "{less:?}");
        }
    }

    #[test]
    fn recovery_reads_what_its_log_holds() {
        let mut promises = Promises::default();
        promises.starts(M2, whole(log(3, 1, 9)));
        assert_eq!(promises.recovered(M2, log(3, 1, 9)), None);
        for other in [log(3, 1, 8), log(3, 0, 9), LogState { digest: 8, ..log(3, 1, 9) }] {
            promises.starts(M2, whole(log(3, 1, 9)));
            assert_eq!(
                rule(&promises.recovered(M2, other)),
                Some(checks::RECOVERY_WHOLE),
                "{other:?}"
            );
        }
    }

    #[test]
    fn a_log_that_shows_its_damage_is_refused_by_whomever_it_was_damaged() {
        let mut promises = Promises::default();
        promises.excuse(M2);
        promises.starts(M2, Survived { log: log(3, 1, 5), is_damaged: true });
        assert_eq!(rule(&promises.recovered(M2, log(3, 1, 5))), Some(checks::RECOVERY_WHOLE));
        promises.starts(M2, whole(log(3, 1, 5)));
        assert_eq!(promises.recovered(M2, log(3, 1, 5)), None, "a torn tail looks like this too");
    }

    #[test]
    fn a_damaged_disk_says_nothing_of_promises() {
        let mut promises = Promises::default();
        promises.excuse(M2);
        assert_eq!(promises.voted(M2, VOTE, log(2, 1, 0)), None);
        assert_eq!(promises.acknowledged(M2, end(9), log(3, 1, 8)), None);
        assert_eq!(promises.recovered(M2, log(2, 1, 0)), None);
        assert_eq!(promises.takes_part(M2), None);
    }

    #[test]
    fn a_repaired_disk_must_hold_promises_again() {
        let mut promises = Promises::default();
        promises.excuse(M2);
        assert_eq!(promises.begins_new_log(M2, true), None);
        promises.repaired(M2);
        assert_eq!(rule(&promises.voted(M2, VOTE, log(2, 1, 0))), Some(checks::VOTE_DURABLE));
    }

    #[test]
    fn a_new_log_owes_nothing_of_a_damaged_one() {
        let mut promises = Promises::default();
        assert_eq!(promises.voted(M2, VOTE, log(3, 1, 9)), None);
        promises.starts(M2, Survived { log: log(3, 1, 5), is_damaged: true });
        assert_eq!(promises.begins_new_log(M2, true), None);
        assert_eq!(promises.recovered(M2, log(1, 2, 9)), None);
        assert_eq!(promises.takes_part(M2), None);
        assert_eq!(rule(&promises.begins_new_log(M2, false)), Some(checks::PROMISES_KEPT));
    }

    #[test]
    fn entries_are_applied_one_by_one() {
        let mut promises = Promises::default();
        assert_eq!(promises.applied(M2, 40), None, "nobody knows where it stood");
        assert_eq!(promises.applied(M2, 41), None);
        assert_eq!(rule(&promises.applied(M2, 43)), Some(checks::APPLIED_IN_ORDER), "a gap");
        assert_eq!(rule(&promises.applied(M2, 43)), Some(checks::APPLIED_IN_ORDER), "again");
        promises.stands(M2, 20);
        assert_eq!(promises.applied(M2, 21), None, "after a restart");
        promises.starts(M2, whole(LogState::default()));
        assert_eq!(promises.applied(M2, 5), None);
    }
}
