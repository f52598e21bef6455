//! The clients that stay attached through a drill's incidents: a watcher, an informer, and a watcher behind the proxy.
//!
//! Each keeps a copy of all keys. Whatever an incident does, every copy must be right again once the cluster is whole.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::etcdserverpb::{self as pb, kv_client::KvClient, watch_client::WatchClient};
use mettle_api::mvccpb::{KeyValue, event::EventType};
use mettle_client::{Cache, Change, Client, Informer, KeyRange, Options};
use mettle_platform::transport::{Channel, Settings};
use mettle_scenarios::checks::{INFORMER, SAME_CONTENTS};
use mettle_world::host::{CLIENT_PORT, ClientNumber, Host};
use mettle_world::member::Member;
use tokio_stream::StreamExt as _;
use tonic::Status;

use super::background::{ALL, Background, Notes, create};
use super::{Drill, MACHINES, Outcome};
use crate::client::{ClientEnv, cache_options};
use crate::target::{LinkedProxy, ProxyOptions};

const CLIENT: ClientNumber = ClientNumber::auxiliary(60);
const PROXY: ClientNumber = ClientNumber::auxiliary(61);
const RETRY: Duration = Duration::from_millis(300);

type Keys = BTreeMap<Bytes, KeyValue>;

pub(super) struct Followers {
    watcher: Background<Keys>,
    informer: Background<Keys>,
    behind_proxy: Background<Keys>,
    _proxy: Background<()>,
}

fn channel(env: &ClientEnv, to: Host) -> Channel {
    let settings = Settings { connect_timeout: RETRY, ..Settings::peer() };
    Channel::new(
        env.net.clone(),
        env.clock.clone(),
        SocketAddr::new(to.ip(), CLIENT_PORT),
        settings,
    )
}

fn channels(env: &ClientEnv) -> Vec<Channel> {
    MACHINES.map(|number| channel(env, Host::Member(Member::of(number)))).collect()
}

fn library(env: &ClientEnv) -> Client {
    let request_timeout = 2 * Duration::from_millis(env.election_ms);
    Client::with_channels(
        channels(env),
        env.clock.clone(),
        Options { request_timeout, ..Options::default() },
    )
}

/// Lists and then watches, as a controller does. It begins again, at the next endpoint, only when its stream ends.
async fn reflect(env: ClientEnv, endpoints: Vec<Channel>, keys: Notes<Keys>) {
    for endpoint in endpoints.iter().cycle() {
        let follow = async {
            let all = pb::RangeRequest { key: ALL, range_end: ALL, ..Default::default() };
            let listed = KvClient::new(endpoint.clone()).range(all).await?.into_inner();
            *keys.get() = listed.kvs.into_iter().map(|kv| (kv.key.clone(), kv)).collect();
            let first = create(0, ALL, listed.header.unwrap_or_default().revision + 1);
            let requests = tokio_stream::once(first).chain(tokio_stream::pending());
            let mut stream = WatchClient::new(endpoint.clone()).watch(requests).await?.into_inner();
            while let Some(response) = stream.message().await?.filter(|it| !it.canceled) {
                for event in response.events {
                    let (kind, kv) = (event.r#type(), event.kv.unwrap_or_default());
                    match kind {
                        EventType::Put => keys.get().insert(kv.key.clone(), kv),
                        EventType::Delete => keys.get().remove(&kv.key),
                    };
                }
            }
            Ok::<_, Status>(())
        };
        follow.await.ok();
        env.clock.sleep(RETRY).await;
    }
}

async fn inform(env: ClientEnv, cache: Cache, keys: Notes<Keys>) {
    let mut informer = Informer::new(&cache);
    loop {
        match informer.next().await {
            Ok(Change::Added(new) | Change::Updated { new, .. }) => {
                _ = keys.get().insert(new.key.clone(), new);
            }
            Ok(Change::Deleted(old)) => _ = keys.get().remove(&old.key),
            Err(_) => env.clock.sleep(RETRY).await,
        }
    }
}

impl Drill {
    pub(super) fn attach(&mut self) {
        if self.followers.is_some() {
            return;
        }
        self.step(None, "attach a watcher, an informer and a proxy".to_owned());
        let election_ms = self.election_ns / 1_000_000;
        let [env, host] =
            [CLIENT, PROXY].map(|it| ClientEnv { election_ms, ..self.run.client_env(it) });
        let cache = Cache::new(
            library(&env),
            KeyRange::prefix(""),
            cache_options(&env, &mut self.faults.stream),
        );
        let options = ProxyOptions::new(
            cache_options(&host, &mut self.faults.stream),
            Duration::from_secs(1),
        );
        let (tools, to_proxy) = (self.run.tools(), vec![channel(&env, Host::Client(PROXY))]);
        let serve = async move {
            let address = SocketAddr::new(Host::Client(PROXY).ip(), CLIENT_PORT);
            let listener = host.net.listen(address).await.expect("the port is free");
            let options = ProxyOptions { has_certificate: true, ..options };
            tools
                .serve_proxy(LinkedProxy {
                    options,
                    client: library(&host),
                    clock: host.clock,
                    listener,
                })
                .await;
        };
        self.followers = Some(Followers {
            watcher: Background::start(|keys| reflect(env.clone(), channels(&env), keys)),
            informer: Background::start(|keys| inform(env.clone(), cache, keys)),
            behind_proxy: Background::start(|keys| reflect(env.clone(), to_proxy, keys)),
            _proxy: Background::start(|_| serve),
        });
    }

    /// Waits until each client has the keys of a cluster that is whole.
    pub(super) async fn check_followers(&mut self) -> Outcome {
        let Some(followers) = self.followers.take() else { return Ok(()) };
        let mut copies = vec![
            ("a watcher", SAME_CONTENTS, &followers.watcher),
            ("an informer", INFORMER, &followers.informer),
        ];
        // Root has only a certificate, which the proxy does not pass on.
        if self.contents[&0].auth.is_empty() {
            copies.push(("a watcher behind the proxy", SAME_CONTENTS, &followers.behind_proxy));
        }
        for (who, check, copy) in copies {
            let is_right = async |drill: &Drill| {
                let keys: Vec<KeyValue> = copy.notes.get().values().cloned().collect();
                drill.contents[&0]
                    .key_difference(&keys)
                    .map_or(Ok(()), |it| Err(Status::unknown(it)))
            };
            self.run.count_case(check);
            let failure = format!("{who} that has stayed attached does not get the cluster's keys");
            self.retry(check, None, &failure, is_right).await?;
        }
        self.followers = Some(followers);
        Ok(())
    }
}
