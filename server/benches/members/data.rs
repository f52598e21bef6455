//! Generates keys and values at little CPU cost to the client, and fills a store with them.

use std::cell::Cell;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::request_op::Request;
use mettle_server::transport::Channel;

use super::calls::expect_ok;

/// The prefix of every key.
pub(crate) const PREFIX: &str = "/registry/pods/";
/// The range end that covers every key.
pub(crate) const END: &str = "/registry/pods0";

/// Maximum number of keys. Both strides are primes above it, so multiplying by either permutes the key numbers.
pub(crate) const KEYS_MAX: u64 = 2_000_000_000;
pub(crate) const STRIDE: u64 = 2_654_435_761;
pub(crate) const OTHER_STRIDE: u64 = 2_246_822_519;

/// Puts per transaction. With 2 KiB values, a request is about 260 KiB.
const OPERATIONS: u64 = 128;
/// Transactions in flight during a fill.
const WRITERS: usize = 8;
const PROGRESS_EVERY: Duration = Duration::from_secs(10);

/// 16 MiB of random bytes. Every value is a slice of this buffer.
static NOISE: LazyLock<Bytes> =
    LazyLock::new(|| (0..(2 << 20)).flat_map(|_| random().to_le_bytes()).collect());

fn random() -> u64 {
    static DRAWN: AtomicU64 = AtomicU64::new(0);
    BuildHasherDefault::<DefaultHasher>::default().hash_one(DRAWN.fetch_add(1, Ordering::Relaxed))
}

pub(crate) fn random_below(end: u64) -> u64 {
    random() % end
}

/// Returns the key for `number`. Keys sort in numeric order.
pub(crate) fn key(number: u64) -> Bytes {
    format!("{PREFIX}{number:08x}").into()
}

/// Returns a random value of length `bytes`.
pub(crate) fn value(bytes: usize) -> Bytes {
    let from = random_below((NOISE.len() - bytes) as u64) as usize;
    NOISE.slice(from..from + bytes)
}

/// Returns a request that puts a random value at key `number`.
pub(crate) fn put(number: u64, value_bytes: usize) -> pb::PutRequest {
    pb::PutRequest { key: key(number), value: value(value_bytes), ..Default::default() }
}

/// Returns a request that reads key `number` and all later keys.
pub(crate) fn range_from(number: u64) -> pb::RangeRequest {
    pb::RangeRequest { key: key(number), range_end: END.into(), ..Default::default() }
}

/// Returns the number of keys in the store.
pub(crate) async fn count(channel: Channel) -> u64 {
    let mut kv = KvClient::new(channel);
    let request = pb::RangeRequest { count_only: true, ..range_from(0) };
    expect_ok(kv.range(request)).await.count as u64
}

/// Writes every key once, stepping by `stride` modulo `keys`. Returns the time taken.
pub(crate) async fn fill(channel: Channel, keys: u64, value_bytes: usize, stride: u64) -> Duration {
    let began = Instant::now();
    let (next, last_report) = (&Cell::new(0_u64), &Cell::new(began));
    let operation = move |at: u64| {
        let request = Request::RequestPut(put(at * stride % keys, value_bytes));
        pb::RequestOp { request: Some(request) }
    };
    let writers = (0..WRITERS).map(|_| {
        let mut kv = KvClient::new(channel.clone());
        async move {
            while next.get() < keys {
                let end = keys.min(next.get() + OPERATIONS);
                let success: Vec<pb::RequestOp> = (next.replace(end)..end).map(operation).collect();
                let sent = success.len();
                let done =
                    expect_ok(kv.txn(pb::TxnRequest { success, ..Default::default() })).await;
                assert_eq!(done.responses.len(), sent, "number of responses in a transaction");
                if last_report.get().elapsed() >= PROGRESS_EVERY {
                    last_report.set(Instant::now());
                    eprintln!("  {end} of {keys} keys after {} s", began.elapsed().as_secs());
                }
            }
        }
    });
    join_all(writers).await;
    let took = began.elapsed();
    assert_eq!(count(channel).await, keys, "key count after the fill");
    took
}
