//! Decides which parts of a scenario apply to an executable: those that etcd has, and is designed to survive.

use mettle_excuses::Release;
use mettle_kinds::Requirement;
use mettle_scenarios::Scenario;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::fault::{self, Fault, Group, Kind, Maintenance, Target};
use mettle_scenarios::number::Number;
use mettle_spec::RunSpec;

use super::Programs;
use crate::error::HarnessError;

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

/// Returns the largest gap in the checks of an executable.
pub(crate) fn internals(is_wal_read: bool) -> &'static str {
    if is_wal_read {
        "Raft messages and leaks, which need the built-in server; availability gives only notes"
    } else {
        "Raft, WAL and leak invariants, which need etcd or the built-in server; availability gives only notes"
    }
}

/// What else no run of an executable checks.
pub(crate) const NOT_CHECKED: [&str; 2] = [
    "the JSON gateway, gzip, status queries, automatic compaction and Mettle's own limits",
    "recovery beyond etcd's manual, arbiters and read replicas; damaged disks and torn sectors, unless `unrestricted`",
];

impl Programs {
    /// Returns why a kind of fault is not injected. An `unrestricted` plan may damage the disks.
    pub(crate) fn refusal(&self, kind: &Kind, unrestricted: bool) -> Option<&'static str> {
        match Requirement::from(kind) {
            _ if kind.word == "downgrade" => (!self.can_downgrade()).then_some(
                "it needs etcd 3.6 or later, and the minor release before it as --swap-server",
            ),
            Requirement::BuiltInServer(reason) => Some(reason),
            Requirement::SecondExecutable => {
                self.swap_server.is_none().then_some("it needs --swap-server")
            }
            Requirement::RestoreTool => self
                .restore_tool()
                .is_none()
                .then_some("it needs etcdutl or etcdctl beside --server"),
            requires if kind.damages || requires == Requirement::DamageTolerance => (!unrestricted)
                .then_some(
                    "etcd does not promise to survive it; `unrestricted = true` injects it anyway",
                ),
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
        for number in [&mut cluster.arbiter, &mut cluster.replicas, &mut traffic.cache_clients] {
            *number = Number::One(0);
        }
        // etcd's proxy does not keep the cluster's guarantees, so it runs only if every seed asks for one.
        if traffic.calls.proxy_permille.least() == 0 {
            traffic.calls.proxy_permille = Number::One(0);
        }
        traffic.weights = traffic.weights.clone().with_edge_cases(false);
        scenario
    }
}

/// Returns a maintenance action in the form that etcd's manual gives it, if that differs. A disaster recovery stops
/// every old member.
pub(crate) fn documented_form(fault: &Fault, target: Target) -> Option<(Fault, Target)> {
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
pub(crate) fn check(spec: &RunSpec) -> Result<(), HarnessError> {
    let needs = [
        (!spec.plants.is_empty(), "planted bugs"),
        (spec.has_roles(), "arbiters and read replicas"),
        (spec.traffic.cache_clients > 0, "cache clients"),
        (spec.edge_cases, "edge cases"),
    ];
    let Some((_, what)) = needs.into_iter().find(|(has, _)| *has) else { return Ok(()) };
    Err(HarnessError::Endpoints {
        reason: format!("{what} need the built-in server"),
        remedy: "remove them, or run without --server".to_owned(),
    })
}
