//! The invariant checks: takes the members' events and collects violations. It uses no clock and no tasks.

mod agreement;
mod case_counts;
#[cfg(madsim)]
mod epochs;
mod on_disk;

use std::collections::BTreeMap;

use mettle_checker::service::Candidacy;
use mettle_platform::hook::{Fact, RaftEvent};
use mettle_reports::timeline::Leadership;
use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;
use mettle_spec::RunSpec;
use mettle_world::member::Member;

use self::case_counts::checks_of;
use crate::check::promises::Promises;
use crate::check::raft::Raft;
#[cfg(madsim)]
use crate::check::wal_seal::{self, IdleWals};
use crate::check::{Checks, Context, Event, Settings};
use crate::model::Model;
use crate::violation::MaybeViolation;
use crate::violation::Violation;
use crate::wal::LogReader;
use crate::wal::durable::{Damage, Durable};
use crate::wal::log::{EntryId, WalSource};

pub use case_counts::ALWAYS_EXAMINED;

/// Name and checksum of each part of a member's applied state.
type StateParts = Vec<(&'static str, u32)>;

/// The checks that compare a member only with its own disk.
const OF_ONE_MEMBER: [&str; 7] = [
    checks::COPY_STATE,
    checks::COPY_WAL,
    checks::COPY_RESUMES,
    checks::VOTE_DURABLE,
    checks::ACKNOWLEDGED_DURABLE,
    checks::RECOVERY_WHOLE,
    checks::APPLIED_IN_ORDER,
];

/// The state of all invariant checks, built from the events that members have reported.
#[derive(Debug, Default)]
pub struct Rules {
    leader_of: BTreeMap<u64, Member>,
    vote_of: BTreeMap<(Member, u64), u64>,
    committed: BTreeMap<u64, (EntryId, Member)>,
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
    pub(crate) durable: Durable,
    promises: BTreeMap<Member, Promises>,
    raft: Raft,
    checks: Checks,
    pub(crate) settings: Settings,
    pub(crate) model: Model,
    /// Whether members may have different histories, so that each can be compared only with itself.
    is_between_epochs: bool,
    /// The highest index that may have been committed before the epoch began. `None` in the first epoch.
    inherited_index: Option<u64>,
    /// The highest term of the epoch in which a member has campaigned.
    campaign_term: u64,
    #[cfg(madsim)]
    idle: IdleWals,

    pub(crate) cases: Cases,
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
        let takes_precautions = reader.is_some_and(|reader| reader().is_wary());
        let settings = Settings { takes_precautions, ..Settings::default() };
        Rules { durable, settings, ..Rules::default() }
    }

    /// Creates the checks for a run, including those that depend on the plan's settings.
    pub fn of(spec: &RunSpec, reader: Option<LogReader>) -> Rules {
        let mut rules = Rules::new(spec.members, reader);
        rules.durable.replicas = Member::all(spec.members).skip(spec.voters() as usize).collect();
        rules.settings.read(spec);
        let model = Model::of(spec);
        rules.durable.set_voters(&model.voters());
        Rules { arbiter: spec.arbiter().map(Member::of), model, ..rules }
    }

    /// Checks a fact that `member` reports at `now_ns` against earlier facts and the contents of the disks.
    pub fn hear(&mut self, now_ns: u64, member: Member, fact: Fact, media: &dyn WalSource) {
        for check in checks_of(&fact) {
            self.cases.add(check, self.applies(check));
        }
        self.safety(now_ns, member, fact, media);
        // A forced member appends and commits the removal of its peers before Raft starts.
        if matches!(fact, Fact::Applied { .. })
            && let Some(inherited) = self.inherited_index
            && self.committed.is_empty()
        {
            let last = self.durable.log_of(media, member).map_or(0, |log| log.last);
            self.inherited_index = Some(inherited.max(last));
        }
        let broken = match fact {
            Fact::BecameLeader { term } => self.leader(now_ns, member, term),
            Fact::Voted { term, candidate } => self.vote(member, term, candidate),
            Fact::Committed { index, term, crc } => {
                self.commit(member, index, EntryId { term, crc })
            }
            Fact::Applied { index, revision } => self.apply(member, index, revision),
            Fact::Hashed { revision, compact_revision, hash } => {
                self.hash(member, revision, compact_revision, hash)
            }
            Fact::Digested { index, digest } => self.digest(member, index, digest),
            _ => None,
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
        match fact {
            Fact::BecameLeader { term } => drop(self.in_office.insert(member, (term, now_ns))),
            Fact::SteppedDown { .. } => self.end_leadership(member),
            _ => {}
        }
        self.promise(now_ns, member, fact, media);
        self.check(now_ns, member, Event::Fact(fact), media);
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
        self.check(now_ns, member, Event::Raft(talk), media);
    }

    /// Passes an event to each [`Check`](crate::check::Check).
    pub(crate) fn check(
        &mut self,
        now_ns: u64,
        member: Member,
        event: Event<'_>,
        media: &dyn WalSource,
    ) {
        let leader = self.leader_now();
        let Rules { model, settings, durable, cases, .. } = self;
        let mut at = Context { now_ns, member, leader, model, settings, durable, media, cases };
        for (rule, reason) in self.checks.on(event, &mut at, !self.is_between_epochs) {
            self.violations.push(Violation { rule, reason, at_ns: now_ns });
        }
    }

    fn applies(&self, rule: &str) -> bool {
        !self.is_between_epochs || OF_ONE_MEMBER.contains(&rule)
    }

    pub(crate) fn end_leadership(&mut self, member: Member) {
        self.in_office.remove(&member);
    }

    /// Resets a member's per-incarnation state before it starts, and notes the WAL contents that it must recover.
    pub fn starts(&mut self, member: Member, media: &dyn WalSource) {
        self.end_leadership(member);
        self.committed_by.remove(&member);
        self.checks.begin_process(member);
        let promises = self.promises.entry(member).or_default();
        if self.is_between_epochs {
            promises.release();
        }
        if let Some(survived) = self.durable.readable(media, member) {
            promises.starts(survived);
        }
    }

    /// Records that a fault is about to damage a member's disk.
    pub fn disk_damaged(&mut self, member: Member, damage: Damage, media: &dyn WalSource) {
        // Only ongoing damage exempts a member from the checks. The member must detect one-time damage itself.
        self.promises.entry(member).or_default().is_exempt |= damage == Damage::FromNowOn;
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
        self.promises.entry(member).or_default().is_exempt = false;
        self.durable.repaired(member);
    }

    /// Checks that a member's WAL is sealed if it has not grown since the last call. Calls must be over a second apart.
    #[cfg(madsim)]
    pub(crate) fn look_at_tail(&mut self, now_ns: u64, member: Member, media: &dyn WalSource) {
        let Some(tail) = self.durable.tail(media, member) else { return };
        if self.idle.look(member, tail) {
            self.cases.add(checks::IDLE_SEALED, true);
            self.note(now_ns, wal_seal::check_sealed(member, tail));
        }
    }

    /// Runs the end-of-run checks on the final contents of the disks.
    pub fn end(&mut self, now_ns: u64, media: &dyn WalSource) {
        self.check_disks(now_ns, media);
        for member in self.model.members() {
            self.check(now_ns, member, Event::End, media);
        }
    }

    /// Checks that every entry that the epoch has committed is still durable.
    fn check_disks(&mut self, now_ns: u64, media: &dyn WalSource) {
        if !self.is_between_epochs {
            self.cases.add(checks::LAST_LOOK, self.committed.len() as u64);
            let broken = self.durable.at_the_end(media);
            self.note(now_ns, broken);
        }
    }

    pub(crate) fn note(&mut self, at_ns: u64, broken: MaybeViolation) {
        if let Some((rule, reason)) = broken.filter(|(rule, _)| self.applies(rule)) {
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
        // `Durable` counts only a check of its own.
        self.cases.counts().chain(self.durable.cases.counts()).collect()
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
