//! What watchers are told, event for event.

use std::path::Path;
use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::mvccpb;
use mettle_server::platform::{Clock, Platform, real, timeout};
use mettle_server::transport::Channel;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::super::cluster::{Cluster, Program};
use super::answers::{Answer, anonymous, ask};
use super::calls::Call;

/// How long an answer to a wish may take.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Everything a new watcher is told up to `revision`.
async fn watch(
    channel: &Channel,
    create: pb::WatchCreateRequest,
    revision: i64,
) -> Vec<mvccpb::Event> {
    let (wishes, requests) = mpsc::unbounded_channel();
    let wish = |union| pb::WatchRequest { request_union: Some(union) };
    wishes.send(wish(RequestUnion::CreateRequest(create))).unwrap();
    let mut client = WatchClient::new(channel.clone());
    let mut answers =
        client.watch(UnboundedReceiverStream::new(requests)).await.unwrap().into_inner();
    let created = answers.message().await.unwrap().unwrap();
    assert!(created.created && !created.canceled, "{created:?}");
    let mut events = Vec::new();
    let mut last = 0;
    while last < revision {
        let answer = answers.message().await.unwrap().unwrap();
        assert!(!answer.canceled, "{answer:?}");
        events.extend(answer.events);
        last = events.last().and_then(|e| e.kv.as_ref()).map_or(last, |kv| kv.mod_revision);
    }
    events
}

/// The same watches of both servers, from this revision on.
pub(super) async fn compare_watches(channels: &[Channel; 2], first: i64) {
    let [mettled, etcd] = channels;
    // A last change that every watcher is told of.
    let put = pb::PutRequest { key: "e".into(), value: "end".into(), ..Default::default() };
    let answers =
        [ask(mettled, Call::Put(put.clone())).await, ask(etcd, Call::Put(put.clone())).await];
    let Answer::Put(pb::PutResponse { header: Some(header), .. }) = answers[0] else {
        panic!("{answers:?}");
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

/// What a stream of wishes is answered; each wish with so many answers before the next.
async fn watch_answers(
    channel: &Channel,
    clock: &dyn Clock,
    wishes: &[(RequestUnion, usize)],
) -> Vec<pb::WatchResponse> {
    let (sender, requests) = mpsc::unbounded_channel();
    let send = |wish: &RequestUnion| {
        sender.send(pb::WatchRequest { request_union: Some(wish.clone()) }).unwrap();
    };
    // etcd sends the head of its response only with the first answer.
    send(&wishes[0].0);
    let mut client = WatchClient::new(channel.clone());
    let mut answers =
        client.watch(UnboundedReceiverStream::new(requests)).await.unwrap().into_inner();
    let mut all = Vec::new();
    for (number, (wish, count)) in wishes.iter().enumerate() {
        if number > 0 {
            send(wish);
        }
        for _ in 0..*count {
            let answer = timeout(clock, ANSWER_TIMEOUT, answers.message()).await;
            let Ok(answer) = answer else { panic!("no answer to {wish:?} after {all:#?}") };
            let mut answer = answer.unwrap().unwrap();
            anonymous(&mut answer.header);
            all.push(answer);
        }
    }
    all
}

#[test(needs(ETCD, ETCDCTL))]
#[tokio::main(flavor = "current_thread")]
async fn watch_requests_are_answered_as_etcd_does() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("watch-{}", std::process::id()));
    let Platform { net, clock, .. } = real::platform(&dir).unwrap();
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
    let wishes = [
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
    let mut answers = Vec::new();
    for program in [Program::Mettled, Program::Etcd] {
        let cluster = Cluster::start(program, 1);
        let channel = cluster.channel(0, &net, &clock);
        for value in ["1", "2", "3", "4"] {
            let put = pb::PutRequest { key: "a".into(), value: value.into(), ..Default::default() };
            ask(&channel, Call::Put(put)).await;
        }
        let compact = pb::CompactionRequest { revision: 4, physical: true };
        ask(&channel, Call::Compact(compact)).await;
        answers.push(watch_answers(&channel, &*clock, &wishes).await);
    }
    for (ours, theirs) in answers[0].iter().zip(&answers[1]) {
        assert_eq!(ours, theirs);
    }
    let _ = std::fs::remove_dir_all(dir);
}
