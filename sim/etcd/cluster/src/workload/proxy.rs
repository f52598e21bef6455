//! Runs `mettled proxy` in front of the cluster, with a watcher of all keys.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::FutureExt as _;
use mettle_world::host::{CLIENT_PORT, ClientNumber, Host};
use mettle_world::member::Member;

use super::evidence::watch_all;
use super::{Tasks, Workload};
use crate::client::accounts::password;
use crate::client::{ClientEnv, ClientProcesses, Route, cache_options};
use crate::context::RunContext;
use crate::target::{LinkedProxy, Proxy, ProxyOptions};

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |run| run.spec.traffic.calls.proxy_permille > 0, start };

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
    let root_password = run.spec.traffic.access.then(|| password(0));
    let linked = Box::pin(link(run.clone(), env));
    run.target.start_proxy(Proxy { spec: run.spec.clone(), root_password, linked }).await;
}

async fn link(run: RunContext, env: ClientEnv) -> LinkedProxy {
    let address = SocketAddr::new(Host::Client(ClientNumber::PROXY).ip(), CLIENT_PORT);
    let listener = env.net.listen(address).await.expect("the proxy's host has no other listener");
    let mut stream = run.environment.streams.open("proxy", 0, 0);
    let client =
        Route::Direct.connect(&env, &run.spec, run.capabilities(), run.model(), &mut stream);
    let options = ProxyOptions {
        // With a prefix, some watchers and reads are outside the cache.
        cache_prefix: ["", "", "k"][stream.below(3) as usize].into(),
        // The cache reads with the root certificate of its host, which callers must not inherit.
        has_certificate: run.spec.traffic.access,
        ..ProxyOptions::new(cache_options(&env, &mut stream), Duration::from_secs(1))
    };
    LinkedProxy { options, client, clock: env.clock, listener }
}
