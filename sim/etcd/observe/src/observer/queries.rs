//! The observer's interface to the rest of the harness: notifications of planned actions, and queries about members.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use madsim::task::NodeId;
use mettle_reports::timeline::Message;
use mettle_scenarios::fault::{MemberState, Trigger};
use mettle_world::member::Member;
use mettle_world::sabotaged;
use tokio::sync::oneshot;

use super::{Observer, Trap, enters, wake};
use crate::check::{Event, IdlePeriod, ReportedFact};
use crate::rules::Rules;
use crate::status::{Replaced, StatusTracker};
use crate::violation::Violation;
use crate::wait::RunEvent;
use crate::wal::Damage;

impl Observer {
    /// Registers a member's simulator node and its Raft member id.
    pub fn introduce(&self, node: NodeId, member: Member, id: u64) {
        let mut state = self.state();
        state.members.insert(node, member);
        state.standings.name(id, member);
    }

    /// Returns the last status that each member reported.
    pub fn standings(&self) -> StatusTracker {
        self.state().standings.clone()
    }

    /// Makes members report their resource usage from now on.
    pub fn ask_what_is_left(&self) {
        self.0.reports_status.store(true, Ordering::Relaxed);
    }

    /// Checks that these members' WALs are sealed if they are idle. Calls must be more than a second apart.
    pub fn look_at_tails(&self, members: &[Member]) {
        for member in members {
            self.check(*member, Event::Idle);
        }
    }

    /// Examines a member after the idle period. The violation is not recorded, because the member may still settle.
    pub fn unsettled(&self, member: Member, period: IdlePeriod) -> Option<Violation> {
        let (environment, rules) = (&self.0.environment, &mut self.state().rules);
        let recorded = rules.violations.len();
        rules.check(environment.now_ns(), member, Event::Settles(period), &environment.disk);
        rules.violations.drain(recorded..).next()
    }

    /// Takes the Raft messages recorded so far.
    pub fn take_messages(&self) -> Vec<Message> {
        self.state().messages.take()
    }

    /// Registers a fault to trigger at a probe.
    pub fn set_trap(&self, trap: Trap) {
        self.state().traps.push(trap);
    }

    /// Returns a receiver that completes at the next occurrence of an event.
    pub fn wait_for(&self, happening: RunEvent) -> oneshot::Receiver<()> {
        self.state().waits.add(happening)
    }

    /// Returns a receiver that completes when a fault's trigger occurs, after `skip` earlier occurrences.
    pub fn wait_for_trigger(
        &self,
        fault: u32,
        trigger: Trigger,
        skip: u64,
    ) -> oneshot::Receiver<()> {
        self.state().waits.add_trigger(fault, trigger, skip)
    }

    /// Returns the member that raised a fault's trigger, if one did.
    pub fn raised_by(&self, fault: u32) -> Option<Member> {
        self.state().waits.raised_by(fault)
    }

    /// Returns the states that at least one of these members is in.
    pub fn states_of(&self, members: &[Member]) -> Vec<MemberState> {
        let mut known = self.state();
        let holds =
            |state: &MemberState| members.iter().any(|it| known.of(*it).states.current.has(*state));
        MemberState::ALL.into_iter().map(|(state, ..)| state).filter(holds).collect()
    }

    /// Wakes the tasks that wait for this event.
    pub fn happened(&self, happening: &RunEvent) {
        wake(self.state(), None, |waited| waited == happening);
    }

    /// Returns whether a member's WAL durably holds an entry or starts after a snapshot.
    pub fn holds_a_log(&self, member: Member) -> bool {
        if self.0.is_polled {
            return self.began_since(member, 0).is_some();
        }
        let log = self.state().rules.durable.log_of(&self.0.environment.disk, member);
        log.is_some_and(|log| log.last > 0)
    }

    /// Returns the term that is durable on a member's disk, or `None` if it is unknown or the disk is damaged.
    pub fn durable_term(&self, member: Member) -> Option<u64> {
        self.state().rules.durable.term_of(&self.0.environment.disk, member)
    }

    /// Records that a fault is about to damage a member's disk.
    pub fn disk_damaged(&self, member: Member, damage: Damage) {
        let mut state = self.state();
        state.rules.disk_damaged(member, damage, &self.0.environment.disk);
        state.of(member).replacements.log_damaged();
    }

    /// Returns whether a member's WAL has been damaged or replaced, and is not repaired yet.
    pub fn has_damaged_wal(&self, member: Member) -> bool {
        self.state().rules.durable.is_damaged(member)
    }

    /// Returns whether a member has replaced its WAL or its state in a process that started at or after `since_ns`.
    pub fn replaced_since(&self, member: Member, since_ns: u64) -> Replaced {
        self.state().of(member).replacements.since(since_ns)
    }

    /// Returns the highest index committed so far, or 0.
    pub fn last_committed(&self) -> u64 {
        self.state().rules.last_committed()
    }

    /// Returns whether a member is an active voter that durably holds the committed entries up to `index`.
    pub fn has_caught_up(&self, member: Member, index: u64) -> bool {
        self.state().rules.has_caught_up(member, index, &self.0.environment.disk)
    }

