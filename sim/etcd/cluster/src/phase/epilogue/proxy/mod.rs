//! The sessions of `mettled proxy`. Each starts a proxy of its own in front of the tap.

pub(super) mod failures;
pub(super) mod permissions;
pub(super) mod slow_clients;
pub(super) mod traffic;
mod watches;
mod writes;

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::FutureExt as _;
use http::StatusCode;
use mettle_client::{CacheOptions, Options};
use mettle_world::host::{CLIENT_PORT, ClientNumber, Host};

use super::keys::LARGE_BYTES;
use super::line::Line;
use super::rig::{Checked, Rig};
use super::tap;
use crate::client::ClientProcesses;
use crate::show::Show as _;
use crate::target::{LinkedProxy, ProxyOptions};

pub(super) const PROXY: ClientNumber = ClientNumber::auxiliary(58);

/// A forwarded header, by which the tap's list shows whose request the proxy has made.
const TAG: &str = "client-api-version";

/// Room for one large response, which counts twice.
const BUDGET_BYTES: usize = 4 * LARGE_BYTES;
const RESPONSE_BYTES: usize = LARGE_BYTES * 3 / 2;

pub(super) fn config(rig: &Rig) -> ProxyOptions {
    let cache = CacheOptions {
        catch_up_timeout: 3 * rig.unit,
        probe_interval: rig.pick(&[1, 4]) * rig.unit / 4,
        ..CacheOptions::default()
    };
    ProxyOptions {
        response_limits: Some((BUDGET_BYTES, RESPONSE_BYTES)),
        ..ProxyOptions::new(cache, Duration::from_millis(200))
    }
}

fn spawn(rig: &Rig, config: ProxyOptions) {
    let (env, options) =
        (rig.run.client_env(PROXY), Options { request_timeout: 5 * rig.unit, ..rig.options() });
    let tools = rig.run.tools();
    ClientProcesses::of(rig.run.model()).start(&rig.run.environment.net, PROXY, move || {
        let (env, config, client) =
            (env.clone(), config.clone(), tap::client(&env, options.clone()));
        async move {
            let address = SocketAddr::new(Host::Client(PROXY).ip(), CLIENT_PORT);
            let listener = env.net.listen(address).await.expect("the port is free");
            tools
                .serve_proxy(LinkedProxy { options: config, client, clock: env.clock, listener })
                .await;
        }
        .boxed()
    });
}

/// Starts a proxy, and returns a connection to it once it is healthy.
pub(super) async fn start(rig: &Rig, config: ProxyOptions) -> Checked<Line> {
    let (prefix, namespace) = (config.cache_prefix.show(), config.namespace.show());
    rig.run
        .transcript()
        .step(None, format!("start a proxy with cache prefix {prefix} and namespace {namespace}"));
    rig.tap.set_caller(PROXY);
    spawn(rig, config);
    rig.pause(1).await;
    let line = connect(rig);
    rig.same("health of the proxy", &line.page("/health").await?.0, &StatusCode::OK)?;
    Ok(line)
}

fn connect(rig: &Rig) -> Line {
    rig.connect(Host::Client(PROXY), CLIENT_PORT)
}

/// Returns how many requests with this tag the proxy has forwarded since the last such call.
fn forwarded(rig: &Rig, method: &str, tag: &str) -> usize {
    rig.tap.take(method).iter().filter(|it| it.headers.get(TAG).is_some_and(|it| it == tag)).count()
}
