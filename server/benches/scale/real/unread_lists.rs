//! Measures the proxy's memory while clients request large lists and read none of them.

use std::time::Duration;

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::limits::Limits;
use mettle_server::transport::Channel;
use tokio::time::{Instant, sleep};
use tonic::client::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;

use super::caches::Proxy;
use super::rows::{Rows, mib, seconds};
use crate::members::calls::expect_ok;
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;

pub(crate) const LIMITS: &str =
    "the proxy's budget for unread responses is 256 MiB (`--bound-answers-bytes`).";

const LISTS: usize = 50;
const KEYS: u64 = 12;
const DURATION: Duration = Duration::from_secs(12);

/// Reads only the headers of the response.
async fn start_list(
    channel: Channel,
    list: pb::RangeRequest,
) -> Result<Response<Streaming<pb::RangeResponse>>, Status> {
    let path = "/etcdserverpb.KV/Range".parse().unwrap();
    Grpc::new(channel).server_streaming(Request::new(list), path, ProstCodec::default()).await
}

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "unread", 1).await;
    for key in 0..KEYS {
        expect_ok(KvClient::new(cluster.channel(0)).put(data::put(key, 1_000_000))).await;
    }
    for (serializable, connections) in [(true, 1), (true, LISTS), (false, 1), (false, LISTS)] {
        let proxy = Proxy::start(&setup.server, setup, &cluster).await;
        let (process, list) =
            (proxy.process(), pb::RangeRequest { serializable, ..data::range_from(0) });
        process.reset_peak();
        let before = process.memory();
        let channels: Vec<_> = (0..connections).map(|_| cluster.channel_to(proxy.addr)).collect();
        let unread =
            channels.iter().cycle().take(LISTS).map(|it| start_list(it.clone(), list.clone()));
        let other = async {
            let mut kv =
                KvClient::new(cluster.channel_to(proxy.addr)).max_decoding_message_size(usize::MAX);
            let (end, mut slowest) = (Instant::now() + DURATION, [Duration::ZERO; 2]);
            while Instant::now() < end {
                sleep(Duration::from_millis(500)).await;
                let start = Instant::now();
                expect_ok(kv.put(data::put(KEYS, 256))).await;
                let between = Instant::now();
                assert_eq!(expect_ok(kv.range(list.clone())).await.kvs.len() as u64, KEYS + 1);
                slowest = [slowest[0].max(between - start), slowest[1].max(between.elapsed())];
            }
            slowest.map(seconds)
        };
        let (_responses, [put, listed]) = tokio::join!(join_all(unread), other);
        let (grown, budget) =
            (process.peak().saturating_sub(before), Limits::default().answers_bytes as u64);
        let source = if serializable { "cached" } else { "forwarded" };
        rows.record_with_target(
            "peak growth of the proxy",
            &format!("{LISTS} unread {source} lists of 12 MB; connections: {connections}"),
            &format!("{}; another client's calls all succeed, puts within {put} and lists within {listed}", mib(grown)),
            &mib(budget),
            grown <= budget,
        );
    }
}
