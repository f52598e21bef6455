//! The run tells the observer what it is about to do, and asks what members have said.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use madsim::task::NodeId;
use mettle_reports::timeline::Message;
use tokio::sync::oneshot;

use super::{Observer, Trap};
use crate::invariant::Told;
use crate::member::Member;
use crate::observe::{Damage, Happening, Leftovers, Replaced, Rules, Standings, wait};
use crate::sabotage::sabotaged;

impl Observer {
    /// Learns which node of the runtime is which member, and the member's id in the cluster.
    pub fn introduce(&self, node: NodeId, member: Member, id: u64) {
        let mut state = self.state();
        state.members.insert(node, member);
        state.standings.name(id, member);
    }

    /// Where members said last that they stand.
    pub fn standings(&self) -> Standings {
        self.state().standings.clone()
    }

    /// Members say from now on what they hold.
    pub fn ask_what_is_left(&self) {
        self.0.asks.store(true, Ordering::Relaxed);
    }

    /// Looks where the logs of these members end, more than a second after the last look.
    pub fn look_at_tails(&self, members: &[Member]) {
        let environment = &self.0.environment;
        let (now_ns, mut state) = (environment.now_ns(), self.state());
        for member in members {
            state.rules.look_at_tail(now_ns, *member, &environment.disk);
        }
    }

    /// What members have held since they were asked.
    pub(crate) fn leftovers(&self) -> Leftovers {
        self.state().leftovers.clone()
    }

    /// Takes the messages between members so far.
    pub fn take_messages(&self) -> Vec<Message> {
        self.state().messages.take()
    }

    /// Sets a trap.
    pub fn set_trap(&self, trap: Trap) {
        self.state().traps.push(trap);
    }

    /// Waits for something to happen from now on.
    pub fn wait_for(&self, happening: Happening) -> oneshot::Receiver<()> {
        self.state().waits.add(happening)
    }

    /// Something happens.
    pub fn happened(&self, happening: &Happening) {
        let due = self.state().waits.due(|waited| waited == happening);
        wait::tell(due);
    }

    /// Whether entries stand durably in a member's log, or did before what a snapshot covers.
    pub fn holds_a_log(&self, member: Member) -> bool {
        self.state().rules.holds_a_log(member, &self.0.environment.disk)
    }

    /// The term on a member's disk, unless a fault has damaged that disk.
    pub fn durable_term(&self, member: Member) -> Option<u64> {
        self.state().rules.durable_term(member, &self.0.environment.disk)
    }

    /// A fault is about to damage a member's disk.
    pub fn disk_damaged(&self, member: Member, damage: Damage) {
        let mut state = self.state();
        state.rules.disk_damaged(member, damage, &self.0.environment.disk);
        state.replacements.log_damaged(member);
    }

    /// What a member has replaced in processes that started at `since_ns` or later.
    pub(crate) fn replaced_since(&self, member: Member, since_ns: u64) -> Replaced {
        self.state().replacements.since(member, since_ns)
    }

    /// The highest committed index so far; 0 for none.
    pub fn last_committed(&self) -> u64 {
        self.state().rules.last_committed()
    }

    /// Whether a member takes part, and holds the committed entries up to `index` durably.
    pub fn has_caught_up(&self, member: Member, index: u64) -> bool {
        self.state().rules.has_caught_up(member, index, &self.0.environment.disk)
    }

    /// All damage to a member's disk is repaired.
    pub fn disk_repaired(&self, member: Member) {
        self.state().rules.disk_repaired(member);
    }

    /// An operator is about to take a member out of the cluster, or has seen that a member votes.
    #[cfg(madsim)]
    pub fn has_vote(&self, member: Member, has_vote: bool) {
        self.state().rules.has_vote(member, has_vote);
    }

    /// The member that became leader in the highest term so far.
    pub fn leader(&self) -> Option<Member> {
        self.state().rules.leader_now()
    }

    /// The members that lead, each with its term and the time since which it leads it (ns).
    pub fn in_office(&self) -> BTreeMap<Member, (u64, u64)> {
        self.state().rules.in_office().clone()
    }

    /// The last entry that a member has known to be committed since it started; 0 for none.
    pub fn committed_by(&self, member: Member) -> u64 {
        self.state().rules.committed_by(member)
    }

    /// How often a member became leader so far.
    pub fn leader_changes(&self) -> u64 {
        self.state().rules.leader_changes()
    }

    /// A member is about to start: what its log holds is what it has to read.
    pub fn starts(&self, member: Member) {
        let mut state = self.state();
        state.rules.starts(member, &self.0.environment.disk);
        state.standings.starts(member);
        state.replacements.starts(member, self.0.environment.now_ns());
    }

    /// When a member has read its log for the first time since a moment (ns).
    pub fn read_since(&self, member: Member, since_ns: u64) -> Option<u64> {
        self.state().read.get(&member)?.iter().copied().find(|read_ns| *read_ns >= since_ns)
    }

    /// When a member had a log to go on with for the first time since a moment (ns).
    pub fn began_since(&self, member: Member, since_ns: u64) -> Option<u64> {
        self.state().began.get(&member)?.iter().copied().find(|began_ns| *began_ns >= since_ns)
    }

    /// Keeps all facts from now on.
    pub fn keep_facts(&self) {
        self.state().told = Some(Vec::new());
    }

    /// The facts that were kept.
    pub fn take_facts(&self) -> Vec<Told> {
        self.state().told.take().unwrap_or_default()
    }

    /// Takes the rules out, with all that they heard, after a last look at the disks.
    pub fn take_rules(&self) -> Rules {
        let mut rules = std::mem::take(&mut self.state().rules);
        if !sabotaged!("no last look at the disks") {
            rules.end(self.0.environment.now_ns(), &self.0.environment.disk);
        }
        rules
    }

    /// How often a probe was reached so far.
    pub fn times_reached(&self, probe: &str) -> u64 {
        self.state().probes.get(probe).copied().unwrap_or_default()
    }

    /// Rare paths reached so far.
    pub fn probes(&self) -> BTreeMap<String, u64> {
        self.state().probes.iter().map(|(name, times)| ((*name).to_owned(), *times)).collect()
    }
}
