//! Checks that committed entries soon reach the leader's own disk, so that a leader with a stalled disk steps down.
//!
//! Heartbeats need no disk, so such a leader could otherwise lead forever while writes sent to it hang.

use std::collections::BTreeMap;

use mettle_excuses::{Excuse, table};
use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::model::Impairment;
use crate::violation::{MaybeViolation, report_if};

/// Election timeouts for which a leader's disk may lack a committed entry. The leader should step down one timeout
/// after its followers get ahead. The rest allows for slow ticks and for a disk that had just made progress.
const TIMEOUTS: u64 = 4;

/// The committed entries that the leader's disk lacks, and since when.
#[derive(Debug, Default)]
struct LeaderDiskLag {
    /// How long the leader's disk may lack a committed entry (ns).
    limit_ns: u64,
    leader: Option<(Member, u64)>,
    /// The commit time of each entry that the leader's disk lacks, by index.
    lacks: BTreeMap<u64, u64>,
}

impl LeaderDiskLag {
    /// Records a new leader.
    fn leads(&mut self, now_ns: u64, member: Member) {
        self.leader = Some((member, now_ns));
        self.lacks.clear();
    }

    /// Records the commit of `index`, and checks the lag of the leader's disk, which holds the log up to `last`.
    fn committed(&mut self, now_ns: u64, index: u64, last: u64) -> MaybeViolation {
        let (limit_ns, (leader, since_ns)) = (self.limit_ns, self.leader?);
        self.lacks.entry(index).or_insert(now_ns);
        self.lacks = self.lacks.split_off(&(last + 1));
        let (lacked, committed_ns) = self.lacks.first_key_value()?;
        let lacks_ns = now_ns - since_ns.max(*committed_ns);
        report_if(lacks_ns > limit_ns, checks::LEADER_WRITES, || {
            format!(
                "{leader} is still leader although entry {lacked}, committed {} ms ago, is not on its disk",
                lacks_ns / 1_000_000
            )
        })
    }
}

/// A leader that is only slow still makes progress, and need not step down.
fn is_slow(at: &Context<'_>, leader: Member, since_ns: u64) -> bool {
    let excuses = |excuse: &Excuse, kinds: &[Impairment]| {
        at.model.excuses_rule(excuse, kinds, (leader, since_ns..=at.now_ns), checks::LEADER_WRITES)
    };
    excuses(&table::LATE_TIMERS, Impairment::LATE_TIMERS)
        || excuses(&table::SLOW_DISK, &[Impairment::SlowDisk])
}

register!(LeaderDiskLag, Epoch, rank = 230);

impl Check for LeaderDiskLag {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let (Event::Fact(fact), leader) = (event, at.leader?) else { return None };
        self.limit_ns = TIMEOUTS * at.settings.election_ns;
        match fact {
            Fact::BecameLeader { .. } if at.member == leader => self.leads(at.now_ns, leader),
            Fact::Committed { index, .. }
                if self.limit_ns > 0
                    && !at.durable.excuses_unreliable(leader, checks::LEADER_WRITES) =>
            {
                let since_ns = self.leader.map(|(_, since_ns)| since_ns);
                if since_ns.is_some_and(|ns| !is_slow(at, leader, ns)) {
                    let log = at.durable.log_of(at.media, leader)?;
                    at.cases.add(checks::LEADER_WRITES, true);
                    return self.committed(at.now_ns, index, log.last.max(log.start));
                }
                self.leads(at.now_ns, leader);
            }
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, M1, M2, rule};

    #[test]
    fn a_leader_that_writes_nothing_for_long_is_found() {
        let office = || {
            let mut office = LeaderDiskLag { limit_ns: 100, ..LeaderDiskLag::default() };
            office.leads(1000, Member::new(2));
            assert_eq!(office.committed(1010, 7, 6), None);
            office
        };
        assert_eq!(rule(office().committed(1110, 8, 6)), None);
        assert_eq!(rule(office().committed(1111, 8, 6)), Some(checks::LEADER_WRITES));
        assert_eq!(rule(office().committed(1111, 8, 7)), None, "the leader wrote entry 7");
        let mut next = office();
        next.leads(1050, Member::new(1));
        assert_eq!(rule(next.committed(1111, 8, 6)), None, "the leader changed");
    }

    #[test]
    fn only_the_leaders_own_slow_disk_excuses_its_lag() {
        let outcome = |member, impairment| {
            let mut run = Fixture::of::<LeaderDiskLag>();
            run.rules.settings.election_ns = 10;
            run.rules.model.impair(member, impairment, 0);
            let commit = |index| Fact::Committed { index, term: 1, crc: 0 };
            run.facts(&[Fact::BecameLeader { term: 1 }, commit(1)]);
            run.now_ns = 100;
            (run.facts(&[commit(2)]).len(), run.rules.model.excuses().of(&table::SLOW_DISK))
        };
        assert_eq!(outcome(M1, Impairment::SlowDisk), (0, 2));
        assert_eq!(outcome(M2, Impairment::SlowDisk), (1, 0));
        assert_eq!(outcome(M1, Impairment::FaultyDisk), (1, 0));
    }
}
