//! Runs `mettled proxy` in front of the cluster, on a host of its own.

use std::net::SocketAddr;

use mettle_platform::transport::Settings;
use mettle_server::proxy::{self, ProxyConfig};

use super::Workload;
use super::evidence::watch_all;
use crate::client::{CacheClient, cache_options};
use crate::host::{CLIENT_PORT, ClientNumber, Host};
use crate::member::Member;
use crate::run_context::RunContext;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |plan| plan.traffic.calls.proxy_permille > 0,
    start: |run, tasks| {
        tasks.background(serve(run.clone()));
        let number = ClientNumber::PROXY_EVIDENCE;
        let mut first = Some(run.client(number).through_proxy());
        tasks.background(run.each_epoch(move |run| {
            let client = first.take().unwrap_or_else(|| run.client(number).through_proxy());
            let recorder = run.recorder.clone();
            recorder.cached(number, 0);
            watch_all(run, client, Member::first(), move |revision| {
                recorder.cached(number, revision)
            })
        }));
    },
};

/// Serves until the run ends.
pub(super) async fn serve(run: RunContext) {
    let env = run.client_env(ClientNumber::PROXY);
    let address = SocketAddr::new(Host::Client(ClientNumber::PROXY).ip(), CLIENT_PORT);
    let listener = env.net.listen(address).await.expect("the proxy's host has no other listener");
    let mut stream = run.environment.streams.open("proxy", 0, 0);
    let client = CacheClient::connect(&env, run.plan.serving_members(), &mut stream);
    let config = ProxyConfig {
        // With a prefix, some watchers and reads are outside the cache.
        cache_prefix: ["", "", "k"][stream.below(3) as usize].into(),
        cache: cache_options(&env, &mut stream),
        progress_interval: std::time::Duration::from_secs(1),
        // The cache reads with the root certificate of its host, which callers must not inherit.
        has_certificate: run.plan.traffic.access,
        ..ProxyConfig::default()
    };
    Box::pin(proxy::run(config, client, env.clock, (listener, Settings::client_api()), None)).await;
}
