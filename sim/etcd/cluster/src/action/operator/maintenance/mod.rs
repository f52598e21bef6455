//! The operator's actions on machines, flags and data directories. They run one at a time, while faults continue.

pub(super) mod alarms;
mod backups;
mod copies;
pub(in crate::action) mod damage;
mod data_loss;
mod directories;
mod epochs;
mod final_checks;
mod force_new_cluster;
pub(super) mod markers;
mod members;
mod neighbour;
mod one_cluster;
mod outsiders;
mod prediction;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use mettle_observe::model::{Impairment, Model, Role};
use mettle_plans::target::{ClusterView, ResolvedTarget};
use mettle_scenarios::fault::{Fault, Group, Maintenance, Target};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use tokio::sync::{Mutex, OwnedMutexGuard, RwLock};

use super::Operator;
use crate::action::needs;
use crate::action::registry::{Scheduling, Turn};
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::outcome::{Convergence, Outcome};
use data_loss::DataTracker;
use directories::DataCopy;
use markers::Markers;

/// How long the operator retries a request (ns).
const RETRY_NS: u64 = 5 * SECOND;
const POLL: Duration = Duration::from_millis(50);

/// The operator of the maintenance actions, and what it remembers between them.
struct Maintainer {
    run: RunContext,
    operator: Operator,
    markers: Arc<Markers>,
    /// The duration of the current action (ns).
    duration_ns: u64,
    /// The latest copy of each data directory.
    copies: BTreeMap<Member, DataCopy>,
    /// The latest snapshot, and the epoch that it belongs to.
    backup: Option<(Vec<u8>, Option<usize>)>,
    token: Option<String>,
    data: DataTracker,
    /// The machines that have been started with `--force-new-cluster`.
    forced: BTreeSet<Member>,
}

/// A maintenance action runs alone.
pub(in crate::action) const EXCLUSIVE: Scheduling = Scheduling {
    prepare,
    admit: |run| {
        Box::pin(async move {
            // Yield first, so that the follow-up steps of an action at time 0 are already waiting when it ends.
            run.sleep(Duration::from_millis(1)).await;
            Box::new(turns(run).write_owned().await) as Turn
        })
    },
    resolve: |run, planned| maintainer(run).as_ref().expect("it is prepared").resolve(planned),
};

/// The operator's other actions may overlap, but not with a maintenance action.
pub(in crate::action) const SHARED: Scheduling = Scheduling {
    admit: |run| Box::pin(async move { Box::new(turns(run).read_owned().await) as Turn }),
    ..Scheduling::CONCURRENT
};

/// Distinguishes the lock on the operator's turns from the run's other shared values.
struct Turns;

fn turns(run: &RunContext) -> Arc<RwLock<Turns>> {
    run.model().shared(|| RwLock::new(Turns))
}

/// Panics if another task is performing a maintenance action.
fn maintainer(run: &RunContext) -> OwnedMutexGuard<Option<Maintainer>> {
    run.model().shared(Mutex::default).try_lock_owned().expect("maintenance actions take turns")
}

/// Starts the marker clients, unless an earlier action has.
fn prepare(run: &RunContext, planned: &PlannedFault) {
    if let Ok(mut maintainer) = run.model().shared(Mutex::<Option<Maintainer>>::default).try_lock()
    {
        maintainer.get_or_insert_with(|| Maintainer::new(run, planned));
    }
}

pub(in crate::action) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    action: &Maintenance,
) {
    let mut maintainer = maintainer(run);
    let maintainer = maintainer.as_mut().expect("it is prepared");
    let span = run.fault_begins(planned, resolved);
    (maintainer.operator.fault, maintainer.duration_ns) =
        (FaultId(planned.id), planned.duration_ns);
    if maintainer.markers.has_doubts() {
        // The action may reach either history.
        maintainer.markers.doubt(run);
    }
    if maintainer.perform(*action, &resolved.group).await {
        run.ledger.effect(planned.id, Effect::Seen);
    }
    run.fault_ends(planned, span);
}

impl Maintainer {
    fn new(run: &RunContext, first: &PlannedFault) -> Maintainer {
        let (copies, backup, forced) = Default::default();
        Maintainer {
            run: run.clone(),
            operator: Operator::of(run, first.id),
            markers: Markers::start(run),
            duration_ns: first.duration_ns,
            token: run.model().machine(Member::first()).flags.token,
            data: damage::watch(run),
            copies,
            backup,
            forced,
        }
    }

