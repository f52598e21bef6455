//! Spawns a run's clients. Also implements the compacting client, and the watchers that collect events for the checker.

use mettle_checker::history::{Blob, CompactRequest, Request, WatchCreateRequest};
use mettle_server::platform::BoxFuture;
use tokio::task::JoinHandle;

use super::choices::{compact_revision, drawn};
use super::lanes::operate;
#[cfg(madsim)]
use super::retention;
#[cfg(madsim)]
use super::status_queries::ask;
use super::watchers::watch;
use crate::client::{Client, WatchOver, WatchSession};
use crate::host::ClientNumber;
use crate::member::Member;
use crate::run_context::RunContext;

const MILLISECOND_NS: u64 = 1_000_000;

/// Spawns a task on the clients' node.
type Spawn<'a> = &'a dyn Fn(BoxFuture<'static, ()>) -> JoinHandle<()>;

/// Starts all clients. Returns the tasks that finish by themselves when the workload ends.
pub(super) fn start(run: &RunContext, spawn: Spawn<'_>) -> Vec<JoinHandle<()>> {
    let traffic = &run.plan.traffic;
    if traffic.access {
        return vec![spawn(Box::pin(crate::access::run(run.clone())))];
    }
    let mut tasks = Vec::new();
    for number in 1..=traffic.clients as u16 {
        tasks.push(spawn(Box::pin(operate(run.clone(), ClientNumber::traffic(number)))));
    }
    for number in 0..traffic.watchers as u16 {
        tasks.push(spawn(Box::pin(watch(run.clone(), number))));
    }
    let compacts_itself = cfg!(madsim) && run.plan.cluster.retention_s > 0;
    if traffic.compact_every_ns > 0 && !compacts_itself {
        tasks.push(spawn(Box::pin(compact(run.clone()))));
    }
    #[cfg(madsim)]
    if let Some(kept_ns) = retention::kept_ns(&run.plan) {
        spawn(Box::pin(retention::watch(run.clone(), kept_ns)));
    }
    #[cfg(madsim)]
    if traffic.calls.questions > 0 || traffic.calls.wrong_questions > 0 {
        tasks.push(spawn(Box::pin(ask(run.clone()))));
    }
    if traffic.evidence {
        for member in Member::all(run.plan.serving_members()) {
            let (client, recorder) =
                (run.direct_client(ClientNumber::evidence(member)), run.recorder.clone());
            let delivered = move |revision| recorder.delivered(member, revision);
            spawn(Box::pin(evidence(run.clone(), client, member, delivered)));
        }
    }
    #[cfg(madsim)]
    for index in 0..traffic.cache_clients as u16 {
        tasks.push(spawn(Box::pin(super::cache_clients::operate(run.clone(), index))));
    }
    #[cfg(madsim)]
    if traffic.calls.proxy_permille > 0 {
        spawn(Box::pin(super::proxy::serve(run.clone())));
        let (number, recorder) = (ClientNumber::PROXY_EVIDENCE, run.recorder.clone());
        let delivered = move |revision| recorder.cached(number, revision);
        delivered(0);
        spawn(Box::pin(evidence(
            run.clone(),
            run.client(number).through_proxy(),
            Member::first(),
            delivered,
        )));
    }
    tasks
}

/// Watches all keys on one member until the run ends. The events show the checker which writes took effect.
async fn evidence(
    run: RunContext,
    mut client: Client,
    member: Member,
    delivered: impl Fn(i64) + Sync,
) {
    let until_ns = run.listens_until_ns();
    let mut next = 1;
    while run.environment.now_ns() < until_ns {
        let everything = Blob::from(&[0u8]);
        let request = WatchCreateRequest {
            key: everything.clone(),
            range_end: everything,
            start_revision: next,
            progress_notify: true,
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        let listen = WatchSession {
            member,
            requests: vec![request],
            acts: Vec::new(),
            until_ns,
            cancel: false,
            needs_leader: false,
            deadline_ns: run.plan.traffic.deadline_ns,
        };
        let heard = client.listen(listen, |heard| delivered(heard[0].revision)).await[0];
        next = next.max(heard.revision + 1);
        if let WatchOver::Canceled(compacted) = heard.over {
            next = next.max(compacted);
        }
        client.pause(100 * MILLISECOND_NS).await;
    }
}

/// Compacts at random intervals, up to the revision that the plan allows.
async fn compact(run: RunContext) {
    let mut client = run.direct_client(ClientNumber::COMPACTOR);
    let traffic = &run.plan.traffic;
    for ordinal in 0.. {
        let mut stream = run.environment.streams.open("traffic-compact", 0, ordinal);
        client.pause(traffic.compact_every_ns / 2 + stream.below(traffic.compact_every_ns)).await;
        if run.environment.now_ns() >= run.plan.duration_ns {
            return;
        }
        let member = drawn(run.plan.members, &mut stream);
        let Some(revision) = compact_revision(&run.recorder, &run.plan, &mut stream) else {
            continue;
        };
        let physical = stream.below(2) == 0;
        let request = Request::Compact(CompactRequest { revision, physical });
        client.call(member, request, traffic.deadline_ns).await;
    }
}
