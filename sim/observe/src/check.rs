//! The checks that follow the members' events. To add one, implement [`Check`] in a module, and list it in [`ALL`].

mod arbiter_duties;
mod committed_config;
mod config_durability;
mod disk_precautions;
mod false_alarms;
mod follower_commit;
mod follower_retention;
mod full_disk;
mod index_orders;
mod leader_disk;
mod lease_promises;
mod log_length;
pub(crate) mod promises;
mod protocol;
pub(crate) mod raft;
mod timeouts;
#[cfg(any(madsim, test))]
pub(crate) mod wal_seal;

use std::collections::BTreeMap;
use std::fmt::Debug;

use mettle_platform::hook::{Fact, RaftEvent, StorageEvent};
use mettle_scenarios::checks::Cases;
use mettle_spec::RunSpec;
use mettle_world::member::Member;

use crate::model::Model;
use crate::violation::MaybeViolation;
use crate::wal::durable::Durable;
use crate::wal::log::WalSource;

/// The probes that the checks name. The server must have each.
pub const PROBES: &[&str] = &false_alarms::ALARMS;

const ALL: &[(Scope, Constructor)] = &[
    (Scope::Run, new::<timeouts::Timeouts>),
    (Scope::Epoch, new::<committed_config::CommittedConfigs>),
    (Scope::Process, new::<follower_commit::CommitLimits>),
    (Scope::Epoch, new::<leader_disk::LeaderDiskLag>),
    (Scope::Process, new::<disk_precautions::DiskPrecautions>),
    (Scope::Process, new::<protocol::ProtocolChecks>),
    (Scope::Run, new::<arbiter_duties::ArbiterDuties>),
    (Scope::Epoch, new::<follower_retention::FollowerRetention>),
    (Scope::Process, new::<config_durability::UnannouncedChanges>),
    (Scope::Run, new::<false_alarms::FaultFreePeriod>),
    (Scope::Epoch, new::<log_length::LogLength>),
    (Scope::Epoch, new::<lease_promises::LeasePromises>),
    (Scope::Process, new::<index_orders::IndexOrders>),
    (Scope::Run, new::<full_disk::FullDisk>),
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

pub(crate) trait Check: Debug + Send {
    /// Examines an event of `at.member`.
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation;

    /// Returns whether its first violation ends the check for all members, because such a bug repeats.
    fn reports_once(&self) -> bool {
        false
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Event<'a> {
    Fact(Fact),
    Raft(&'a RaftEvent<'a>),
    #[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]
    Probe(&'a str),
    #[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]
    Lease(&'a StorageEvent<'a>),
    /// The run has ended.
    End,
}

/// An internal event that a member reported through the simulator hook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportedFact {
    /// Time of the event (ns).
    pub at_ns: u64,
    /// The reporting member.
    pub member: Member,
    /// The event.
    pub fact: Fact,
}

/// What a check may read. The plan's faults are not part of it.
pub(crate) struct Context<'a> {
    pub(crate) now_ns: u64,
    pub(crate) member: Member,
    /// The leader of the epoch's highest term.
    pub(crate) leader: Option<Member>,
    pub(crate) model: &'a Model,
    pub(crate) settings: &'a Settings,
    pub(crate) durable: &'a mut Durable,
    pub(crate) media: &'a dyn WalSource,
    /// Counts the examined cases, except those that `case_counts` derives from the facts.
    pub(crate) cases: &'a mut Cases,
}

/// The cluster's configuration. With the default, the checks that need one examine nothing.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(crate) election_ns: u64,
    /// The longest delay of a message without a fault (ns).
    pub(crate) latency_ns: u64,
    /// The entries that a log holds when it is due to be truncated.
    pub(crate) log_entries: u64,
    /// See [`DurableLog::is_wary`](crate::wal::DurableLog::is_wary).
    pub(crate) takes_precautions: bool,
}

impl Settings {
    pub(crate) fn read(&mut self, spec: &RunSpec) {
        let latency = spec.network.longest_latency();
        self.election_ns = spec.cluster.election_ms * 1_000_000;
        self.latency_ns = latency.base_ns + latency.jitter_ns + latency.tail_ns;
        self.log_entries = spec.cluster.snapshot_count + spec.cluster.catch_up_entries;
    }
}

/// The state of each check in [`ALL`].
#[derive(Debug, Default)]
pub(crate) struct Checks([Slot; ALL.len()]);

#[derive(Debug, Default)]
struct Slot {
    /// One instance per member for [`Scope::Process`], and otherwise a single one under `None`.
    instances: BTreeMap<Option<Member>, Box<dyn Check>>,
    has_ended: bool,
}

impl Checks {
    pub(crate) fn on(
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

    pub(crate) fn begin_process(&mut self, member: Member) {
        for slot in &mut self.0 {
            slot.instances.remove(&Some(member));
        }
    }

    #[cfg(madsim)]
    pub(crate) fn begin_epoch(&mut self) {
        for (slot, _) in self.0.iter_mut().zip(ALL).filter(|(_, it)| it.0 == Scope::Epoch) {
            slot.instances.clear();
        }
    }
}
