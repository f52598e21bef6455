//! Compares the watch responses and events of `mettled` and etcd.

use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::mvccpb;
use mettle_server::platform::{Clock, Platform, real, timeout};
use mettle_server::transport::Channel;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::super::cluster::{Binary, Cluster};
use super::calls::Call;
use super::normalize::{Reply, send_call, strip_ids};

/// Timeout for each watch response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a watcher and returns its events up to `revision`.
async fn watch(
    channel: &Channel,
    create: pb::WatchCreateRequest,
    revision: i64,
) -> Vec<mvccpb::Event> {
    let (inputs, requests) = mpsc::unbounded_channel();
    let request = |union| pb::WatchRequest { request_union: Some(union) };
    inputs.send(request(RequestUnion::CreateRequest(create))).unwrap();
    let mut client = WatchClient::new(channel.clone());
    let mut responses =
        client.watch(UnboundedReceiverStream::new(requests)).await.unwrap().into_inner();
    let created = responses.message().await.unwrap().unwrap();
    assert!(created.created && !created.canceled, "{created:?}");
    let mut events = Vec::new();
    let mut last = 0;
    while last < revision {
        let response = responses.message().await.unwrap().unwrap();
        assert!(!response.canceled, "{response:?}");
        events.extend(response.events);
        last = events.last().and_then(|e| e.kv.as_ref()).map_or(last, |kv| kv.mod_revision);
    }
    events
}

/// Asserts that both servers deliver the same events from revision `first` on.
pub(super) async fn compare_watches(channels: &[Channel; 2], first: i64) {
    let [mettled, etcd] = channels;
    // A final put that every watcher receives, which marks the end of the events.
    let put = pb::PutRequest { key: "e".into(), value: "end".into(), ..Default::default() };
    let responses = [
        send_call(mettled, Call::Put(put.clone())).await,
        send_call(etcd, Call::Put(put.clone())).await,
    ];
    let Reply::Put(pb::PutResponse { header: Some(header), .. }) = responses[0] else {
        panic!("{responses:?}");
    };
    for prev_kv in [false, true] {
        for filters in [vec![], vec![1]] {
            let create = pb::WatchCreateRequest {
                key: "a".into(),
                range_end: "z".into(),
                start_revision: first,
                filters,
                prev_kv,
                ..Default::default()
            };
            let ours = watch(mettled, create.clone(), header.revision).await;
            let theirs = watch(etcd, create.clone(), header.revision).await;
            assert!(ours.len() > 1);
            for (ours, theirs) in ours.iter().zip(&theirs) {
                assert_eq!(ours, theirs, "{create:?}");
            }
            assert_eq!(ours.len(), theirs.len(), "{create:?}");
        }
    }
}

/// Sends each request on one stream, and reads its expected number of responses before sending the next.
async fn watch_responses(
    channel: &Channel,
    clock: &dyn Clock,
    inputs: &[(RequestUnion, usize)],
) -> Vec<pb::WatchResponse> {
    let (sender, requests) = mpsc::unbounded_channel();
    let send = |request: &RequestUnion| {
        sender.send(pb::WatchRequest { request_union: Some(request.clone()) }).unwrap();
    };
    // etcd sends no response headers until its first response, so queue a request before opening the stream.
    send(&inputs[0].0);
    let mut client = WatchClient::new(channel.clone());
    let mut responses =
        client.watch(UnboundedReceiverStream::new(requests)).await.unwrap().into_inner();
    let mut all = Vec::new();
    for (number, (request, count)) in inputs.iter().enumerate() {
        if number > 0 {
            send(request);
        }
        for _ in 0..*count {
            let response = timeout(clock, RESPONSE_TIMEOUT, responses.message()).await;
            let Ok(response) = response else {
                panic!("no response to {request:?} after {all:#?}")
            };
            let mut response = response.unwrap().unwrap();
            strip_ids(&mut response.header);
            all.push(response);
        }
    }
    all
}

#[test(needs(ETCD, ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn watch_requests_get_the_same_responses_as_from_etcd() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let Platform { net, clock, .. } = real::platform(dir).unwrap();
    let create = |key: &'static str, range_end: &'static str, start_revision, watch_id| {
        RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            start_revision,
            watch_id,
            ..Default::default()
        })
    };
    let cancel = |watch_id| RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id });
    let inputs = [
        (create("a", "", 0, 0), 1),
        (create("a", "z", 100, 7), 1),
        (create("a", "z", 0, 7), 1),
        (create("", "", 0, 0), 1),
        (create("b", "a", 0, 0), 1),
        (create("b", "b", 0, 0), 1),
        (create("b", "\0", 0, 0), 1),
        (cancel(7), 1),
        (cancel(7), 0),
        (cancel(99), 0),
        (create("a", "", 5, 7), 2),
        (create("a", "", 2, 0), 2),
        (create("a", "", 4, 0), 2),
    ];
    let mut responses = Vec::new();
    for binary in [Binary::Mettled, Binary::Etcd] {
        let cluster = Cluster::start(binary, 1);
        let channel = cluster.channel(0, &net, &clock);
        for value in ["1", "2", "3", "4"] {
            let put = pb::PutRequest { key: "a".into(), value: value.into(), ..Default::default() };
            send_call(&channel, Call::Put(put)).await;
        }
        let compact = pb::CompactionRequest { revision: 4, physical: true };
        send_call(&channel, Call::Compact(compact)).await;
        responses.push(watch_responses(&channel, &*clock, &inputs).await);
    }
    for (ours, theirs) in responses[0].iter().zip(&responses[1]) {
        assert_eq!(ours, theirs);
    }
}
