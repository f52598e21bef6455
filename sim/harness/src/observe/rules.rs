//! The rules that hold at every instant: facts in, violations out, apart from time and tasks.

mod on_disk;
mod said;

use std::collections::BTreeMap;

use mettle_checker::service::Candidacy;
use mettle_reports::timeline::Leadership;
use mettle_scenarios::checks::Cases;
use mettle_scenarios::{Plan, checks};
use mettle_server::probe::{Fact, Talk};

#[cfg(madsim)]
use super::calm::Calm;
use super::care::Care;
use super::disk_log::{EntryId, Media};
use super::durable::{Broken, Damage, Durable};
use super::examined::checks_of;
use super::goes_by::GoesBy;
#[cfg(madsim)]
use super::idle::{self, Idle};
use super::length::Length;
use super::office::Office;
use super::promises::Promises;
use super::raft::Raft;
use super::remembered::Remembered;
use super::spared::Spared;
use super::talks::Talks;
use super::timeouts::Timeouts;
use super::vouched::Vouched;
use crate::member::Member;
use crate::outcome::Violation;
use crate::system::LogReader;

/// Name and checksum of each part of a state.
type StateParts = Vec<(&'static str, u32)>;

/// What members have said so far.
#[derive(Debug, Default)]
pub struct Rules {
    leader_of: BTreeMap<u64, Member>,
    vote_of: BTreeMap<(Member, u64), u64>,
    committed: BTreeMap<u64, (u64, u32, Member)>,
    applied: BTreeMap<u64, (i64, Member)>,
    applied_by: BTreeMap<Member, (u64, i64)>,
    /// Up to where each member has known entries to be committed since it started.
    committed_by: BTreeMap<Member, u64>,
    hashed: BTreeMap<(i64, i64), (u32, Member)>,
    digested: BTreeMap<u64, (u32, Member, StateParts)>,
    /// The parts of the state whose digest comes next.
    next_parts: StateParts,
    durable: Durable,
    promises: Promises,
    care: Care,
    raft: Raft,
    office: Office,
    length: Length,
    talks: Talks,
    timeouts: Timeouts,
    vouched: Vouched,
    goes_by: GoesBy,
    remembered: Remembered,
    spared: Spared,
    #[cfg(madsim)]
    idle: Idle,
    #[cfg(madsim)]
    calm: Calm,
    cases: Cases,
    leaders: Vec<Leadership>,
    candidacies: Vec<Candidacy>,
    /// Who leads, in which term, and since when.
    in_office: BTreeMap<Member, (u64, u64)>,
    violations: Vec<Violation>,
}

impl Rules {
    /// The rules of a cluster of so many members. Without a reader of their logs nothing is asked of
    /// the disks.
    pub fn new(members: u32, reader: Option<LogReader>) -> Rules {
        let durable = reader.map(|reader| Durable::new(members, reader)).unwrap_or_default();
        let care = Care::new(reader.is_some_and(|reader| reader().is_wary()));
        Rules { durable, care, ..Rules::default() }
    }

    /// The rules of a run, those included that depend on its times and faults.
    pub fn of(plan: &Plan, reader: Option<LogReader>) -> Rules {
        Rules {
            office: Office::of(plan),
            length: Length::of(plan),
            spared: Spared::of(plan),
            #[cfg(madsim)]
            calm: Calm::of(plan),
            ..Rules::new(plan.members, reader)
        }
    }

    /// Takes in what `member` says at `now_ns`, and holds it against what lies on the disks.
    pub fn hear(&mut self, now_ns: u64, member: Member, fact: Fact, media: &dyn Media) {
        for check in checks_of(&fact) {
            self.cases.add(check, true);
        }
        self.safety(now_ns, member, fact, media);
        let broken = match fact {
            Fact::BecameLeader { term } => self.leader(now_ns, member, term),
            Fact::Voted { term, candidate } => self.vote(member, term, candidate),
            Fact::Committed { index, term, crc } => self.commit(member, index, term, crc),
            Fact::Applied { index, revision } => self.apply(member, index, revision),
            Fact::Hashed { revision, compact_revision, hash } => {
                self.hash(member, revision, compact_revision, hash)
            }
            Fact::Digested { index, digest } => self.digest(member, index, digest),
            Fact::Waits { ticks, timeout_ticks } => {
                self.timeouts.drawn(member, ticks, timeout_ticks)
            }
            Fact::Acknowledged { .. }
            | Fact::Vouched { .. }
            | Fact::ChangesMembers { .. }
            | Fact::GoesBy { .. }
            | Fact::Recovered { .. }
            | Fact::SteppedDown { .. }
            | Fact::BeginsNewLog
            | Fact::StandsAt { .. }
            | Fact::Other { .. } => None,
        };
        self.note(now_ns, broken);
        let broken = match fact {
            Fact::Committed { index, term, crc } => {
                self.durable.committed(media, index, EntryId { term, crc })
            }
            Fact::Applied { index, .. } => self.durable.applied(media, member, index),
            _ => None,
        };
        self.note(now_ns, broken);
        let broken = self.goes_by.hear(member, fact);
        self.note(now_ns, broken);
        let broken = self.vouched.hear(member, fact);
        self.note(now_ns, broken);
        self.lead(now_ns, member, fact, media);
        self.promise(now_ns, member, fact, media);
        let broken = self.care.hear(member, fact, self.durable.is_damaged(member), media);
        self.note(now_ns, broken);
    }

    /// Takes in what happens in the consensus of `member` at `now_ns`.
    pub fn talk(&mut self, now_ns: u64, member: Member, talk: &Talk<'_>, media: &dyn Media) {
        self.candidacy(now_ns, member, talk);
        self.care.talk(member, talk, media);
        let broken = self.talks.hear(member, talk).or(self.spared.hear(now_ns, member, talk));
        self.note(now_ns, broken);
        self.beats(now_ns, member, talk, media);
    }

    /// Takes in that `member` has reached a probe at `now_ns`.
    #[cfg(madsim)]
    pub(super) fn reached(&mut self, now_ns: u64, member: Member, probe: &str) {
        let broken = self.calm.reached(now_ns, member, probe);
        self.note(now_ns, broken);
    }

    /// Whether a member's log holds an entry durably, or stands after some.
    #[cfg(madsim)]
    pub(super) fn holds_a_log(&mut self, member: Member, media: &dyn Media) -> bool {
        self.durable.log_of(media, member).is_some_and(|log| log.last > 0)
    }

    /// A member is about to start.
    pub fn starts(&mut self, member: Member, media: &dyn Media) {
        self.in_office.remove(&member);
        self.committed_by.remove(&member);
        self.vouched.starts(member);
        self.remembered.starts(member);
        self.talks.starts(member);
        self.care.starts(member);
        if let Some(survived) = self.durable.readable(media, member) {
            self.promises.starts(member, survived);
        }
    }

    /// A fault is about to damage a member's disk.
    pub fn disk_damaged(&mut self, member: Member, damage: Damage, media: &dyn Media) {
        // A disk that was replaced is the member's to notice.
        if damage == Damage::FromNowOn {
            self.promises.excuse(member);
        }
        self.durable.damage(media, member, damage);
    }

    /// The highest committed index so far; 0 for none.
    pub fn last_committed(&self) -> u64 {
        self.durable.last_committed()
    }

    /// Whether a member's present process takes part, knows that `index` is committed, and holds the entry durably.
    pub fn has_caught_up(&mut self, member: Member, index: u64, media: &dyn Media) -> bool {
        self.committed_by(member) >= index && self.durable.has_caught_up(media, member, index)
    }

    /// All damage to a member's disk is repaired: every rule applies again, and a new log needs new damage.
    pub fn disk_repaired(&mut self, member: Member) {
        self.promises.repaired(member);
        self.durable.repaired(member);
    }

    /// An operator is about to take a member out of the cluster, or has seen that a member votes.
    #[cfg(madsim)]
    pub(super) fn has_vote(&mut self, member: Member, has_vote: bool) {
        self.durable.has_vote(member, has_vote);
    }

    /// Looks where a member's log ends, more than a second after the last look.
    #[cfg(madsim)]
    pub(super) fn look_at_tail(&mut self, now_ns: u64, member: Member, media: &dyn Media) {
        let Some(tail) = self.durable.tail(media, member) else { return };
        if self.idle.look(member, tail) {
            self.cases.add(checks::IDLE_SEALED, true);
            self.note(now_ns, idle::judge(member, tail));
        }
    }

    /// The run is over, and the disks are what they will be.
    pub fn end(&mut self, now_ns: u64, media: &dyn Media) {
        self.cases.add(checks::LAST_LOOK, self.committed.len() as u64);
        let broken = self.durable.at_the_end(media);
        self.note(now_ns, broken);
        let logs = self.durable.logs();
        self.cases
            .add(checks::LOGS_CUT, if self.length.is_judged() { logs.len() as u64 } else { 0 });
        for (member, log) in logs {
            let broken = self.length.at_the_end(member, log);
            self.note(now_ns, broken);
        }
    }

    fn note(&mut self, at_ns: u64, broken: Broken) {
        if let Some((rule, reason)) = broken {
            self.violations.push(Violation { rule, reason, at_ns });
        }
    }

    /// The member that became leader in the highest term.
    pub fn leader_now(&self) -> Option<Member> {
        self.leader_of.last_key_value().map(|(_, member)| *member)
    }

    /// The members that lead, each with its term and the time since which it leads it (ns).
    pub fn in_office(&self) -> &BTreeMap<Member, (u64, u64)> {
        &self.in_office
    }

    /// The last entry that a member has known to be committed since it started; 0 for none.
    pub fn committed_by(&self, member: Member) -> u64 {
        self.committed_by.get(&member).copied().unwrap_or_default()
    }

    /// What a member applied last: index and revision.
    pub fn applied_by(&self, member: Member) -> Option<(u64, i64)> {
        self.applied_by.get(&member).copied()
    }

    /// How often a member became leader, up to now.
    pub fn leader_changes(&self) -> u64 {
        self.leaders.len() as u64
    }

    /// How much each rule looked at.
    pub fn examined(&self) -> BTreeMap<&'static str, u64> {
        let all = [
            &self.cases,
            &self.durable.cases,
            &self.promises.cases,
            &self.care.cases,
            &self.talks.cases,
            &self.remembered.cases,
            &self.spared.cases,
            #[cfg(madsim)]
            &self.calm.cases,
        ];
        all.into_iter().flat_map(Cases::counts).collect()
    }

    /// Hands over who began each term.
    pub fn take_candidacies(&mut self) -> Vec<Candidacy> {
        std::mem::take(&mut self.candidacies)
    }

    /// Hands over what was collected.
    pub fn take(&mut self) -> (Vec<Leadership>, Vec<Violation>) {
        (std::mem::take(&mut self.leaders), std::mem::take(&mut self.violations))
    }
}

#[cfg(test)]
mod tests;
