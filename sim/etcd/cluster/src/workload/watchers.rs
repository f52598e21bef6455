//! Watch clients. Each opens one stream after another, with several watchers per stream.

use mettle_world::host::ClientNumber;

use super::choices::{LastWatch, Opening, begin};
use super::{Tasks, Workload, racing};
use crate::client::{Act, Client, TimedAct, WatchSession};
use crate::context::RunContext;
use crate::context::script::Miss;
use crate::generator::{WatchPlan, Watcher, Watches};
use crate::sabotage::sabotaged;

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |run| run.spec.traffic.watchers > 0, start };

fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    for number in 0..run.spec.traffic.watchers as u16 {
        tasks.foreground(watch(run.clone(), number));
    }
}

/// Pause between two streams (ns).
const PAUSE_NS: u64 = 50_000_000;

/// Runs one watch client until the workload ends, and then keeps it watching in the background.
pub(super) async fn watch(run: RunContext, number: u16) {
    let mut client = run.workload_client(ClientNumber::watcher(number));
    let (spec, streams) = (&run.spec, run.environment.streams);
    let mut watches = if let Some(tape) = spec.tape() {
        Watches::taped(tape, number)
    } else {
        let watcher = Watcher::new(streams, number.into(), &spec.traffic, spec.members);
        Watches::Drawn(Box::new(watcher), run.workload_recorder.clone())
    };
    let mut last: Option<LastWatch> = None;
    while let Some(at_ns) = watches.next_ns(run.now_ns()).filter(|it| *it < run.spec.duration_ns) {
        run.sleep_until(at_ns).await;
        let Some(plan) = watches.next_watch(at_ns) else { return };
        racing::hold(&run, &client, || streams.open("racing watch", number.into(), at_ns)).await;
        let opening = begin(&run.recorder, run.spec.members, &plan, last.take());
        let until_ns = (run.now_ns() + plan.listen_ns).min(run.spec.duration_ns);
        last = Some(listen(&run, &mut client, &opening, until_ns, Some(&plan)).await);
        client.pause(PAUSE_NS).await;
    }
    // Detach the task, so that it keeps watching while the cluster recovers after the workload.
    if !sabotaged!("watchers leave when the traffic ends") {
        tokio::spawn(stay(run, client, watches, last));
    }
}

/// Keeps watching after the workload without cancelling, so that the checker can require every outstanding event.
async fn stay(
    run: RunContext,
    mut client: Client,
    mut watches: Watches,
    mut last: Option<LastWatch>,
) {
    let until_ns = run.listens_until_ns();
    while let Some(at_ns) = watches.next_ns(run.now_ns()).filter(|it| *it < until_ns) {
        let Some(plan) = watches.next_watch(at_ns) else { return };
        let mut opening = begin(&run.recorder, run.spec.members, &plan, last.take());
        opening.requests.retain(|planned| planned.after_ns == 0);
        last = Some(listen(&run, &mut client, &opening, until_ns, None).await);
        client.pause(PAUSE_NS).await;
    }
}

/// Returns the planned actions on a stream that opens at `now_ns`, in time order.
fn acts(plan: &WatchPlan, opening: &Opening, now_ns: u64) -> Vec<TimedAct> {
    let timed = |after_ns: u64, act| TimedAct { at_ns: now_ns + after_ns, act };
    let mut acts: Vec<TimedAct> =
        plan.progress_ns.iter().map(|after_ns| timed(*after_ns, Act::Progress)).collect();
    acts.extend(plan.stops_reading.map(|stop| timed(stop.after_ns, Act::StopReading(stop.for_ns))));
    for (place, planned) in opening.requests.iter().enumerate() {
        if planned.after_ns > 0 {
            acts.push(timed(planned.after_ns, Act::Watch(planned.request.clone())));
        }
        acts.extend(planned.cancel_after_ns.map(|after_ns| timed(after_ns, Act::Cancel(place))));
    }
    acts.sort_by_key(|timed| timed.at_ns);
    acts
}

/// Runs one stream. Without a `plan`, the client only reads.
async fn listen(
    run: &RunContext,
    client: &mut Client,
    opening: &Opening,
    until_ns: u64,
    plan: Option<&WatchPlan>,
) -> LastWatch {
    let at_once = opening.requests.iter().filter(|planned| planned.after_ns == 0);
    let session = WatchSession {
        member: opening.member,
        requests: at_once.map(|planned| planned.request.clone()).collect(),
        acts: plan.map(|it| acts(it, opening, run.now_ns())).unwrap_or_default(),
        until_ns,
        cancel: plan.is_some_and(|it| it.cancel),
        needs_leader: plan.is_some_and(|it| it.needs_leader),
        deadline_ns: run.spec.traffic.deadline_ns,
    };
    let member = opening.member;
    run.note_redirection(format_args!("a watch"), client, member);
    let progress = client.listen(session, |_| {}).await;
    if !progress.iter().any(|it| it.created) {
        run.missed(Miss::Unwatched, format_args!("a watch at {member} was not created"));
    }
    // `zip` drops the watchers that were not yet created when the stream ended.
    let watched = opening.requests.iter().map(|it| it.request.clone()).zip(progress).collect();
    LastWatch { watched, member: opening.member }
}
