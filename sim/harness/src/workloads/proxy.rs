//! Runs `mettled proxy` in front of the cluster, with a watcher of all keys.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::FutureExt as _;
use mettle_platform::transport::Settings;
use mettle_server::proxy::{self, ProxyConfig};

use super::evidence::watch_all;
use super::{Tasks, Workload};
use crate::client::{ClientProcesses, Route, cache_options};
use crate::executable::is_in_process;
use crate::host::{CLIENT_PORT, ClientNumber, Host};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::traced::processes;

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |plan| plan.traffic.calls.proxy_permille > 0, start };

fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    let (own, number) = (run.clone(), ClientNumber::PROXY_EVIDENCE);
    ClientProcesses::of(run.model())
        .start(&run.environment.net, ClientNumber::PROXY, move || serve(own.clone()).boxed());
    tasks.background(run.each_epoch(move |run| async move {
        let (client, recorder) = (run.client(number).through_proxy(), run.recorder.clone());
        recorder.cached(number, 0);
        run.model().caches_are_current().await;
        watch_all(run, client, Member::first(), move |revision| recorder.cached(number, revision))
            .await;
    }));
}

async fn serve(run: RunContext) {
    let env = run.client_env(ClientNumber::PROXY);
    if !is_in_process() {
        return processes::start_proxy(&run.plan);
    }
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
