//! The permanent watchers of all keys, whose events show the checker which writes took effect.

use mettle_checker::history::{Blob, WatchCreateRequest};
use mettle_observe::model::Role;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use super::{Tasks, Workload};
use crate::client::{Client, WatchOver, WatchSession};
use crate::context::RunContext;

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |run| run.spec.traffic.evidence, start };

fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    for member in run.model().machines(|it| it.role != Role::Arbiter) {
        let number = ClientNumber::evidence(member);
        let mut first = Some(run.direct_client(number));
        tasks.background(run.each_epoch(move |run| {
            let client = first.take().unwrap_or_else(|| run.direct_client(number));
            let recorder = run.recorder.clone();
            watch_all(run, client, member, move |revision| recorder.delivered(member, revision))
        }));
    }
}

/// Watches all keys on one member until the run ends.
pub(super) async fn watch_all(
    run: RunContext,
    mut client: Client,
    member: Member,
    delivered: impl Fn(i64) + Sync,
) {
    let until_ns = run.listens_until_ns();
    let mut next = run.model().first_revision();
    while run.now_ns() < until_ns {
        if !client.is_indirect() && !run.model().machine(member).is_in_use() {
            client.pause(100 * MILLISECOND).await;
            continue;
        }
        let everything = Blob::from(&[0u8]);
        let request = WatchCreateRequest {
            key: everything.clone(),
            range_end: everything,
            start_revision: next,
            progress_notify: true,
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        let listen = WatchSession::of(member, request, until_ns, run.spec.traffic.deadline_ns);
        let heard = client.listen(listen, |heard| delivered(heard[0].revision)).await[0];
        next = next.max(heard.revision + 1);
        if let WatchOver::Canceled(compacted) = heard.over {
            next = next.max(compacted);
        }
        client.pause(100 * MILLISECOND).await;
    }
}
