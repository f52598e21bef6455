//! Client faults: clients that stop reading, disconnect during a call, switch members, or overload the cluster.
//!
//! Except for overload, these are injected at the socket level: the bytes for a slow reader stay in its receive buffer,
//! and a disconnecting client's connection is reset.

mod overload;

use mettle_plans::inject::links::{Direction, Disturbance, hold, to_clients};
use mettle_plans::inject::process::end_ns;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::ClientFault;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::net::{LinkFault, NetEffect, Reset};
use mettle_world::stream::FaultId;

use crate::context::RunContext;
use crate::context::ledger::Effect;

/// Injects the fault, and heals it after its duration.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &ClientFault,
) {
    let (watching, calling): (Vec<Direction>, Vec<Direction>) =
        to_clients(run, resolved).into_iter().partition(|(_, client)| client.is_watcher());
    match fault {
        ClientFault::SlowWatcher => {
            let unread = Disturbance { directions: watching, fault: LinkFault::Unread };
            hold(run, planned, resolved, unread, |effect: NetEffect| effect.reads_refused > 0)
                .await;
        }
        ClientFault::Abandon { period_ns } => {
            let span = run.fault_begins(planned, resolved);
            let (from_ns, end_ns) = (run.environment.now_ns(), end_ns(run, planned));
            let mut left = 0;
            while run.environment.now_ns() < end_ns {
                left += hang_up(run, planned, &calling);
                run.sleep_until((run.environment.now_ns() + period_ns).min(end_ns)).await;
            }
            let to_ns = run.environment.now_ns();
            for &member in resolved.group.iter().filter(|_| left > 0) {
                run.ledger.effect(planned.id, Effect::Missed { member, from_ns, to_ns });
            }
            run.fault_ends(planned, span);
        }
        &ClientFault::Overload { rate, bytes } => {
            overload::run(run, planned, resolved, rate, bytes.into()).await;
        }
        ClientFault::ReconnectElsewhere => {
            let span = run.fault_begins(planned, resolved);
            if hang_up(run, planned, &watching) > 0 {
                run.ledger.effect(planned.id, Effect::Seen);
            }
            run.fault_ends(planned, span);
        }
    }
}

/// Drops the clients' connections, and returns how many there were. A member notices only when it next sends.
fn hang_up(run: &RunContext, planned: &PlannedFault, directions: &[Direction]) -> u64 {
    let (id, net) = (FaultId(planned.id), &run.environment.net);
    directions.iter().map(|(member, client)| net.reset(id, *client, *member, Reset::HalfOpen)).sum()
}
