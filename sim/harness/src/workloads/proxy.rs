//! Runs `mettled proxy` in front of the cluster, with a watcher of all keys and an idle stream.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{FutureExt as _, join_all};
use mettle_api::etcdserverpb::{self as pb, lease_client::LeaseClient};
use mettle_checker::history::{RangeRequest, Request};
use mettle_checker::service::{Exemption, Scope};
use mettle_platform::transport::Settings;
use mettle_scenarios::checks;
use mettle_scenarios::time::MILLISECOND;
use mettle_server::proxy::{self, ProxyConfig};
use tokio_stream::{StreamExt as _, iter, pending};

use super::evidence::watch_all;
use super::{Tasks, Workload};
use crate::client::{Client, ClientProcesses, Route, cache_options};
use crate::host::{CLIENT_PORT, ClientNumber, Host};
use crate::member::Member;
use crate::run_context::RunContext;

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |plan| plan.traffic.calls.proxy_permille > 0, start };

/// The proxy chooses the member, so its clients ignore this one.
const ANY: Member = Member::first();

fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    let (own, number) = (run.clone(), ClientNumber::PROXY_EVIDENCE);
    ClientProcesses::of(run.model())
        .start(&run.environment.net, ClientNumber::PROXY, move || serve(own.clone()).boxed());
    tasks.background(run.each_epoch(move |run| async move {
        let (client, recorder) = (run.client(number).through_proxy(), run.recorder.clone());
        recorder.cached(number, 0);
        run.model().caches_are_current().await;
        watch_all(run, client, ANY, move |revision| recorder.cached(number, revision)).await;
    }));

    tasks.foreground(run.each_epoch_of_traffic(|run| async move {
        let mut client = run.client(ClientNumber::auxiliary(53)).through_proxy();
        while client.now_ns() < run.plan.duration_ns {
            tokio::select! {
                biased;
                () = run.sleep_until(u64::MAX) => {}
                _ = Box::pin(idle_stream(&run, &mut client)) => {}
            }
            run.sleep_until(client.now_ns() + run.plan.cluster.election_ms * MILLISECOND / 2).await;
        }
    }));
}

async fn serve(run: RunContext) {
    let env = run.client_env(ClientNumber::PROXY);
    let address = SocketAddr::new(Host::Client(ClientNumber::PROXY).ip(), CLIENT_PORT);
    let listener = env.net.listen(address).await.expect("the proxy's host has no other listener");
    let mut stream = run.environment.streams.open("proxy", 0, 0);
    let client = Route::Direct.connect(&env, &run.plan, run.model(), &mut stream);
    let config = ProxyConfig {
        // With a prefix, some watchers and reads are outside the cache.
        cache_prefix: ["", "", "k"][stream.below(3) as usize].into(),
        cache: cache_options(&env, &mut stream),
        progress_interval: Duration::from_secs(1),
        // The cache reads with the root certificate of its host, which callers must not inherit.
        has_certificate: run.plan.traffic.access,
        ..ProxyConfig::default()
    };
    Box::pin(proxy::run(config, client, env.clock, (listener, Settings::client_api()), None)).await;
}

/// Holds a keep-alive stream until it ends, which it must if its member fails while another serves.
async fn idle_stream(run: &RunContext, client: &mut Client) -> Option<()> {
    let election_ns = run.plan.cluster.election_ms * MILLISECOND;
    let requests = iter([pb::LeaseKeepAliveRequest { id: i64::MAX }]).chain(pending());
    let mut responses =
        LeaseClient::new(client.converted(ANY)).lease_keep_alive(requests).await.ok()?.into_inner();
    let (id, members) =
        (responses.message().await.ok()??.header?.member_id, run.model().endpoints());
    let statuses = join_all(members.iter().map(|it| client.status(*it, election_ns / 2))).await;
    let member = members[statuses
        .into_iter()
        .position(|it| it.is_ok_and(|it| it.header.unwrap_or_default().member_id == id))?];
    let mut since_ns = client.now_ns();
    while responses.message().now_or_never().is_none() {
        // The probe in progress and the next take at most 1.6 request timeouts.
        if client.now_ns() > since_ns + election_ns * 7 / 2 {
            let ms = (client.now_ns() - since_ns) / MILLISECOND;
            run.broken(checks::PROXY_LEAVES, format!("the proxy left a stream on a failed member: {member} has not served for {ms} ms, while another has"));
            break;
        }
        client.pause(election_ns / 5).await;
        let get = Request::Range(RangeRequest { key: "idle".into(), ..RangeRequest::default() });
        let has_failed = |it: &Exemption| {
            it.interval.start <= since_ns && it.interval.end == u64::MAX && stops(run, it, member)
        };
        if run.ledger.exemptions().iter().any(has_failed) {
            run.looked(checks::PROXY_LEAVES);
            if client.call(ANY, get, election_ns * 2 / 5).await.response().is_some() {
                continue;
            }
        }
        since_ns = client.now_ns();
    }
    Some(())
}

/// Returns whether a fault certainly keeps `member` from serving linearizable reads.
fn stops(run: &RunContext, Exemption { scope, cause, .. }: &Exemption, member: Member) -> bool {
    let voters = run.model().voters();
    let is_cut_off = |own: &[u64], other: &[u64]| {
        own.contains(&member.into())
            && 2 * voters.iter().filter(|it| other.contains(&(**it).into())).count() > voters.len()
    };
    match (scope, cause.what.split(' ').next()) {
        (Scope::Members(group), Some("pause" | "suspend")) => group.contains(&member.into()),
        (Scope::Links { from, to }, Some("isolate" | "partition")) => {
            !cause.what.contains("->") && (is_cut_off(from, to) || is_cut_off(to, from))
        }
        _ => false,
    }
}
