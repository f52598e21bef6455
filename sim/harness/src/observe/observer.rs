//! The public form of the observer.

use std::collections::BTreeMap;

use madsim::task::NodeId;
use mettle_observe::check::ReportedFact;
use mettle_observe::observer;
use mettle_observe::wal::LogReader;
use mettle_platform::BoxFuture;
use mettle_platform::hook::{
    Fact, Hook, KeyDigests, MemberStatus, RaftEvent, StatePart, StorageEvent, TracedMessage,
};
use mettle_reports::timeline::Message;
use mettle_scenarios::Plan;
use mettle_world::environment::Environment;
use mettle_world::member::Member;
use tokio::sync::oneshot;

use super::{Damage, Rules, RunEvent, StatusTracker, Trap};
use crate::forward::forward;

/// Receives the events of all members. Clones share the same state.
#[derive(Clone)]
pub struct Observer(observer::Observer);

impl Observer {
    /// Creates the observer and installs it as the servers' hook, which can be done only once per process.
    pub fn new(environment: Environment, plan: &Plan, reader: Option<LogReader>) -> Observer {
        let options = crate::server::observer_options(plan, reader);
        Observer(observer::Observer::new(environment, &plan.into(), options))
    }

    pub(crate) fn inner(&self) -> &observer::Observer {
        &self.0
    }

    forward! {
        /// Returns the member that runs on a simulator node, if any.
        fn member_on(node: NodeId) -> Option<Member>;
        /// Registers a member's simulator node and its Raft member id.
        fn introduce(node: NodeId, member: Member, id: u64);
        /// Returns the last status that each member reported.
        fn standings() -> StatusTracker;
        /// Makes members report their resource usage from now on.
        fn ask_what_is_left();
        /// Checks that these members' WALs are sealed if they are idle. Calls must be more than a second apart.
        fn look_at_tails(members: &[Member]);
        /// Takes the Raft messages recorded so far.
        fn take_messages() -> Vec<Message>;
        /// Registers a fault to trigger at a probe.
        fn set_trap(trap: Trap);
        /// Returns a receiver that completes at the next occurrence of an event.
        fn wait_for(happening: RunEvent) -> oneshot::Receiver<()>;
        /// Wakes the tasks that wait for this event.
        fn happened(happening: &RunEvent);
        /// Returns whether a member's WAL durably holds an entry or starts after a snapshot.
        fn holds_a_log(member: Member) -> bool;
        /// Returns the term that is durable on a member's disk, or `None` if it is unknown or the disk is damaged.
        fn durable_term(member: Member) -> Option<u64>;
        /// Records that a fault is about to damage a member's disk.
        fn disk_damaged(member: Member, damage: Damage);
        /// Returns the highest index committed so far, or 0.
        fn last_committed() -> u64;
        /// Returns whether a member is an active voter that durably holds the committed entries up to `index`.
        fn has_caught_up(member: Member, index: u64) -> bool;
        /// Records that all damage to a member's disk has been repaired.
        fn disk_repaired(member: Member);
        /// Records whether a member counts toward quorums: false just before its removal, true once it is a voter.
        fn has_vote(member: Member, has_vote: bool);
        /// Returns the leader of the highest term so far. It may have stepped down or crashed since.
        fn leader() -> Option<Member>;
        /// Returns the members that consider themselves leader, each with its term and the time of its election (ns).
        fn in_office() -> BTreeMap<Member, (u64, u64)>;
        /// Returns the highest index that a member has reported as committed since it last started, or 0.
        fn committed_by(member: Member) -> u64;
        /// Returns the number of elections won so far.
        fn leader_changes() -> u64;
        /// Records that a member is about to start, and notes the WAL contents that it must recover.
        fn starts(member: Member);
        /// Returns the first time at or after `since_ns` at which a member finished WAL recovery.
        fn read_since(member: Member, since_ns: u64) -> Option<u64>;
        /// Returns the first time at or after `since_ns` at which a member recovered a non-empty WAL or started a new one.
        fn began_since(member: Member, since_ns: u64) -> Option<u64>;
        /// Starts collecting all reported facts, for custom invariants.
        fn keep_facts();
        /// Takes the facts collected since [`Observer::keep_facts`].
        fn take_facts() -> Vec<ReportedFact>;
        /// Runs the final checks of the disks, and takes the checks' state and findings.
        fn take_rules() -> Rules;
        /// Returns how often a probe has been reached.
        fn times_reached(probe: &str) -> u64;
        /// Returns the hit count of each probe that has been reached.
        fn probes() -> BTreeMap<String, u64>;
    }
}

impl Hook for Observer {
    fn probe(&self, name: &'static str) {
        Hook::probe(&self.0, name);
    }

    fn worked(&self, records: u64) {
        Hook::worked(&self.0, records);
    }

    fn fact(&self, fact: Fact) {
        Hook::fact(&self.0, fact);
    }

    fn state_parts(&self, parts: &[(&'static str, u32)]) {
        Hook::state_parts(&self.0, parts);
    }

    fn state_keys(&self, keys: KeyDigests) {
        Hook::state_keys(&self.0, keys);
    }

    fn storage(&self, event: &StorageEvent<'_>) {
        Hook::storage(&self.0, event);
    }

    fn true_time_ns(&self) -> u64 {
        Hook::true_time_ns(&self.0)
    }

    fn talk(&self, talk: &RaftEvent<'_>) {
        Hook::talk(&self.0, talk);
    }

    fn planted(&self, bug: &'static str) -> bool {
        Hook::planted(&self.0, bug)
    }

    fn mutation(&self, probe: Option<&'static str>) -> bool {
        Hook::mutation(&self.0, probe)
    }

    fn stall(&self, task: &'static str) -> Option<BoxFuture<'static, ()>> {
        Hook::stall(&self.0, task)
    }

    fn alteration(&self) -> Option<StatePart> {
        Hook::alteration(&self.0)
    }

    fn threshold_factor(&self, name: &'static str) -> Option<u64> {
        Hook::threshold_factor(&self.0, name)
    }

    fn is_watching(&self) -> bool {
        Hook::is_watching(&self.0)
    }

    fn is_asking(&self) -> bool {
        Hook::is_asking(&self.0)
    }

    fn said(&self, said: &TracedMessage<'_>) {
        Hook::said(&self.0, said);
    }

    fn stands(&self, standing: MemberStatus) {
        Hook::stands(&self.0, standing);
    }
}
