//! The context that the tasks of a run share.
//!
//! Without `cfg(madsim)` the members are real processes (see `machine`), but the interface is the same.

mod inject;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mettle_cluster::client::Client;
use mettle_cluster::client::recorder::Recorder;
use mettle_cluster::context;
use mettle_cluster::context::ledger::{FaultLedger, Span};
use mettle_cluster::generator::WorkloadRecorder;
#[cfg(not(madsim))]
use mettle_cluster::target::real::{Cluster, Environment, Observer};
use mettle_plans::fault_budget::FaultBudget;
use mettle_plans::target::{ClusterView, ResolvedTarget};
pub use mettle_scenarios::checks::HANDED_OVER;
use mettle_scenarios::plan::{Plan, PlannedFault};
#[cfg(madsim)]
use mettle_world::environment::Environment;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::trace::Kind;
use tonic::Status;

#[cfg(madsim)]
use crate::cluster::Cluster;
use crate::custom::Custom;
use crate::forward::forward;
#[cfg(madsim)]
use crate::observe::Observer;
use crate::targets;

/// The components of a run. Clones share the same state.
#[derive(Clone)]
pub struct RunContext {
    /// The plan being run.
    pub plan: Arc<Plan>,
    /// The network, disks, clocks and trace.
    pub environment: Environment,
    /// Receives the members' internal events and checks them.
    pub observer: Observer,
    /// The member processes.
    pub cluster: Cluster,
    /// Records the client history.
    pub recorder: Recorder,
    /// Records the faults' activations, effects and exemptions.
    pub ledger: FaultLedger,
    /// Limits how many replicas faults may damage at the same time.
    pub atlas: FaultBudget,
    /// Records the generated workload, so that the plan saved in the report can replay it.
    pub taping: WorkloadRecorder,
    /// The system under test, and any custom workload and invariants.
    pub custom: Custom,
    /// Clients that concurrent tasks share, because creating a client again would reboot its host.
    pub shared: Arc<Mutex<BTreeMap<ClientNumber, Client>>>,
}

impl RunContext {
    pub(crate) fn inner(&self) -> context::RunContext {
        let RunContext {
            plan,
            environment,
            observer,
            cluster,
            recorder,
            ledger,
            atlas,
            taping,
            custom,
            shared,
        } = self.clone();
        #[cfg(madsim)]
        let (observer, cluster) = (observer.inner().clone(), cluster.inner().clone());
        context::RunContext {
            spec: Arc::new(plan.into()),
            environment,
            observer,
            cluster,
            recorder,
            ledger,
            budget: atlas,
            workload_recorder: taping,
            target: targets::implied(&custom),
            workloads: custom.workloads,
            shared,
        }
    }

    /// Sleeps until `at_ns` on the global clock, but no later than the end of the workload.
    pub async fn sleep_until(&self, at_ns: u64) {
        self.inner().sleep_until(at_ns).await;
    }

    /// Sleeps for at least 1 ms on the global clock, which clock faults do not affect.
    pub async fn sleep(&self, duration: Duration) {
        self.environment.sleep(duration).await;
    }

    /// Awaits a `MoveLeader` call. If it succeeds, checks that the transferee has been elected.
    pub async fn judge_handover(
        &self,
        leader: Member,
        transferee: Member,
        order: impl Future<Output = Result<(), Status>>,
    ) -> Result<(), Status> {
        self.inner().check_transfer(leader, transferee, order).await
    }

    forward! {
        /// Returns whether members send watch progress notifications within a second or two. A real server takes minutes.
        fn has_early_notices() -> bool;
        /// Returns the time until which watchers stay connected (ns). It exceeds the longest converge phase, including the
        /// directed tests.
        fn listens_until_ns() -> u64;
        /// Returns whether the plan damages a disk that stays in use. A member that an operator replaces gets a new disk.
        #[cfg(madsim)]
        fn plan_damages_disks() -> bool;
        /// Exempts members from the availability checks from `from_ns` until now, because of the current directed test.
        fn exempt_since(members: &[Member], from_ns: u64);
        /// Counts one evaluation of a check that could have failed, for coverage reporting.
        fn looked(rule: &'static str) = count_case;
        /// Reports a violation of a check at the current time.
        fn broken(rule: &'static str, reason: String) = violate;
        /// Adds a line to the trace. The text becomes part of the event hash.
        fn note(kind: Kind, text: std::fmt::Arguments<'_>);
        /// Returns the current state of the members, for resolving a fault's target.
        fn view() -> ClusterView;
        /// Records that a fault starts, and fires the triggers that wait for it.
        fn fault_begins(planned: &PlannedFault, resolved: &ResolvedTarget) -> Span;
        /// Records that a fault is healed, and fires the triggers that wait for that.
        fn fault_ends(planned: &PlannedFault, span: Span);
        /// Returns a client on a host that it shares with other clients of the same number. Unlike [`RunContext::client`],
        /// this does not reboot the host, which would close its connections.
        fn client_beside(number: ClientNumber) -> Client;
        /// Boots the host for the client `number`, and returns a client on it.
        fn client(number: ClientNumber) -> Client;
    }
}
