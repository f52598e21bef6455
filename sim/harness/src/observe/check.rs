//! The checks that follow the members' events. To add one, implement [`Check`] in a module, and list it in [`ALL`].

use std::collections::BTreeMap;
use std::fmt::Debug;

use mettle_scenarios::checks::Cases;
use mettle_scenarios::plan::Plan;
use mettle_server::probe::{Fact, RaftEvent, StorageEvent};

use super::disk_log::WalSource;
use super::durable::Durable;
use super::violation::MaybeViolation;
use crate::member::Member;
use crate::model::Model;

const ALL: &[(Scope, Constructor)] = &[
    (Scope::Run, new::<super::timeouts::Timeouts>),
    (Scope::Epoch, new::<super::committed_config::CommittedConfigs>),
    (Scope::Process, new::<super::follower_commit::CommitLimits>),
    (Scope::Epoch, new::<super::leader_disk::LeaderDiskLag>),
    (Scope::Process, new::<super::disk_precautions::DiskPrecautions>),
    (Scope::Process, new::<super::protocol::ProtocolChecks>),
    (Scope::Run, new::<super::arbiter_duties::ArbiterDuties>),
    (Scope::Epoch, new::<super::follower_retention::FollowerRetention>),
    (Scope::Process, new::<super::config_durability::UnannouncedChanges>),
    (Scope::Run, new::<super::false_alarms::FaultFreePeriod>),
    (Scope::Epoch, new::<super::log_length::LogLength>),
    (Scope::Epoch, new::<super::lease_promises::LeasePromises>),
    (Scope::Process, new::<super::index_orders::IndexOrders>),
    (Scope::Run, new::<super::full_disk::FullDisk>),
];

type Constructor = fn() -> Box<dyn Check>;

fn new<C: Check + Default + 'static>() -> Box<dyn Check> {
    Box::<C>::default()
}

/// The events that one instance of a check receives.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// All events, also between epochs, so it must not compare the members' histories.
    Run,
    /// Those of one epoch, so it may assume one history.
    Epoch,
    /// Those of one member, from one start to the next.
    Process,
}

pub(super) trait Check: Debug + Send {
    /// Examines an event of `at.member`.
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation;

    /// Returns whether its first violation ends the check for all members, because such a bug repeats.
    fn reports_once(&self) -> bool {
        false
    }
}

#[derive(Clone, Copy)]
pub(super) enum Event<'a> {
    Fact(Fact),
    Raft(&'a RaftEvent<'a>),
    #[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]
    Probe(&'a str),
    #[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]
    Lease(&'a StorageEvent<'a>),
    /// The run has ended.
    End,
}

/// What a check may read. The plan's faults are not part of it.
pub(super) struct Context<'a> {
    pub(super) now_ns: u64,
    pub(super) member: Member,
    /// The leader of the epoch's highest term.
    pub(super) leader: Option<Member>,
    pub(super) model: &'a Model,
    pub(super) settings: &'a Settings,
    pub(super) durable: &'a mut Durable,
    pub(super) media: &'a dyn WalSource,
    /// Counts the examined cases, except those that `case_counts` derives from the facts.
    pub(super) cases: &'a mut Cases,
}

/// The cluster's configuration. With the default, the checks that need one examine nothing.
#[derive(Debug, Default)]
pub(super) struct Settings {
    pub(super) election_ns: u64,
    /// The longest delay of a message without a fault (ns).
    pub(super) latency_ns: u64,
    /// The entries that a log holds when it is due to be truncated.
    pub(super) log_entries: u64,
    /// See [`DurableLog::is_wary`](crate::system::DurableLog::is_wary).
    pub(super) takes_precautions: bool,
}

impl Settings {
    pub(super) fn read(&mut self, plan: &Plan) {
        let latency = plan.network.longest_latency();
        self.election_ns = plan.cluster.election_ms * 1_000_000;
        self.latency_ns = latency.base_ns + latency.jitter_ns + latency.tail_ns;
        self.log_entries = plan.cluster.snapshot_count + plan.cluster.catch_up_entries;
    }
}

/// The state of each check in [`ALL`].
#[derive(Debug, Default)]
pub(super) struct Checks([Slot; ALL.len()]);

#[derive(Debug, Default)]
struct Slot {
    /// One instance per member for [`Scope::Process`], and otherwise a single one under `None`.
    instances: BTreeMap<Option<Member>, Box<dyn Check>>,
    has_ended: bool,
}

impl Checks {
    pub(super) fn on(
        &mut self,
        event: Event<'_>,
        at: &mut Context<'_>,
        in_epoch: bool,
    ) -> Vec<(&'static str, String)> {
        let mut violations = Vec::new();
        for (slot, (scope, new)) in self.0.iter_mut().zip(ALL) {
            if slot.has_ended || *scope == Scope::Epoch && !in_epoch {
                continue;
            }
            let owner = (*scope == Scope::Process).then_some(at.member);
            let check = slot.instances.entry(owner).or_insert_with(new);
            if let Some(violation) = check.on(event, at) {
                slot.has_ended = check.reports_once();
                violations.push(violation);
            }
        }
        violations
    }

    pub(super) fn begin_process(&mut self, member: Member) {
        for slot in &mut self.0 {
            slot.instances.remove(&Some(member));
        }
    }

    #[cfg(madsim)]
    pub(super) fn begin_epoch(&mut self) {
        for (slot, _) in self.0.iter_mut().zip(ALL).filter(|(_, it)| it.0 == Scope::Epoch) {
            slot.instances.clear();
        }
    }
}
