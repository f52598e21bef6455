//! The invariant checks: takes the members' events and collects violations. It uses no clock and no tasks.

mod dispatch;
#[cfg(madsim)]
mod epochs;

use std::collections::BTreeMap;

use crate::spec::RunSpec;
use mettle_checker::service::Candidacy;
use mettle_platform::hook::{Fact, RaftEvent, StorageEvent};
use mettle_reports::timeline::Leadership;
use mettle_scenarios::checks::Cases;
use mettle_scenarios::{Plan, checks};
use mettle_world::member::Member;

pub(crate) use self::dispatch::Checks;
use crate::check::{Context, Event, Settings, Work};
use crate::model::Model;
use crate::status::history::History;
use crate::violation::Violation;
use crate::wal::{Damage, Durable, LogReader, WalSource};

/// The checks that are exercised in every run, even a short one with one member.
pub const ALWAYS_EXAMINED: [&str; 6] = [
    checks::ONE_LEADER,
    checks::COMMITTED_EQUAL,
    checks::COMMITTED_DURABLE,
    checks::APPLIED_COMMITTED,
    checks::APPLIED_DURABLE,
    checks::LAST_LOOK,
];

/// The state of all invariant checks, built from the events that members have reported.
#[derive(Debug, Default)]
pub struct Rules {
    pub(crate) checks: Checks,
    pub(crate) history: History,
    pub(crate) durable: Durable,
    pub(crate) settings: Settings,
    pub(crate) model: Model,
    /// Whether members may have different histories, so that each can be compared only with itself.
    is_between_epochs: bool,
    /// The time of the latest event (ns).
    pub(crate) now_ns: u64,
    cases: Cases,
    pub(crate) violations: Vec<Violation>,
}

impl Rules {
    /// Creates the checks for a cluster of `members` members. Without a WAL reader, the disk checks are disabled.
    pub fn new(members: u32, reader: Option<LogReader>) -> Rules {
        let durable = reader.map(|reader| Durable::new(members, reader)).unwrap_or_default();
        let takes_precautions = reader.is_some_and(|reader| reader().is_wary());
        let settings = Settings { takes_precautions, ..Settings::default() };
        Rules { model: durable.model.clone(), durable, settings, ..Rules::default() }
    }

    /// Creates the checks for a run, including those that depend on the plan's settings.
    pub fn of(plan: &Plan, reader: Option<LogReader>) -> Rules {
        Rules::for_run(&plan.into(), reader)
    }

    pub(crate) fn for_run(spec: &RunSpec, reader: Option<LogReader>) -> Rules {
        let mut rules = Rules::new(spec.members, reader);
        rules.durable.replicas = Member::all(spec.members).skip(spec.voters() as usize).collect();
        rules.settings.read(spec);
        let model = Model::of(spec);
        rules.durable.set_voters(&model.voters());
        rules.history.arbiter = spec.arbiter().map(Member::of);
        rules.durable.model = model.clone();
        Rules { model, ..rules }
    }

    /// Checks a fact that `member` reports at `now_ns` against earlier facts and the contents of the disks.
    pub fn hear(&mut self, now_ns: u64, member: Member, fact: Fact, media: &dyn WalSource) {
        self.history.record(now_ns, member, fact, &mut self.durable);
        if matches!(fact, Fact::BecameLeader { .. })
            && self.history.outsiders.get(&member) == Some(&true)
        {
            self.model.set_contested(true, now_ns);
        }
        self.check(now_ns, member, Event::Fact(fact), media);
        if matches!(fact, Fact::Digested { .. }) {
            self.history.state_parts.clear();
            self.history.state_keys = None;
        }
    }

