//! Tests that 64 concurrent clients see no errors or hangs, and that killing the leader stalls them for one election.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::{PutRequest, RangeRequest};
use mettle_server::platform::{Platform, real};
use mettle_server::transport::Channel;
use tonic::{Request, Status};

use super::cluster::{Binary, Cluster};

const CLIENTS: usize = 64;
/// Longer than the server's request timeout.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The results of one client.
#[derive(Default)]
struct Outcome {
    acknowledged: Vec<String>,
    refused: Vec<Status>,
    slowest: Duration,
}

/// Puts new keys through one member until stopped, and reads back every tenth.
#[expect(clippy::disallowed_methods, reason = "real processes need the real clock")]
async fn work(client: usize, channel: Channel, stop: Arc<AtomicBool>) -> Outcome {
    let mut results = Outcome::default();
    let mut kv = KvClient::new(channel);
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let key = format!("c{client:02}/{number:06}");
        let put =
            PutRequest { value: key.clone().into(), key: key.clone().into(), ..Default::default() };
        let mut request = Request::new(put);
        request.set_timeout(CALL_TIMEOUT);
        let began = Instant::now();
        match kv.put(request).await {
            Ok(_) => results.acknowledged.push(key.clone()),
            Err(status) => results.refused.push(status),
        }
        if number % 10 == 0 {
            let mut request = Request::new(RangeRequest { key: key.into(), ..Default::default() });
            request.set_timeout(CALL_TIMEOUT);
            results.refused.extend(kv.range(request).await.err());
        }
        results.slowest = results.slowest.max(began.elapsed());
    }
    results
}

struct Load {
    stop: Arc<AtomicBool>,
    clients: Vec<tokio::task::JoinHandle<Outcome>>,
}

impl Load {
    fn start(cluster: &Cluster, platform: &Platform) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let start = |client: usize| {
            let member = client % cluster.size();
            let channel = cluster.channel(member, &platform.net, &platform.clock);
            tokio::spawn(work(client, channel, stop.clone()))
        };
        let clients = (0..CLIENTS).map(start).collect();
        Load { stop, clients }
    }

    /// Stops the clients and returns their results, indexed by client.
    async fn end(self) -> Vec<Outcome> {
        self.stop.store(true, Ordering::Relaxed);
        let mut results = Vec::new();
        for client in self.clients {
            results.push(client.await.unwrap());
        }
        results
    }
}

fn platform() -> Platform {
    real::platform(env!("CARGO_TARGET_TMPDIR").as_ref()).unwrap()
}

#[test(needs(ETCDCTL), slow)]
#[tokio::main(flavor = "current_thread")]
async fn sixty_four_clients_lose_no_request() {
    let platform = platform();
    let cluster = Cluster::start(Binary::Mettled, 3);
    let load = Load::start(&cluster, &platform);
    platform.clock.sleep(Duration::from_secs(5)).await;
    let results = load.end().await;
    let refused: Vec<&Status> = results.iter().flat_map(|results| &results.refused).collect();
    assert!(refused.is_empty(), "{} requests failed, first: {:?}", refused.len(), refused[0]);
    let acknowledged: usize = results.iter().map(|results| results.acknowledged.len()).sum();
    assert!(acknowledged > CLIENTS, "only {acknowledged} puts were acknowledged");
}

#[test(needs(ETCDCTL), slow)]
#[tokio::main(flavor = "current_thread")]
async fn a_killed_leader_under_load_costs_one_election() {
    let platform = platform();
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    let load = Load::start(&cluster, &platform);
    platform.clock.sleep(Duration::from_secs(2)).await;
    let leader = cluster.leader();
    cluster.kill(leader);
    platform.clock.sleep(Duration::from_secs(6)).await;
    let results = load.end().await;
    for (client, results) in results.iter().enumerate() {
        if client % cluster.size() == leader {
            continue;
        }
        // Pending proposals are resent to the new leader, so clients of the surviving members see no error.
        assert!(results.refused.is_empty(), "client {client}: {:?}", results.refused[0]);
        // An election takes up to two election timeouts of 1 s each, and a split vote needs a second election.
        assert!(results.slowest < Duration::from_secs(5), "client {client}: {:?}", results.slowest);
    }
    cluster.start_member(leader);
    cluster.wait_until_serving();
    let channel = cluster.channel(leader, &platform.net, &platform.clock);
    let mut kv = KvClient::new(channel).max_decoding_message_size(usize::MAX);
    let all = RangeRequest { key: "c".into(), range_end: "d".into(), ..Default::default() };
    let found = kv.range(all).await.unwrap().into_inner();
    let found: std::collections::BTreeMap<_, _> =
        found.kvs.into_iter().map(|kv| (kv.key, kv.value)).collect();
    for key in results.iter().flat_map(|results| &results.acknowledged) {
        assert_eq!(
            found.get(key.as_bytes()).map(|v| &v[..]),
            Some(key.as_bytes()),
            "an acknowledged write was lost"
        );
    }
}
