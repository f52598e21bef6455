//! The client that compacts, unless the members do so themselves.

use mettle_checker::history::{CompactRequest, Request};
use mettle_world::host::ClientNumber;

use super::Workload;
use super::choices::{compact_revision, drawn};
use crate::context::RunContext;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| {
        run.spec.traffic.compact_every_ns > 0
            && !(run.capabilities().takes_plan_settings && run.spec.cluster.retention_s > 0)
    },
    start: |run, tasks| tasks.foreground(run.each_epoch_of_traffic(compact)),
};

/// Compacts at random intervals, up to the revision that the plan allows.
async fn compact(run: RunContext) {
    let mut client = run.direct_client(ClientNumber::COMPACTOR);
    let traffic = &run.spec.traffic;
    for ordinal in 0.. {
        let mut stream = run.environment.streams.open("traffic-compact", 0, ordinal);
        client.pause(traffic.compact_every_ns / 2 + stream.below(traffic.compact_every_ns)).await;
        if run.now_ns() >= run.spec.duration_ns {
            return;
        }
        let member = drawn(run.spec.members, &mut stream);
        let limit = run.recorder.compactable_for(&run.spec.traffic, &run.model().serving());
        let Some(revision) = compact_revision(&run.recorder, limit, &mut stream) else { continue };
        let physical = stream.below(2) == 0;
        let request = Request::Compact(CompactRequest { revision, physical });
        client.call(member, request, traffic.deadline_ns).await;
    }
}
