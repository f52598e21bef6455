//! The settings and actions of a run.

use std::collections::BTreeMap;
use std::sync::Arc;

use mettle_scenarios::Plan;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::fault::Fault;
use mettle_scenarios::planted::Plant;
use mettle_scenarios::settings::{
    ClusterSettings, DiskSettings, Floor, LimitSettings, NetworkSettings, ServiceSettings, Traffic,
};
use mettle_scenarios::tape::Tape;

use crate::PlannedAction;

/// The complete input of one run. Times are in ns since its start.
#[derive(Clone, Debug)]
pub struct RunSpec {
    /// The seed of every random stream.
    pub seed: u64,
    /// A further key for a choice that is made once per run. Swarms share their seeds, so a sweep would otherwise
    /// repeat each such choice in every swarm.
    pub salt: u64,
    /// The number of members.
    pub members: u32,
    /// The duration of the traffic and the actions.
    pub duration_ns: u64,
    /// The time within which all members must agree afterwards.
    pub converge_ns: u64,
    /// Whether faults may damage the data of a quorum.
    pub unrestricted: bool,
    /// The enabled planted bugs.
    pub plants: Vec<Plant>,
    /// The members' configuration.
    pub cluster: ClusterSettings,
    /// The members' resource limits and storage options.
    pub limits: LimitSettings,
    /// The lowered values of [limits](limits::LIMITS) that have no scenario key, by name. All members have the same.
    pub lowered_limits: BTreeMap<&'static str, usize>,
    /// The network's behaviour when no fault is active.
    pub network: NetworkSettings,
    /// The disks' behaviour when no fault is active.
    pub disk: DiskSettings,
    /// The client workload. Its weights are plain numbers.
    pub traffic: Traffic,
    /// Whether clients draw from the API's whole domain.
    pub edge_cases: bool,
    /// The faults and operator actions, sorted by `at_ns`.
    pub actions: Vec<PlannedAction>,
    /// The directed tests that run after the traffic.
    pub directed_tests: Vec<DirectedTest>,
    /// The limits of the availability checks.
    pub service: ServiceSettings,
    /// The minimum activity that the run must reach to pass.
    pub floor: Floor,
    pub(crate) plan: Arc<Plan>,
}

impl RunSpec {
    /// Returns the value of the limit `name`, if the run lowers it.
    pub fn lowered(&self, name: &str) -> Option<usize> {
        self.lowered_limits.get(name).copied()
    }

    /// Returns the recorded workload. If `None`, operations and watches are generated during the run.
    pub fn tape(&self) -> Option<&Tape> {
        self.plan.tape.as_ref()
    }

    /// Returns the faults that have a variant in the released enums.
    pub fn faults(&self) -> impl Iterator<Item = &Fault> {
        self.actions.iter().filter_map(|planned| planned.action.fault())
    }
}