    /// Returns whether the action took effect.
    async fn perform(&mut self, action: Maintenance, group: &[Member]) -> bool {
        use Maintenance as M;
        match action {
            M::Found { .. } => true,
            M::AddMember { learner, absent } => self.add_member(group[0], learner, absent).await,
            M::RemoveMember { left_running } => self.remove_member(group[0], left_running).await,
            M::ChangeUrl => self.change_url(group[0]).await,
            M::SetFlags { flags } => self.set_flags(group, flags).await,
            M::CopyData { hot } => self.copy_data(group, hot).await,
            M::PutBack => self.put_back(group).await,
            M::MountLate => self.mount_late(group).await,
            M::WipeData => self.wipe_data(group).await,
            M::SaveBackup { offline } => self.save_backup(group[0], offline).await,
            M::RestoreBackup { new_token, alone } => {
                self.restore_backup(group, new_token, alone).await
            }
            M::ForceNewCluster { keep_flag, stop_others } => {
                self.force_new_cluster(group[0], keep_flag, stop_others).await
            }
        }
    }

    /// Returns the machines that an action applies to, or the reason to skip it.
    fn resolve(&self, planned: &PlannedFault) -> Result<ResolvedTarget, String> {
        use Maintenance as M;
        let Fault::Maintenance(action) = &planned.fault else {
            unreachable!("only maintenance is registered with this scheduling")
        };
        let (run, model) = (&self.run, self.run.model());
        if self.now_ns() >= run.spec.duration_ns {
            return Err("earlier actions took until the end of the traffic".to_owned());
        }
        let (mut fitting, mut target, mut what) = (self.in_service(), planned.target, "in service");
        match action {
            M::Found { .. } => target = Target::Group(Group::All),
            M::AddMember { .. } => {
                // The operator grows the cluster that it has restored or forced, and so gives up the old one.
                let successor = self.markers.state().successor.take();
                if let Some(cluster) = successor {
                    self.move_to(&cluster, false);
                }
                (fitting, what) = (model.machines(|it| it.listed.is_none()), "free");
                if !matches!(target, Target::Group(Group::Member(_) | Group::Struck)) {
                    target = Target::Group(Group::All);
                }
            }
            M::PutBack => {
                fitting.retain(|it| self.copies.contains_key(it));
                what = "in service with a copy to put back";
            }
            M::SaveBackup { .. } | M::ForceNewCluster { .. } => {
                fitting.retain(|it| model.machine(*it).role == Role::Data);
                fitting.retain(|it| {
                    !matches!(action, M::SaveBackup { offline: false }) || !model.is_outside(*it)
                });
                what = "a data member in service";
            }
            _ => {}
        }
        let view = ClusterView {
            running: fitting,
            struck: mettle_plans::inject::start::involved(run, planned),
            ..run.view()
        };
        let mut group = view
            .resolve(planned.id, target)
            .ok_or_else(|| format!("{}: no such machine is {what}", planned.target))?
            .group;
        if let M::AddMember { .. }
        | M::RemoveMember { .. }
        | M::ChangeUrl
        | M::SaveBackup { .. }
        | M::ForceNewCluster { .. } = action
        {
            group.truncate(1);
        }
        needs::check(run, planned, &group)?;
        Ok(view.against_rest(group))
    }

    fn now_ns(&self) -> u64 {
        self.run.now_ns()
    }

    fn model(&self) -> &Model {
        self.run.model()
    }

    fn in_service(&self) -> Vec<Member> {
        self.model().machines(|it| it.is_enabled)
    }

    /// Records the data loss that is permitted after the current action has changed the directories of `group`.
    fn assess(&self, group: &[Member]) {
        self.data.assess(group, Some(self.operator.fault.0), self.duration_ns);
    }

    /// Waits for the duration of the current action, and then starts machines.
    async fn start_later(&mut self, group: &[Member]) -> bool {
        self.run.sleep_until(self.now_ns() + self.duration_ns).await;
        self.operator.start(group);
        true
    }
}

/// Runs the operator's final checks, and leaves one cluster for the converge phase. Returns the result if there is none.
pub(crate) async fn conclude(run: &RunContext) -> Option<Convergence> {
    let _turn = turns(run).write_owned().await;
    let mut maintainer = maintainer(run);
    let maintainer = maintainer.as_mut()?;
    maintainer.markers.stop();
    let result = Box::pin(maintainer.conclude()).await.err();
    neighbour::check(run).await;
    maintainer.markers.state().has_concluded = true;
    for member in run.model().members() {
        run.model().restore(member, Impairment::Displaced, maintainer.now_ns() + 5 * SECOND);
    }
    run.model().set_contested(false, maintainer.now_ns());
    result
}

/// Adds the actions that may have discarded acknowledged writes to the outcome, if the run has markers.
pub(in crate::action) fn collect(run: &RunContext, outcome: &mut Outcome) {
    let markers = Markers::of(run);
    if markers.has_started() {
        outcome.resets = data_loss::resets(run, &markers);
        run.model().set_marker_prefix(markers::PREFIX);
    }
}
