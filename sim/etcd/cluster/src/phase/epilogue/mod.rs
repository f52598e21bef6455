//! The epilogue: what is checked after the history has ended.
//!
//! All clients vanish, and the members and the proxy must free what they used. Then the run draws short random
//! sessions of a single client. With no other writer, a session knows the exact result of each call, and through a `tap`
//! it sees, delays and fails the requests that the proxy or the library makes. Its calls are not in the history,
//! but in the [transcript](crate::transcript).

mod baseline;
mod keys;
mod library;
mod line;
mod memory;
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
use mettle_scenarios::kinds::Step;
use mettle_scenarios::kinds::shipped::{EPILOGUE, EPILOGUE_ID};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::net::Reset;
use mettle_world::stream::Stream;

use super::{Phase, Stage};
use crate::client::ClientProcesses;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use rig::{Checked, Rig, RigFailure};
use tap::FAULT;

type Script = for<'r> fn(&'r Rig) -> BoxFuture<'r, Checked>;

/// One test of the epilogue.
struct Session {
    /// One of the steps of [`EPILOGUE`].
    name: &'static str,
    /// The check that it reports by default.
    check: &'static str,
    /// The runs that may draw it, and its chance in percent.
    drawn_in: (fn(&RunContext) -> bool, u64),
    need: Need,
    script: Script,
}

/// A condition without which a session cannot run, and its description.
type Need = (fn(&RunContext) -> bool, &'static str);

const NOTHING: Need = (|_| true, "");
const LARGE_VALUES: Need = (keys::allows_large, "the default `--max-request-bytes`");
const USERS: Need = (|run| run.spec.traffic.access, "`access = true`");

macro_rules! sessions {
    ($($name:literal: $check:ident, $percent:literal of $runs:expr, $need:expr, $script:path;)*) => {
        &[$(Session {
            name: $name,
            check: checks::$check,
            drawn_in: ($runs, $percent),
            need: $need,
            script: |it| $script(it).boxed(),
        }),*]
    };
}

/// The election is last, because the leases that it leaves would expire during another session.
const SESSIONS: &[Session] = sessions! {
    "member_visitors": MEMBER_BASELINE, 15 of |_| true, NOTHING, visitors::of_member;
    "unread_response": SEND_TIMEOUT, 6 of |_| true, LARGE_VALUES, visitors::stop_reading;
    "wide_requests": MEMORY_BOUNDED, 4 of |_| true, LARGE_VALUES, memory::run;
    "proxy_traffic": PROXY_TRANSPARENT, 50 of has_proxy, NOTHING, proxy::traffic::run;
    "proxy_failures": PROXY_FORWARDS, 30 of has_proxy, NOTHING, proxy::failures::forward;
    "proxy_outage": PROXY_OUTAGE, 15 of has_proxy, NOTHING, proxy::failures::outage;
    "proxy_slow_clients": PROXY_BUDGET, 35 of has_proxy, LARGE_VALUES, proxy::slow_clients::run;
    "proxy_visitors": PROXY_BASELINE, 30 of has_proxy, NOTHING, visitors::of_proxy;
    "proxy_permissions": PROXY_PERMISSIONS, 100 of has_proxy, USERS, proxy::permissions::run;
    "client_login": CLIENT_LOGIN, 40 of has_library, USERS, library::requests::log_in;
    "client_retries": CLIENT_RETRIES, 30 of has_library, NOTHING, library::requests::retry;
    "client_cache": CLIENT_CACHE, 40 of has_library, NOTHING, library::cache::run;
    "client_work_queue": WORK_QUEUE, 40 of has_library, NOTHING, library::work_queue::run;
    "client_election": CLIENT_SUCCESSION, 35 of has_library, NOTHING, library::election::run;
};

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
    let (transcript, baseline) = (run.transcript(), Step { name: "baseline", position: None });
    transcript.begin(EPILOGUE_ID, EPILOGUE.name, baseline.to_string());
    transcript.step(None, "all clients vanish".to_owned());
    vanish(run, clients, Some(ClientNumber::PROXY));
    if has_proxy(run) {
        conduct(run, baseline, checks::PROXY_BASELINE, |it| {
            baseline::of_proxy(it, ClientNumber::PROXY, None).boxed()
        })
        .await;
    }
    conduct(run, baseline, checks::MEMBER_BASELINE, |it| baseline::of_members(it).boxed()).await;
    for (step, session) in selected(run) {
        transcript.begin(EPILOGUE_ID, EPILOGUE.name, step.to_string());
        conduct(run, step, session.check, session.script).await;
    }
    transcript.end();
    for request in requests(run) {
        run.ledger.effect(request.id, Effect::Seen);
    }
}

fn requests(run: &RunContext) -> impl Iterator<Item = &PlannedFault> {
    run.spec.faults.iter().filter(|it| it.fault.word() == EPILOGUE.name)
}

/// Returns the sessions that the plan lists, or else those that the seed draws.
fn selected(run: &RunContext) -> Vec<(Step, &'static Session)> {
    let listed = requests(run).filter_map(PlannedFault::steps).reduce(|all, it| [all, it].concat());
    let mut selected = Vec::new();
    for session in SESSIONS {
        let Session { name, check, drawn_in: (may_draw, percent), need: (is_met, need), .. } =
            *session;
        let Some(listed) = &listed else {
            let is_drawn =
                may_draw(run) && is_met(run) && stream(run, check, 0).below(100) < percent;
            selected.extend(is_drawn.then_some((Step { name, position: None }, session)));
            continue;
        };
        // A session expects its keys and users to be new, so it runs only once.
        match listed.iter().find(|it| it.name == name) {
            Some(step) if is_met(run) => selected.push((*step, session)),
            Some(_) => {
                run.model().not_checked(format!("the epilogue's test {name}, which needs {need}"));
            }
            None => {}
        }
    }
    selected
}

/// Runs one session. Its failure counts only if the cluster has served without interruption.
async fn conduct(run: &RunContext, step: Step, check: &'static str, session: Script) {
    let mut members = run.model().machines(|it| it.is_member() && it.role == Role::Data);
    members.retain(|it| run.cluster.running().contains(it));
    let mut stream = stream(run, check, 1);
    for _ in 0..step.position.unwrap_or(0) {
        stream.below(1);
    }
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
            run.violate(
                check,
                [member],
                format!("{}; in the epilogue's test {step}", failure.reason),
            );
        }
    }
    vanish(run, &node, None);
    if may_hide_leak
        && incidents() == before
        && let Some(failure) = lasting_overload(run, member).await
        && incidents() == before
    {
        run.violate(checks::MEMBER_BASELINE, [member], failure.reason);
    }
}

/// Returns a failure if a member without clients stays overloaded. A leaked budget would otherwise excuse every session.
async fn lasting_overload(run: &RunContext, member: Member) -> Option<RigFailure> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_session_and_host_has_its_name() {
        assert!(SESSIONS.iter().map(|it| &it.name).eq(EPILOGUE.steps));
        let hosts = [tap::TAP, rig::CALLER, proxy::PROXY, visitors::VISITOR];
        assert_eq!(hosts.map(|it| it.to_string()), ["relay", "tester", "proxy", "visitor"]);
    }
}