    /// Stores the checksum of each part of a member's state, so that a digest mismatch can name the differing parts.
    pub fn state_parts(&mut self, parts: &[(&'static str, u32)]) {
        parts.clone_into(&mut self.history.state_parts);
    }

    /// Stores the keys of that state, so that a mismatch can name one.
    pub fn state_keys(&mut self, keys: mettle_platform::hook::KeyDigests) {
        self.history.state_keys = Some(keys);
    }

    /// Checks a Raft event that `member` reports at `now_ns`.
    pub fn raft_event(
        &mut self,
        now_ns: u64,
        member: Member,
        event: &RaftEvent<'_>,
        media: &dyn WalSource,
    ) {
        self.history.candidacy(now_ns, member, event);
        self.check(now_ns, member, Event::Raft(event), media);
    }

    /// Passes an event to each [`Check`](crate::check::Check).
    pub(crate) fn check(
        &mut self,
        now_ns: u64,
        member: Member,
        event: Event<'_>,
        media: &dyn WalSource,
    ) {
        let work = self.check_from(0, now_ns, member, event, media);
        assert!(work.is_none(), "only a probe or a storage event allows unlocked work");
    }

    /// See [`Checks::on`].
    pub(crate) fn check_from(
        &mut self,
        first: usize,
        now_ns: u64,
        member: Member,
        event: Event<'_>,
        media: &dyn WalSource,
    ) -> Option<(Work, usize)> {
        self.now_ns = now_ns;
        let is_of_member = !matches!(event, Event::EpochBegins | Event::EpochEnds | Event::RunEnds);
        let is_outside = is_of_member && self.history.outsiders.contains_key(&member);
        if let Event::Storage(StorageEvent::Submitted { token: 0, entries: [.., last], .. }) = event
            && !is_outside
        {
            self.history.starts_with(last.0);
        }
        let mut at = Context {
            now_ns,
            member,
            leader: self.leader_now(),
            in_epoch: !self.is_between_epochs && !is_outside,
            history: &self.history,
            model: &self.model,
            settings: &self.settings,
            durable: &mut self.durable,
            media,
            subject: is_of_member.then_some(member),
            cases: &mut self.cases,
            violations: &mut self.violations,
            unlocked: None,
        };
        self.checks.on(first, event, &mut at)
    }

    /// Resets a member's per-incarnation state before it starts, and notes the WAL contents that it must recover.
    pub fn starts(&mut self, member: Member, media: &dyn WalSource) {
        self.history.in_office.remove(&member);
        self.history.committed_by.remove(&member);
        self.checks.begin_process(member);
        self.check(self.now_ns, member, Event::Starts, media);
    }

    /// Records that a fault is about to damage a member's disk.
    pub fn disk_damaged(&mut self, member: Member, damage: Damage, media: &dyn WalSource) {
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
        self.durable.repaired(member);
    }

    /// Runs the end-of-run checks on the final contents of the disks.
    pub fn end(&mut self, now_ns: u64, media: &dyn WalSource) {
        self.check(now_ns, Member::first(), Event::RunEnds, media);
        self.check_epoch_end(now_ns, media);
        for member in self.model.members() {
            self.check(now_ns, member, Event::End, media);
        }
    }

    fn check_epoch_end(&mut self, now_ns: u64, media: &dyn WalSource) {
        if !self.is_between_epochs {
            self.check(now_ns, Member::first(), Event::EpochEnds, media);
        }
    }

    /// Returns the leader of the highest term so far. It may have stepped down or crashed since.
    pub(crate) fn leader_now(&self) -> Option<Member> {
        self.history.leader_of.last_key_value().map(|(_, member)| *member)
    }

    /// Returns the members that consider themselves leader, each with its term and the time of its election (ns).
    pub fn in_office(&self) -> &BTreeMap<Member, (u64, u64)> {
        &self.history.in_office
    }

    /// Returns the highest index that a member has reported as committed since it last started, or 0.
    pub fn committed_by(&self, member: Member) -> u64 {
        self.history.committed_by.get(&member).copied().unwrap_or_default()
    }

    /// Returns the index of the last entry that a member applied, and the resulting revision.
    pub fn applied_by(&self, member: Member) -> Option<(u64, i64)> {
        self.history.applied_by.get(&member).copied()
    }

    /// Returns the number of elections won so far.
    pub fn leader_changes(&self) -> u64 {
        self.history.leaders.len() as u64
    }

    /// Returns how many times each check was evaluated in a situation where it could have failed.
    pub fn examined(&self) -> BTreeMap<&'static str, u64> {
        self.cases.counts().collect()
    }

    /// Takes the record of which candidate started each term.
    pub fn take_candidacies(&mut self) -> Vec<Candidacy> {
        std::mem::take(&mut self.history.candidacies)
    }

    /// Takes the elections and the violations recorded so far.
    pub fn take(&mut self) -> (Vec<Leadership>, Vec<Violation>) {
        (std::mem::take(&mut self.history.leaders), std::mem::take(&mut self.violations))
    }
}

#[cfg(test)]
mod tests;
