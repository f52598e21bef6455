//! Decides which parts of a scenario apply to an executable: those that etcd has, and is designed to survive.

use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::fault::{self, Kind};
use mettle_scenarios::number::Number;
use mettle_scenarios::{Plan, Scenario};

use super::Executables;
use crate::error::HarnessError;

/// The directed tests that need nothing but etcd's API.
pub(crate) const DIRECTED_TESTS: &[DirectedTest] = &[
    DirectedTest::BareQuorum,
    DirectedTest::SuspendedLeader,
    DirectedTest::LaggingLeaseReader,
    DirectedTest::LeaderTransfer,
    DirectedTest::Defragment,
];

/// What no run of an executable checks.
pub(crate) const NOT_CHECKED: [&str; 3] = [
    "Raft, WAL and leak invariants, which need the built-in server; availability gives only notes",
    "the JSON gateway, gzip, status queries, automatic compaction and Mettle's own limits",
    "maintenance actions, arbiters and read replicas; damaged disks and torn sectors, unless `unrestricted`",
];

impl Executables {
    /// Returns why a kind of fault is not injected. An `unrestricted` plan may damage the disks.
    pub(crate) fn refusal(&self, kind: &Kind, unrestricted: bool) -> Option<&'static str> {
        let is_maintenance =
            fault::named(kind.word).is_some_and(|(family, _)| family.name == "maintenance");
        match kind.word {
            "duplicate" | "reorder" => Some("it needs the framing of Mettle's peer messages"),
            "alter_state" | "downgrade" | "snapshot_restore" | "request_burst" => {
                Some("it needs the built-in server")
            }
            _ if is_maintenance => Some("its outcome is predicted from Mettle's manual"),
            "swap_server" => self.swap_server.is_none().then_some("it needs --swap-server"),
            "replace_member" | "retire_member" | "move_member" => {
                self.has_peer_tls().then_some("the operator's peer URLs have no TLS")
            }
            word if kind.damages || ["corrupt_bytes", "torn_write"].contains(&word) => {
                (!unrestricted).then_some(
                    "etcd does not promise to survive it; `unrestricted = true` injects it anyway",
                )
            }
            _ => None,
        }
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
            swarm.only = supported.iter().map(|kind| kind.word.to_owned()).collect();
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

/// Rejects a plan that cannot run on an executable at all.
pub(crate) fn check(plan: &Plan) -> Result<(), HarnessError> {
    let needs = [
        (!plan.plants.is_empty(), "planted bugs"),
        (plan.has_roles(), "arbiters and read replicas"),
        (plan.traffic.cache_clients > 0, "cache clients"),
        (plan.traffic.weights.has_edge_cases(), "edge cases"),
        (plan.has_maintenance(), "maintenance actions"),
    ];
    let Some((_, what)) = needs.into_iter().find(|(has, _)| *has) else { return Ok(()) };
    Err(HarnessError::Endpoints {
        reason: format!("{what} need the built-in server"),
        remedy: "remove them, or run without --server".to_owned(),
    })
}

/// Keeps sector writes atomic for an executable, as devices promise and etcd assumes.
#[cfg(madsim)]
pub(crate) fn power_loss(plan: &Plan, policy: crate::disk::PowerLoss) -> crate::disk::PowerLoss {
    if super::is_in_process() || plan.unrestricted {
        return policy;
    }
    crate::disk::PowerLoss { tear_ppm: 0, garbage_ppm: 0, ..policy }
}