    /// Records that all damage to a member's disk has been repaired.
    pub fn disk_repaired(&self, member: Member) {
        self.state().rules.disk_repaired(member);
        self.state().rules.history.repaired_ns.insert(member, self.0.environment.now_ns());
    }

    /// Records whether a member counts toward quorums: false just before its removal, true once it is a voter.
    pub fn has_vote(&self, member: Member, has_vote: bool) {
        self.state().rules.durable.has_vote(member, has_vote);
    }

    /// Returns the leader of the highest term so far. It may have stepped down or crashed since.
    pub fn leader(&self) -> Option<Member> {
        self.state().rules.leader_now()
    }

    /// Returns the members of the epoch that consider themselves leader, each with its term and the time of its election (ns).
    pub fn in_office(&self) -> BTreeMap<Member, (u64, u64)> {
        let mut leaders = self.state().rules.in_office().clone();
        leaders.retain(|member, _| !self.0.model.is_outside(*member));
        leaders
    }

    /// Returns the highest index that a member has reported as committed since it last started, or 0.
    pub fn committed_by(&self, member: Member) -> u64 {
        self.state().rules.committed_by(member)
    }

    /// Returns the number of elections won so far.
    pub fn leader_changes(&self) -> u64 {
        self.state().rules.leader_changes()
    }

    /// Returns whether any member, of any history, was elected in this period (ns).
    pub fn has_elected(&self, period: &std::ops::Range<u64>) -> bool {
        self.state().elections_ns.iter().any(|at_ns| period.contains(at_ns))
    }

    /// Records that a member is about to start, and notes the WAL contents that it must recover.
    pub fn starts(&self, member: Member) {
        let mut state = self.state();
        state.rules.now_ns = self.0.environment.now_ns();
        state.rules.starts(member, &self.0.environment.disk);
        state.standings.starts(member);
        state.of(member).started.push(self.0.environment.now_ns());
        state.of(member).replacements.starts(self.0.environment.now_ns());
        let entered = state.of(member).states.starts();
        wake(state, Some(member), |waited| enters(waited, entered));
    }

    /// Records that a member's server has ended, so it is no longer a leader.
    pub fn end_leadership(&self, member: Member) {
        self.state().rules.history.in_office.remove(&member);
    }

    /// Sets the boot number of a member that has just started. A cancelled restart skips a number.
    pub fn set_boot(&self, member: Member, boot: u64) {
        self.state().standings.boots.insert(member, boot as u32);
    }

    /// Returns the first time at or after `since_ns` at which a member finished WAL recovery.
    pub fn read_since(&self, member: Member, since_ns: u64) -> Option<u64> {
        self.state().of(member).read.iter().copied().find(|read_ns| *read_ns >= since_ns)
    }

    /// Returns the first time at or after `since_ns` at which a member recovered a non-empty WAL or started a new one.
    pub fn began_since(&self, member: Member, since_ns: u64) -> Option<u64> {
        self.state().of(member).began.iter().copied().find(|began_ns| *began_ns >= since_ns)
    }

    /// Like [`Observer::began_since`]. But a member that starts a new WAL has no state to serve until a leader has
    /// sent it one, so this waits for the first entry that it applies.
    pub fn caught_up_since(&self, member: Member, since_ns: u64) -> Option<u64> {
        let began_ns = self.began_since(member, since_ns)?;
        let mut state = self.state();
        let new_log = state.of(member).new_logs.iter().find(|(at_ns, _)| *at_ns == began_ns);
        new_log.map_or(Some(began_ns), |(_, applied_ns)| *applied_ns)
    }

    /// Returns the starts at which a member found its WAL lost to damage (ns). It then rejoins without exiting.
    pub fn starts_without_wal(&self, member: Member) -> Vec<u64> {
        self.state().of(member).lost_wal.clone()
    }

    /// Returns whether a member has logged why it waits, at or after `since_ns`.
    pub fn has_explained_wait(&self, member: Member, since_ns: u64) -> bool {
        self.state().of(member).waiting.is_some_and(|ns| ns >= since_ns)
    }

    /// Returns when a leader last proposed a new incarnation for a member (ns).
    pub fn rejoin_proposed(&self, member: Member) -> Option<u64> {
        self.state().of(member).rejoin_proposed
    }

    /// Starts collecting all reported facts, for custom invariants.
    pub fn keep_facts(&self) {
        self.state().facts = Some(Vec::new());
    }

    /// Takes the facts collected since [`Observer::keep_facts`].
    pub fn take_facts(&self) -> Vec<ReportedFact> {
        self.state().facts.take().unwrap_or_default()
    }

    /// Runs the final checks of the disks, and takes the checks' state and findings.
    pub fn take_rules(&self) -> Rules {
        let mut rules = std::mem::take(&mut self.state().rules);
        if !sabotaged!("no last look at the disks") {
            rules.end(self.0.environment.now_ns(), &self.0.environment.disk);
        }
        rules
    }

    /// Returns how often a probe has been reached.
    pub fn times_reached(&self, probe: &str) -> u64 {
        self.state().probes.get(probe).copied().unwrap_or_default()
    }

    /// Returns the hit count of each probe that has been reached.
    pub fn probes(&self) -> BTreeMap<String, u64> {
        self.state().probes.iter().map(|(name, times)| ((*name).to_owned(), *times)).collect()
    }
}
