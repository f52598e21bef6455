//! Decides which parts of a scenario apply to an executable: those that etcd has, and is designed to survive.

use mettle_excuses::Release;
use mettle_observe::spec::RunSpec;
use mettle_scenarios::Scenario;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::fault::{self, Fault, Group, Kind, Maintenance, Target};
use mettle_scenarios::kinds::{Requirement, UNDOCUMENTED};
use mettle_scenarios::number::Number;

use super::{Layout, Programs};
use crate::error::HarnessError;
use crate::target::Capabilities;

/// The first release of etcd that can be downgraded while it runs.
pub(crate) const ONLINE_DOWNGRADE: Release = Release(3, 6, 0);

/// The directed tests that need nothing but etcd's API.
pub(crate) const DIRECTED_TESTS: &[DirectedTest] = &[
    DirectedTest::BareQuorum,
    DirectedTest::SuspendedLeader,
    DirectedTest::LaggingLeaseReader,
    DirectedTest::LeaderTransfer,
    DirectedTest::Defragment,
];

impl Programs {
    /// Returns why a kind of fault is not injected. An `unrestricted` plan may damage the disks.
    pub(crate) fn refusal(&self, kind: &Kind, unrestricted: bool) -> Option<&'static str> {
        match Requirement::from(kind) {
            _ if kind.word == "downgrade" => (!self.can_downgrade()).then_some(
                "it needs etcd 3.6 or later, and the minor release before it as --swap-server",
            ),
            _ if kind.word == "stall_task" && self.are_mettle() => {
                Some("the tasks of mettled are visible only in the built-in server")
            }
            Requirement::BuiltInServer(UNDOCUMENTED) if self.are_one_mettled() => None,
            Requirement::BuiltInServer(reason) => Some(reason),
            Requirement::SecondExecutable => {
                self.swap_server.is_none().then_some("it needs --swap-server")
            }
            Requirement::RestoreTool => self
                .restore_tool()
                .is_none()
                .then_some("it needs etcdutl or etcdctl beside --server"),
            _ if self.are_one_mettled() => None,
            requires if damages_a_disk(kind) || requires == Requirement::DamageTolerance => {
                (!unrestricted).then_some(
                    "etcd does not promise to survive it; `unrestricted = true` injects it anyway",
                )
            }
            _ => None,
        }
    }

    fn can_downgrade(&self) -> bool {
        let earlier = self.swap_server.as_ref().and_then(|it| self.release(it));
        earlier.is_some_and(|Release(major, minor, _)| {
            let is_next =
                |it: Release| (it.0, it.1) == (major, minor + 1) && it >= ONLINE_DOWNGRADE;
            self.server.iter().all(|it| self.release(it).is_some_and(is_next))
        })
    }

    /// Makes a swarm draw the faults of executables in place of what they do not support.
    pub(crate) fn fit(&self, scenario: &Scenario) -> Scenario {
        let mut scenario = scenario.clone();
        let Some(swarm) = &mut scenario.swarm else { return scenario };
        let (refused, supported): (Vec<&Kind>, Vec<&Kind>) = fault::all()
            .map(|(_, kind)| kind)
            .partition(|kind| self.refusal(kind, scenario.unrestricted).is_some());
        swarm.without.extend(refused.iter().map(|kind| kind.word.to_owned()));
        if swarm.only.is_empty() {
            // As for the built-in server, `maintenance_permille` draws the maintenance actions.
            let is_drawn =
                |word: &&str| fault::named(word).is_some_and(|(it, _)| it.name != "maintenance");
            swarm.only = supported
                .iter()
                .map(|kind| kind.word)
                .filter(is_drawn)
                .map(str::to_owned)
                .collect();
        }
        let Scenario { cluster, traffic, .. } = &mut scenario;
        cluster.arbiter = Number::One(0);
        cluster.replicas = Number::One(0);
        if self.are_one_mettled() {
            return scenario;
        }
        traffic.cache_clients = Number::One(0);
        // etcd's proxy does not keep the cluster's guarantees, so it runs only if every seed asks for one.
        if traffic.calls.proxy_permille.least() == 0 {
            traffic.calls.proxy_permille = Number::One(0);
        }
        traffic.weights.edge_cases = false;
        scenario
    }

    /// Returns a maintenance action in the form that applies to these programs, if that differs.
    pub(crate) fn supported_form(&self, fault: &Fault, target: Target) -> Option<(Fault, Target)> {
        let is_offline_backup = matches!(fault, Fault::Maintenance(Maintenance::SaveBackup { .. }));
        documented_form(fault, target).filter(|_| is_offline_backup || !self.are_one_mettled())
    }
}

/// An operator who replaces a member gives it a new disk, as etcd's manual says.
fn damages_a_disk(kind: &Kind) -> bool {
    kind.damages && fault::named(kind.word).is_none_or(|(family, _)| family.name != "operator")
}

/// Returns a maintenance action in the form that etcd's manual gives it, if that differs. A disaster recovery stops
/// every old member.
fn documented_form(fault: &Fault, target: Target) -> Option<(Fault, Target)> {
    let &Fault::Maintenance(action) = fault else { return None };
    let documented = match action {
        Maintenance::SaveBackup { .. } => (Maintenance::SaveBackup { offline: false }, target),
        Maintenance::RestoreBackup { .. } => (action, Target::Group(Group::All)),
        Maintenance::ForceNewCluster { .. } => {
            (Maintenance::ForceNewCluster { keep_flag: false, stop_others: true }, target)
        }
        _ => return None,
    };
    (documented != (action, target)).then_some((Fault::Maintenance(documented.0), documented.1))
}

/// Rejects a plan that cannot run on an executable at all.
pub(crate) fn check(spec: &RunSpec, server: Capabilities) -> Result<(), HarnessError> {
    let needs = [
        (!spec.plants.is_empty(), "planted bugs"),
        (spec.has_roles(), "arbiters and read replicas"),
        (spec.traffic.cache_clients > 0 && !server.serves_library_streams, "cache clients"),
        (spec.traffic.weights.edge_cases && !server.handles_edge_cases, "edge cases"),
    ];
    let Some((_, what)) = needs.into_iter().find(|(has, _)| *has) else { return Ok(()) };
    Err(HarnessError::Endpoints {
        reason: format!("{what} need the built-in server"),
        remedy: "remove them, or run without --server".to_owned(),
    })
}

/// Rejects the flags with which the run could not see what it must check.
pub(super) fn check_flags(programs: &Programs) -> Result<(), HarnessError> {
    let refuse = |reason: String, remedy: &str| {
        Err(HarnessError::Endpoints { reason, remedy: remedy.to_owned() })
    };
    if let Err(reason) = Layout::of(programs) {
        return refuse(reason, "name a directory under /data");
    }
    if programs.setting("config-file").is_some() {
        let reason = "with --config-file, a member ignores the flags that place it in the cluster";
        return refuse(reason.to_owned(), "pass the file's settings with --server-flag");
    }
    Ok(())
}
