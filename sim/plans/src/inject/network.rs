//! Network faults: partitions, isolation, slow links and connection resets.

use mettle_scenarios::fault::{NetworkFault, Reset};
use mettle_scenarios::plan::PlannedFault;

use super::links::{Disturbance, across, both, hold, to_all_peers};
use super::{Links, Run};
use crate::host::{ClientNumber, Host};
use crate::net::{self, LinkFault, NetEffect};
use crate::stream::FaultId;
use crate::target::ResolvedTarget;
use mettle_world::sabotaged;

/// Injects the fault, and heals it after its duration.
pub async fn run(
    run: &impl Run,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &NetworkFault,
) {
    let cut = |directions| Disturbance { directions, fault: LinkFault::Cut };
    let held = |effect: NetEffect| effect.blocked() > 0;
    match fault {
        NetworkFault::Partition => {
            hold(run, planned, resolved, cut(both(&across(resolved))), held).await;
        }
        NetworkFault::PartitionOneWay => {
            hold(run, planned, resolved, cut(across(resolved)), held).await;
        }
        NetworkFault::Isolate => {
            let directions = match to_all_peers(resolved, run.plan().members) {
                away if sabotaged!("isolation cuts one direction") => away,
                away => both(&away),
            };
            hold(run, planned, resolved, cut(directions), held).await;
        }
        NetworkFault::SlowLink { latency } => {
            let across = across(resolved);
            let directions = if resolved.link { across } else { both(&across) };
            let slow = Disturbance { directions, fault: LinkFault::Slow((*latency).into()) };
            hold(run, planned, resolved, slow, |effect| effect.delay_ns > 0).await;
        }
        NetworkFault::Reset { how } => reset(run, planned, resolved, *how),
    }
}

/// Resets the connections between the target and the other members. A group target also loses its client connections.
fn reset(run: &impl Run, planned: &PlannedFault, resolved: &ResolvedTarget, how: Reset) {
    let how = match how {
        Reset::Both => net::Reset::Both,
        Reset::HalfOpen => net::Reset::HalfOpen,
        Reset::Silent => net::Reset::Silent,
    };
    let span = run.fault_begins(planned, resolved);
    let id = FaultId(planned.id);
    let net = run.net();
    let mut hit = 0;
    let directions = if resolved.rest.is_empty() {
        let mut all = to_all_peers(resolved, run.plan().members);
        all.retain(|(a, b)| a < b);
        all
    } else {
        across(resolved)
    };
    for (a, b) in directions {
        hit += net.reset(id, a, b, how);
    }
    if !resolved.link {
        for member in &resolved.group {
            let auxiliary = (0..100).map(ClientNumber::auxiliary);
            for client in ClientNumber::of_run(run.plan().traffic.clients).chain(auxiliary) {
                hit += net.reset(id, Host::Member(*member), Host::Client(client), how);
            }
        }
    }
    if hit > 0 {
        run.had_effect(planned);
    }
    run.fault_ends(planned, span);
}
