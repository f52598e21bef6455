//! Sends many writes at once. They change nothing, so the checker need not search for their outcomes.

use futures_util::future::join_all;
use mettle_observe::spec::FAULT_WRITES_MAX;
use mettle_scenarios::kinds::shipped::WRITE_BURST;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use crate::action::registry::register;
use crate::context::RunContext;
use crate::context::ledger::Effect;

register!(WRITE_BURST => send);

/// The possible numbers of writes: from fewer than the workload sends during a partition, to more.
const WRITES: [u16; 6] =
    [16, 128, FAULT_WRITES_MAX, FAULT_WRITES_MAX, FAULT_WRITES_MAX, FAULT_WRITES_MAX];

async fn send(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    let mut stream = run.environment.streams.open("write_burst", planned.id.into(), 0);
    let writes = WRITES[stream.below(WRITES.len() as u64) as usize];
    let client = run.client_beside(ClientNumber::OVERLOADER);
    let members = group.iter().cycle().take(usize::from(writes));
    let calls = members.map(|member| client.put_in_vain(*member, run.spec.traffic.deadline_ns));
    run.ledger.effect(planned.id, Effect::Seen);
    tokio::select! {
        biased;
        _ = join_all(calls) => {}
        () = run.sleep_until(planned.at_ns + planned.duration_ns) => {}
    }
}
