//! The overload fault: extra writes at a fixed rate, regardless of how many are still in flight.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use mettle_observe::spec::FAULT_WRITES_MAX;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::{Calls, OpWeights, Traffic, Values};
use mettle_scenarios::time::SECOND;
use mettle_world::host::ClientNumber;

use crate::client::Client;
use crate::client::recorder::Count;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::generator::{ClientView, Generator, LaneNumber};

/// A sequential client process, with at most one write in flight.
struct Lane {
    client: Client,
    generator: Generator,
}

/// Writes to the target members for the duration of the fault, then waits for the writes in flight.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    per_second: u32,
    value_bytes: u64,
) {
    let span = run.fault_begins(planned, resolved);
    let from_ns = run.environment.now_ns();
    let end_ns = (planned.at_ns + planned.duration_ns).min(run.spec.duration_ns);
    // A put-only workload whose clients never abandon a call.
    let traffic = Traffic {
        weights: OpWeights { put: 1, ..OpWeights::default() },
        values: Values { least: value_bytes, most: value_bytes, ..Values::default() },
        calls: Calls::default(),
        ..run.spec.traffic.clone()
    };
    let first = run.client_beside(ClientNumber::OVERLOADER);
    let free: Arc<Mutex<BTreeMap<u16, Lane>>> = Arc::default();
    let (mut lanes, mut calls) = (0..FAULT_WRITES_MAX, Vec::new());
    let mut next_ns = from_ns;
    while next_ns < end_ns {
        let ready = free.lock().expect("no holder panics").pop_first();
        let lane = ready.or_else(|| {
            let lane = lanes.next()?;
            let name = LaneNumber { client: ClientNumber::OVERLOADER, lane };
            let generator = Generator::new(run.environment.streams, name, &traffic);
            Some((lane, Lane { client: first.beside(), generator }))
        });
        if let Some((number, mut lane)) = lane {
            let member = resolved.group[usize::from(number) % resolved.group.len()];
            let free = free.clone();
            calls.push(tokio::spawn(async move {
                let operation = lane.generator.next_operation(&ClientView::default());
                lane.client.call_for(member, operation.request, operation.patience).await;
                free.lock().expect("no holder panics").insert(number, lane);
            }));
        } else {
            run.recorder.count(Count::StartsSkipped);
        }
        next_ns += SECOND / u64::from(per_second);
        run.sleep_until(next_ns.min(end_ns)).await;
    }
    for call in calls {
        call.await.expect("write tasks are never cancelled");
    }
    let (to_ns, least_ns) = (run.environment.now_ns(), run.spec.service.usual_latency_ns);
    for member in &resolved.group {
        let slowed = Effect::Slowed { member: *member, from_ns, to_ns, least_ns };
        run.ledger.effect(planned.id, slowed);
    }
    run.fault_ends(planned, span);
}
