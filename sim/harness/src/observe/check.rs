//! The checks that follow the members' events. To add one, implement [`Check`] in a module, and list it in [`ALL`].

use std::fmt::Debug;

use mettle_scenarios::checks::Cases;
use mettle_scenarios::plan::Plan;
use mettle_server::probe::{Fact, RaftEvent};

use super::disk_log::WalSource;
use super::durable::{Durable, MaybeViolation};
use crate::member::Member;
use crate::model::Model;

const ALL: &[(Scope, Constructor)] = &[
    (Scope::Member, new::<super::timeouts::Timeouts>),
    (Scope::Epoch, new::<super::committed_config::CommittedConfigs>),
    (Scope::Member, new::<super::follower_commit::CommitLimits>),
    (Scope::Epoch, new::<super::leader_disk::LeaderDiskLag>),
    (Scope::Member, || Box::new(super::disk_precautions::DiskPrecautions::new(true))),
    (Scope::Member, new::<super::protocol::ProtocolChecks>),
    (Scope::Epoch, new::<super::follower_retention::FollowerRetention>),
    (Scope::Member, new::<super::config_durability::UnannouncedChanges>),
    (Scope::Member, new::<super::false_alarms::FaultFreePeriod>),
    (Scope::Epoch, new::<super::log_length::LogLength>),
];

type Constructor = fn() -> Box<dyn Check>;

fn new<C: Check + Default + 'static>() -> Box<dyn Check> {
    Box::<C>::default()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// It compares a member only with itself, so it also applies between epochs.
    Member,
    /// It assumes one history, and starts again in each epoch.
    Epoch,
}

pub(super) trait Check: Debug + Send {
    /// Examines an event of `at.member`.
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation;

    /// Returns the cases that it has examined, unless `case_counts` derives them from the facts.
    fn cases(&self) -> Option<&Cases> {
        None
    }
}

#[derive(Clone, Copy)]
pub(super) enum Event<'a> {
    /// The member's process is about to start.
    Starting,
    Fact(Fact),
    Raft(&'a RaftEvent<'a>),
    #[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]
    Probe(&'a str),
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

/// An instance of each check, followed by those of earlier epochs.
#[derive(Debug)]
pub(super) struct Checks(Vec<Box<dyn Check>>);

impl Default for Checks {
    fn default() -> Checks {
        Checks(ALL.iter().map(|(_, new)| new()).collect())
    }
}

impl Checks {
    pub(super) fn on(
        &mut self,
        event: Event<'_>,
        at: &mut Context<'_>,
        in_epoch: bool,
    ) -> Vec<(&'static str, String)> {
        let checks = self
            .0
            .iter_mut()
            .zip(ALL)
            .filter(|(_, (scope, _))| in_epoch || *scope == Scope::Member);
        checks.filter_map(|(check, _)| check.on(event, at)).collect()
    }

    #[cfg(madsim)]
    pub(super) fn begin_epoch(&mut self) {
        for (index, (_, new)) in ALL.iter().enumerate().filter(|(_, it)| it.0 == Scope::Epoch) {
            let previous = std::mem::replace(&mut self.0[index], new());
            self.0.push(previous);
        }
    }

    pub(super) fn cases(&self) -> impl Iterator<Item = &Cases> {
        self.0.iter().filter_map(|check| check.cases())
    }
}
