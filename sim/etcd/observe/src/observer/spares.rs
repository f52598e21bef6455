//! Members on spare machines. They are outside the run's cluster, so a drill has checks of its own for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use madsim::task::NodeId;
use mettle_platform::hook::{Fact, MemberStatus, RaftEvent, StorageEvent, TracedMessage};
use mettle_world::member::Member;
use mettle_world::trace::Topic;

use super::Observer;
use crate::check::{Event, Scope};
use crate::rules::{Checks, Rules};
use crate::status::StatusTracker;
use crate::violation::Violation;
use crate::wal::{Damage, LogReader, WalSource};

/// The checks that need nothing but the members' events and WALs, besides those of one process. The others read the
/// plan's settings and faults.
const PORTABLE: [&str; 9] = [
    "AppliedEntries",
    "CommittedEntries",
    "Digests",
    "Elections",
    "Hashes",
    "KeptPromises",
    "LogMatching",
    "OneLeader",
    "OneVote",
];
/// The start of the fact with which a member reports a completed effect of its startup.
const EFFECT: &str = "effect ";

/// Called with a member and the effect of startup that it has just completed. It may kill the member.
pub type EffectTrap = Arc<dyn Fn(Member, &'static str) + Send + Sync>;

#[derive(Default)]
pub(super) struct Spares {
    processes: BTreeMap<NodeId, Process>,
    /// Their ids and statuses. Unlike those of the cluster, even the ids are known only in traced runs.
    standings: StatusTracker,
    /// The checks of the drill in progress, and its trap.
    drill: Option<(Rules, EffectTrap)>,
}

struct Process {
    member: Member,
    /// When it last logged why it waits (ns), and in which words.
    explanation: Option<(u64, String)>,
}

impl Spares {
    pub(super) fn state_parts(&mut self, parts: &[(&'static str, u32)]) {
        if let Some((rules, _)) = &mut self.drill {
            rules.state_parts(parts);
        }
    }
}

impl Observer {
    pub fn add_spare(&self, node: NodeId, member: Member) {
        let mut state = self.state();
        state.spares.processes.insert(node, Process { member, explanation: None });
        state.spares.standings.starts(member);
        drop(state);
        self.with_drill(|rules, now_ns, media| {
            rules.now_ns = now_ns;
            rules.starts(member, media);
        });
    }

    /// Begins to check the members on the spare machines up to number `machines`.
    pub fn begin_drill(&self, machines: u32, reader: Option<LogReader>, trap: EffectTrap) {
        let mut rules = Rules::new(machines, reader);
        rules.checks = Checks::matching(|check| {
            let name = (check.name)().rsplit("::").next().unwrap_or_default();
            check.scope == Scope::Process || PORTABLE.contains(&name)
        });
        self.state().spares.drill = Some((rules, trap));
    }

    pub fn end_drill(&self) {
        self.state().spares.drill = None;
    }

    /// Stops comparing a drill's member with the others, because its files are about to change or are new.
    pub fn separate_spare(&self, member: Member, is_arbiter: bool) {
        self.with_drill(|rules, _, media| {
            rules.history.outsiders.insert(member, true);
            rules.disk_damaged(member, Damage::Once, media);
            rules.history.arbiter.take_if(|arbiter| *arbiter == member);
            rules.history.arbiter = is_arbiter.then_some(member).or(rules.history.arbiter);
        });
    }

    /// Compares a drill's member with the others again.
    pub fn admit_spare(&self, member: Member) {
        self.with_drill(|rules, now_ns, media| {
            if rules.history.outsiders.contains_key(&member) {
                rules.disk_repaired(member);
                // It may have committed its whole log unobserved, as a forced member does.
                let last = rules.durable.readable(media, member).map(|wal| wal.log.last);
                rules.history.inherited_index = rules.history.inherited_index.max(last);
                rules.admit(now_ns, member, media);
            }
        });
    }

    /// Forgets the terms and entries of a drill's cluster, because the operator has chosen another history. The members
    /// of the old one must have been separated.
    pub fn begin_drill_epoch(&self) {
        self.with_drill(|rules, now_ns, media| rules.begin_epoch(now_ns, &[], media));
    }

    /// Takes the first violation in a drill's cluster.
    pub fn take_drill_violation(&self) -> Option<Violation> {
        let mut state = self.state();
        let (rules, _) = state.spares.drill.as_mut()?;
        std::mem::take(&mut rules.violations).into_iter().next()
    }

    fn with_drill(&self, work: impl FnOnce(&mut Rules, u64, &dyn WalSource)) {
        let environment = &self.0.environment;
        if let Some((rules, _)) = &mut self.state().spares.drill {
            work(rules, environment.now_ns(), &environment.disk);
        }
    }

    pub fn spare_standings(&self) -> StatusTracker {
        self.state().spares.standings.clone()
    }

    /// Returns the member on a spare machine whose task is being polled, if it is alive.
    fn current_spare(&self) -> Option<Member> {
        let member = self.spare_on(madsim::plugin::node())?;
        self.0.environment.is_alive(member).then_some(member)
    }

    fn traced_spare(&self) -> Option<Member> {
        self.0.environment.trace.is_watched().then(|| self.current_spare())?
    }

    pub(super) fn spare_event(&self, event: &RaftEvent<'_>) {
        let Some(member) = self.current_spare() else { return };
        self.with_drill(|rules, now_ns, media| rules.raft_event(now_ns, member, event, media));
        if let RaftEvent::Tick(own) | RaftEvent::Hears(own, _) = event
            && self.0.environment.trace.is_watched()
        {
            self.state().spares.standings.name(own.id, member);
        }
    }

    pub(super) fn spare_storage(&self, event: &StorageEvent<'_>) {
        if let Some(member) = self.current_spare() {
            self.with_drill(|rules, now_ns, media| {
                rules.check(now_ns, member, Event::Storage(event), media);
            });
        }
    }

    pub(super) fn spare_message(&self, said: &TracedMessage<'_>) {
        if self.0.environment.trace.is_listed()
            && let Some(member) = self.traced_spare()
        {
            let line = self.state().spares.standings.message(member, said);
            self.trace(member, Topic::Raft, format_args!("{line}"));
        }
    }

    pub(super) fn spare_status(&self, status: MemberStatus) {
        let Some(member) = self.traced_spare() else { return };
        let lines =
            self.state().spares.standings.update(self.0.environment.now_ns(), member, status);
        for line in lines {
            self.trace(member, Topic::Raft, format_args!("{line}"));
        }
    }

    pub fn spare_on(&self, node: NodeId) -> Option<Member> {
        Some(self.state().spares.processes.get(&node)?.member)
    }

    /// Returns when the process on a node last logged why it waits (ns), and the message.
    pub fn spare_explanation(&self, node: NodeId) -> Option<(u64, String)> {
        self.state().spares.processes.get(&node)?.explanation.clone()
    }

    pub(super) fn spare_explains(&self, message: &str) {
        if let Some(process) = self.state().spares.processes.get_mut(&madsim::plugin::node()) {
            process.explanation = Some((self.0.environment.now_ns(), message.to_owned()));
        }
    }

    pub(super) fn spare_fact(&self, fact: Fact) {
        let Some(member) = self.current_spare() else { return };
        self.with_drill(|rules, now_ns, media| rules.hear(now_ns, member, fact, media));
        if let Fact::Other { what, .. } = fact
            && let Some(effect) = what.strip_prefix(EFFECT)
        {
            // The reason for a wait ends with the startup.
            if let Some(process) = self.state().spares.processes.get_mut(&madsim::plugin::node()) {
                process.explanation.take_if(|_| effect == "serve");
            }
            let trap = self.state().spares.drill.as_ref().map(|(_, trap)| trap.clone());
            trap.inspect(|trap| trap(member, effect));
        }
    }

    pub(super) fn spare_probe(&self, name: &'static str) {
        if let Some(member) = self.spare_on(madsim::plugin::node()) {
            self.trace(member, Topic::Probe, format_args!("{name}"));
            *self.state().probes.entry(name).or_default() += 1;
        }
        if let Some(member) = self.current_spare() {
            self.with_drill(|rules, now_ns, media| {
                rules.check(now_ns, member, Event::Probe(name), media);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Registration;

    #[test]
    fn every_portable_check_exists() {
        for name in PORTABLE {
            let mut checks = inventory::iter::<Registration>();
            assert!(checks.any(|check| (check.name)().ends_with(&format!("::{name}"))), "{name}");
        }
    }
}
