//! The epilogue: what is checked after the history has ended.
//!
//! All clients vanish, and the members and the proxy must free what they used. Then the run draws short random
//! sessions of a single client. With no other writer, a session knows the exact result of each call, and through a `tap`
//! it sees, delays and fails the requests that the proxy or the library makes. Its calls are not in the history.

mod baseline;
mod keys;
mod library;
mod line;
mod proxy;
mod rig;
mod tap;
mod user;
mod visitors;

use futures_util::FutureExt as _;
use madsim::runtime::{Handle, NodeHandle};
use mettle_observe::model::Role;
use mettle_platform::BoxFuture;
use mettle_scenarios::checks;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::net::Reset;
use mettle_world::stream::Stream;

use super::{Phase, Stage};
use crate::client::ClientProcesses;
use crate::context::RunContext;
use rig::{Checked, Failure, Rig};
use tap::FAULT;

type Script = for<'r> fn(&'r Rig) -> BoxFuture<'r, Checked>;

/// The check that a session reports by default, the runs that have it, its chance in percent, and its steps.
type Session = (&'static str, fn(&RunContext) -> bool, u64, Script);

/// The election is last, because the leases that it leaves would expire during another session.
const SESSIONS: &[Session] = &[
    (checks::MEMBER_BASELINE, |_| true, 15, |it| visitors::of_member(it).boxed()),
    (checks::SEND_TIMEOUT, keys::allows_large, 6, |it| visitors::stop_reading(it).boxed()),
    (checks::PROXY_TRANSPARENT, has_proxy, 50, |it| proxy::traffic::run(it).boxed()),
    (checks::PROXY_FORWARDS, has_proxy, 30, |it| proxy::failures::forward(it).boxed()),
    (checks::PROXY_OUTAGE, has_proxy, 15, |it| proxy::failures::outage(it).boxed()),
    (
        checks::PROXY_BUDGET,
        |it| has_proxy(it) && keys::allows_large(it),
        35,
        |it| proxy::slow_clients::run(it).boxed(),
    ),
    (checks::PROXY_BASELINE, has_proxy, 30, |it| visitors::of_proxy(it).boxed()),
    (
        checks::PROXY_PERMISSIONS,
        |it| has_proxy(it) && it.spec.traffic.access,
        100,
        |it| proxy::permissions::run(it).boxed(),
    ),
    (
        checks::CLIENT_LOGIN,
        |it| has_library(it) && it.spec.traffic.access,
        40,
        |it| library::requests::log_in(it).boxed(),
    ),
    (checks::CLIENT_RETRIES, has_library, 30, |it| library::requests::retry(it).boxed()),
    (checks::CLIENT_CACHE, has_library, 40, |it| library::cache::run(it).boxed()),
    (checks::WORK_QUEUE, has_library, 40, |it| library::work_queue::run(it).boxed()),
    (checks::CLIENT_SUCCESSION, has_library, 35, |it| library::election::run(it).boxed()),
];

fn has_proxy(run: &RunContext) -> bool {
    run.spec.traffic.calls.proxy_permille > 0
}

fn has_library(run: &RunContext) -> bool {
    run.spec.traffic.cache_clients > 0
}

fn stream(run: &RunContext, check: &str, ordinal: u64) -> Stream {
    run.environment.streams.open(check, run.spec.salt, ordinal)
}

pub(super) const PHASE: Phase = Phase {
    stage: Stage::Unrecorded,
    run: |progress| Box::pin(run(progress.attempt.run, progress.clients()).map(|()| Ok(None))),
};

/// `clients` is the node of the workloads.
async fn run(run: &RunContext, clients: &NodeHandle) {
    if !run.capabilities().frees_client_resources {
        return;
    }
    vanish(run, clients, Some(ClientNumber::PROXY));
    if has_proxy(run) {
        conduct(run, checks::PROXY_BASELINE, |it| {
            baseline::of_proxy(it, ClientNumber::PROXY, None).boxed()
        })
        .await;
    }
    conduct(run, checks::MEMBER_BASELINE, |it| baseline::of_members(it).boxed()).await;
    for (check, is_requested, percent, session) in SESSIONS {
        if is_requested(run) && stream(run, check, 0).below(100) < *percent {
            conduct(run, check, *session).await;
        }
    }
}

/// Runs one session. Its failure counts only if the cluster has served without interruption.
async fn conduct(run: &RunContext, check: &'static str, session: Script) {
    let mut members = run.model().machines(|it| it.is_member() && it.role == Role::Data);
    members.retain(|it| run.cluster.running().contains(it));
    let mut stream = stream(run, check, 1);
    let Some(&member) = members.get(stream.below(members.len().max(1) as u64) as usize) else {
        return;
    };
    let (node, own) = (Handle::current().create_node().name("session").build(), run.clone());
    let incidents = || (run.observer.leader_changes(), run.cluster.exits().len());
    let before = incidents();
    let task = node.spawn(async move {
        let rig = Rig::new(own, check, member, stream).await;
        let result = rig.within(120, "the end of a call", session(&rig)).await;
        (result.and_then(|it| it), rig.direct.is_disturbed())
    });
    let (result, is_disturbed) = task.await.expect("a session is not cancelled");
    let may_hide_leak = result.is_err() && is_disturbed;
    if let Err(failure) = result {
        let check = failure.check.unwrap_or(check);
        if is_disturbed || incidents() != before {
            let id = checks::all().find(|it| it.rule == check).map_or(check, |it| it.id);
            run.model().not_checked(format!(
                "{id} after the history, because the cluster delayed or refused a request"
            ));
        } else {
            run.violate(check, failure.reason);
        }
    }
    vanish(run, &node, None);
    if may_hide_leak
        && incidents() == before
        && let Some(failure) = lasting_overload(run, member).await
        && incidents() == before
    {
        run.violate(checks::MEMBER_BASELINE, failure.reason);
    }
}

/// Returns a failure if a member without clients stays overloaded. A leaked budget would otherwise excuse every session.
async fn lasting_overload(run: &RunContext, member: Member) -> Option<Failure> {
    let (node, own) = (Handle::current().create_node().name("session").build(), run.clone());
    let stream = stream(run, checks::MEMBER_BASELINE, 2);
    let script: Script = |it| baseline::admits_requests(it).boxed();
    let task = node.spawn(async move {
        let rig = Rig::new(own, checks::MEMBER_BASELINE, member, stream).await;
        let result = rig.within(120, "the end of a call", script(&rig)).await;
        result.ok().and_then(Result::err)
    });
    let failure = task.await.expect("a session is not cancelled");
    vanish(run, &node, None);
    failure
}

/// Kills all clients but `spared`. A reset stands for the pings that would find their half-open connections after hours.
fn vanish(run: &RunContext, node: &NodeHandle, spared: Option<ClientNumber>) {
    let (net, processes) = (&run.environment.net, ClientProcesses::of(run.model()));
    for number in processes.numbers().into_iter().filter(|it| Some(*it) != spared) {
        processes.add_faults(net, number, 1, 0);
    }
    Handle::current().kill(node.id());
    let spared = spared.map(Host::Client);
    for client in net.clients().into_iter().filter(|it| Some(*it) != spared) {
        net.kill(client);
    }
    for server in Member::all(run.spec.members).map(Host::Member).chain(spared) {
        for client in net.with(|it, _| it.connected_to(server)) {
            if client.member().is_none() && Some(client) != spared {
                net.reset(FAULT, server, client, Reset::Both);
            }
        }
    }
}
