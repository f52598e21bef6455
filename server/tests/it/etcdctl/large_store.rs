//! Migrates 100,000 keys with leases and history from etcd to `mettled`, and back.

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::request_op::Request;
use mettle_server::platform::{Platform, real};
use mettle_server::transport::Channel;

use super::backup::saved_killed;
use super::cluster::{Binary, Cluster};

const KEYS: usize = 100_000;
/// One key in this many is changed after the fill, alternately by a put and by a delete.
const CHANGED: usize = 10;
/// One key in this many is attached to a lease.
const LEASED: usize = 20;
const LEASES: i64 = 10;
/// etcd's default limit on operations per transaction.
const OPERATIONS: usize = 128;
/// Number of transactions in flight.
const IN_FLIGHT: usize = 16;
/// The revision at which all keys exist and none has been changed.
const PAST: i64 = KEYS.div_ceil(OPERATIONS) as i64 + 1;

/// A summary of a store's client-visible content.
#[derive(Debug, PartialEq, Eq)]
struct Content {
    revision: i64,
    now: Digest,
    /// The first 10,000 keys at revision [`PAST`].
    past: Digest,
    /// The id, granted TTL and keys of each lease.
    leases: Vec<(i64, i64, Digest)>,
}

/// The count and the CRC32C of a sequence of items.
#[derive(Debug, Default, PartialEq, Eq)]
struct Digest(usize, u32);

impl Digest {
    fn of<T: AsRef<[u8]>>(items: impl IntoIterator<Item = T>) -> Digest {
        items.into_iter().fold(Digest::default(), |Digest(count, crc), item| {
            Digest(count + 1, crc32c::crc32c_append(crc, item.as_ref()))
        })
    }
}

fn key(number: usize) -> String {
    format!("k{number:06}")
}

fn put(number: usize, value: String) -> Request {
    let lease =
        if number.is_multiple_of(LEASED) { (number / LEASED) as i64 % LEASES + 1 } else { 0 };
    let put = pb::PutRequest {
        key: key(number).into(),
        value: value.into(),
        lease,
        ..Default::default()
    };
    Request::RequestPut(put)
}

/// Sends `requests`, batched into transactions.
async fn write(channel: &Channel, requests: impl Iterator<Item = Request>) {
    let operations: Vec<_> =
        requests.map(|request| pb::RequestOp { request: Some(request) }).collect();
    let transactions: Vec<_> = operations.chunks(OPERATIONS).collect();
    for some in transactions.chunks(IN_FLIGHT) {
        let sent = some.iter().map(|operations| {
            let txn = pb::TxnRequest { success: operations.to_vec(), ..Default::default() };
            let mut kv = KvClient::new(channel.clone());
            async move { kv.txn(txn).await.unwrap() }
        });
        join_all(sent).await;
    }
}

async fn fill(channel: &Channel) {
    let mut leases = LeaseClient::new(channel.clone());
    for id in 1..=LEASES {
        leases.lease_grant(pb::LeaseGrantRequest { id, ttl: 9_000 + id }).await.unwrap();
    }
    write(channel, (0..KEYS).map(|number| put(number, format!("value of {number}")))).await;
    let changes = (0..KEYS).step_by(CHANGED).map(|number| {
        if number.is_multiple_of(2 * CHANGED) {
            return put(number, "another value".to_owned());
        }
        let key = key(number).into();
        Request::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() })
    });
    write(channel, changes).await;
}

async fn content(cluster: &Cluster, platform: &Platform) -> Content {
    let channel = cluster.channel(0, &platform.net, &platform.clock);
    let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    let mut range = async |range_end: &'static str, revision| {
        let (key, range_end) = ("k".into(), range_end.into());
        let range = pb::RangeRequest { key, range_end, revision, ..Default::default() };
        let found = kv.range(range).await.unwrap().into_inner();
        let digest = Digest::of(found.kvs.iter().map(prost::Message::encode_to_vec));
        (found.header.unwrap().revision, digest)
    };
    let ((revision, now), (_, past)) = (range("l", 0).await, range("k01", PAST).await);
    let mut client = LeaseClient::new(channel);
    let found = client.lease_leases(pb::LeaseLeasesRequest {}).await.unwrap().into_inner();
    let mut leases = Vec::new();
    for pb::LeaseStatus { id } in found.leases {
        let request_ttl = pb::LeaseTimeToLiveRequest { id, keys: true };
        let mut lease = client.lease_time_to_live(request_ttl).await.unwrap().into_inner();
        lease.keys.sort_unstable();
        leases.push((id, lease.granted_ttl, Digest::of(lease.keys)));
    }
    leases.sort_unstable_by_key(|(id, ..)| *id);
    Content { revision, now, past, leases }
}

#[test(needs(ETCD, ETCDCTL), slow)]
#[tokio::main(flavor = "current_thread")]
async fn a_large_store_migrates_from_etcd_and_back() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let platform = real::platform(dir).unwrap();
    let etcd = Cluster::start(Binary::Etcd, 1);
    fill(&etcd.channel(0, &platform.net, &platform.clock)).await;
    let before = content(&etcd, &platform).await;
    assert_eq!((before.now.0, before.past.0), (KEYS - KEYS / CHANGED / 2, 10_000));
    assert_eq!(before.leases.len(), LEASES as usize);
    let file = etcd.path("backup.db");
    etcd.etcdctl(&["snapshot", "save", &file], "");

    let mut ours =
        Cluster::restored_by(Binary::Mettled, Binary::Mettled, 1, &file, &["--reuse-revisions"]);
    assert_eq!(content(&ours, &platform).await, before);
    let file = ours.path("backup.db");
    saved_killed(&mut ours, &file);
    let back = Cluster::restore(Binary::Etcd, 1, &file);
    assert_eq!(content(&back, &platform).await, before);
    drop((etcd, ours, back));
}
