//! The invariant checks: takes the members' events and collects violations. It uses no clock and no tasks.

mod agreement;
mod on_disk;

use std::collections::BTreeMap;

use mettle_checker::service::Candidacy;
use mettle_reports::timeline::Leadership;
use mettle_scenarios::checks::Cases;
use mettle_scenarios::{Plan, checks};
use mettle_server::probe::{Fact, RaftEvent};

use super::case_counts::checks_of;
use super::committed_config::CommittedConfigs;
use super::config_durability::UnannouncedChanges;
use super::disk_log::{EntryId, WalSource};
use super::disk_precautions::DiskPrecautions;
use super::durable::{Damage, Durable, MaybeViolation};
#[cfg(madsim)]
use super::false_alarms::FaultFreePeriod;
use super::follower_commit::CommitLimits;
use super::follower_retention::FollowerRetention;
use super::leader_disk::LeaderDiskLag;
use super::log_length::LogLength;
use super::promises::Promises;
use super::protocol::ProtocolChecks;
use super::raft::Raft;
use super::timeouts::Timeouts;
#[cfg(madsim)]
use super::wal_seal::{self, IdleWals};
use crate::member::Member;
use crate::outcome::Violation;
use crate::system::LogReader;

/// Name and checksum of each part of a member's applied state.
type StateParts = Vec<(&'static str, u32)>;

/// The state of all invariant checks, built from the events that members have reported.
#[derive(Debug, Default)]
pub struct Rules {
    leader_of: BTreeMap<u64, Member>,
    vote_of: BTreeMap<(Member, u64), u64>,
    committed: BTreeMap<u64, (u64, u32, Member)>,
    applied: BTreeMap<u64, (i64, Member)>,
    applied_by: BTreeMap<Member, (u64, i64)>,
    /// The member that stores no keys, and so has no revision to compare.
    arbiter: Option<Member>,
    /// The last index that each member has reported as committed since it started.
    committed_by: BTreeMap<Member, u64>,
    hashed: BTreeMap<(i64, i64), (u32, Member)>,
    digested: BTreeMap<u64, (u32, Member, StateParts)>,
    /// The checksum of each part of a member's state, held until the member reports the digest of the whole state.
    next_parts: StateParts,
    durable: Durable,
    promises: Promises,
    care: DiskPrecautions,
    raft: Raft,
    office: LeaderDiskLag,
    length: LogLength,
    talks: ProtocolChecks,
    timeouts: Timeouts,
    vouched: CommitLimits,
    goes_by: CommittedConfigs,
    remembered: UnannouncedChanges,
    spared: FollowerRetention,
    #[cfg(madsim)]
    idle: IdleWals,
    #[cfg(madsim)]
    calm: FaultFreePeriod,
    cases: Cases,
    leaders: Vec<Leadership>,
    candidacies: Vec<Candidacy>,
    /// The current leaders, each with its term and the time of its election (ns).
    in_office: BTreeMap<Member, (u64, u64)>,
    violations: Vec<Violation>,
}

impl Rules {
    /// Creates the checks for a cluster of `members` members. Without a WAL reader, the disk checks are disabled.
    pub fn new(members: u32, reader: Option<LogReader>) -> Rules {
        let durable = reader.map(|reader| Durable::new(members, reader)).unwrap_or_default();
        let care = DiskPrecautions::new(reader.is_some_and(|reader| reader().is_wary()));
        Rules { durable, care, ..Rules::default() }
    }

    /// Creates the checks for a run, including those that depend on the plan's timing and faults.
    pub fn of(plan: &Plan, reader: Option<LogReader>) -> Rules {
        let mut rules = Rules::new(plan.members, reader);
        rules.durable.replicas = Member::all(plan.members).skip(plan.voters() as usize).collect();
        Rules {
            arbiter: plan.arbiter().map(Member::of),
            office: LeaderDiskLag::of(plan),
            length: LogLength::of(plan),
            spared: FollowerRetention::of(plan),
            #[cfg(madsim)]
            calm: FaultFreePeriod::of(plan),
            ..rules
        }
    }

    /// Checks a fact that `member` reports at `now_ns` against earlier facts and the contents of the disks.
    pub fn hear(&mut self, now_ns: u64, member: Member, fact: Fact, media: &dyn WalSource) {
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

    /// Checks a Raft event that `member` reports at `now_ns`.
    pub fn talk(
        &mut self,
        now_ns: u64,
        member: Member,
        talk: &RaftEvent<'_>,
        media: &dyn WalSource,
    ) {
        self.candidacy(now_ns, member, talk);
        self.care.talk(member, talk, media);
        let broken = self.talks.hear(member, talk).or(self.spared.hear(now_ns, member, talk));
        self.note(now_ns, broken);
        self.beats(now_ns, member, talk, media);
    }

    /// Checks a probe that `member` reaches at `now_ns`.
    #[cfg(madsim)]
    pub(super) fn reached(&mut self, now_ns: u64, member: Member, probe: &str) {
        let broken = self.calm.reached(now_ns, member, probe);
        self.note(now_ns, broken);
    }

    /// Returns whether a member's WAL durably holds an entry or starts after a snapshot.
    #[cfg(madsim)]
    pub(super) fn holds_a_log(&mut self, member: Member, media: &dyn WalSource) -> bool {
        self.durable.log_of(media, member).is_some_and(|log| log.last > 0)
    }

    /// Resets a member's per-incarnation state before it starts, and notes the WAL contents that it must recover.
    pub fn starts(&mut self, member: Member, media: &dyn WalSource) {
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

    /// Records that a fault is about to damage a member's disk.
    pub fn disk_damaged(&mut self, member: Member, damage: Damage, media: &dyn WalSource) {
        // Only ongoing damage exempts a member from the checks. The member must detect one-time damage itself.
        if damage == Damage::FromNowOn {
            self.promises.exempt(member);
        }
        self.durable.damage(media, member, damage);
    }

    /// Returns the highest index committed so far, or 0.
    pub fn last_committed(&self) -> u64 {
        self.durable.last_committed()
    }

    /// Returns whether a member is an active voter, knows that `index` is committed, and holds that entry durably.
    pub fn has_caught_up(&mut self, member: Member, index: u64, media: &dyn WalSource) -> bool {
        self.committed_by(member) >= index && self.durable.has_caught_up(media, member, index)
    }

    /// Records that a member's disk is fully repaired. All checks apply to it again, and only new damage justifies a
    /// new WAL.
    pub fn disk_repaired(&mut self, member: Member) {
        self.promises.repaired(member);
        self.durable.repaired(member);
    }

    /// Records whether a member counts toward quorums: false just before its removal, true once it is a voter.
    #[cfg(madsim)]
    pub(super) fn has_vote(&mut self, member: Member, has_vote: bool) {
        self.durable.has_vote(member, has_vote);
    }

    /// Checks that a member's WAL is sealed if it has not grown since the last call. Calls must be over a second apart.
    #[cfg(madsim)]
    pub(super) fn look_at_tail(&mut self, now_ns: u64, member: Member, media: &dyn WalSource) {
        let Some(tail) = self.durable.tail(media, member) else { return };
        if self.idle.look(member, tail) {
            self.cases.add(checks::IDLE_SEALED, true);
            self.note(now_ns, wal_seal::check_sealed(member, tail));
        }
    }

    /// Runs the end-of-run checks on the final contents of the disks.
    pub fn end(&mut self, now_ns: u64, media: &dyn WalSource) {
        self.cases.add(checks::LAST_LOOK, self.committed.len() as u64);
        let broken = self.durable.at_the_end(media);
        self.note(now_ns, broken);
        let logs = self.durable.logs();
        self.cases
            .add(checks::LOGS_CUT, if self.length.is_enabled() { logs.len() as u64 } else { 0 });
        for (member, log) in logs {
            let broken = self.length.at_the_end(member, log);
            self.note(now_ns, broken);
        }
    }

    fn note(&mut self, at_ns: u64, broken: MaybeViolation) {
        if let Some((rule, reason)) = broken {
            self.violations.push(Violation { rule, reason, at_ns });
        }
    }

    /// Returns the leader of the highest term so far. It may have stepped down or crashed since.
    pub fn leader_now(&self) -> Option<Member> {
        self.leader_of.last_key_value().map(|(_, member)| *member)
    }

    /// Returns the members that consider themselves leader, each with its term and the time of its election (ns).
    pub fn in_office(&self) -> &BTreeMap<Member, (u64, u64)> {
        &self.in_office
    }

    /// Returns the highest index that a member has reported as committed since it last started, or 0.
    pub fn committed_by(&self, member: Member) -> u64 {
        self.committed_by.get(&member).copied().unwrap_or_default()
    }

    /// Returns the index of the last entry that a member applied, and the resulting revision.
    pub fn applied_by(&self, member: Member) -> Option<(u64, i64)> {
        self.applied_by.get(&member).copied()
    }

    /// Returns the number of elections won so far.
    pub fn leader_changes(&self) -> u64 {
        self.leaders.len() as u64
    }

    /// Returns how many times each check was evaluated in a situation where it could have failed.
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

    /// Takes the record of which candidate started each term.
    pub fn take_candidacies(&mut self) -> Vec<Candidacy> {
        std::mem::take(&mut self.candidacies)
    }

    /// Takes the elections and the violations recorded so far.
    pub fn take(&mut self) -> (Vec<Leadership>, Vec<Violation>) {
        (std::mem::take(&mut self.leaders), std::mem::take(&mut self.violations))
    }
}

#[cfg(test)]
mod tests;
