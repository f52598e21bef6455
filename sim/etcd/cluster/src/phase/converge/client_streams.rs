//! Checks the streams of the proxy and of `mettle-client` on the idle cluster.

use futures_util::future::join_all;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::{
    self as pb, kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient,
};
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::net::LinkFault;
use mettle_world::stream::FaultId;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{StreamExt as _, iter, once, pending};

use crate::client::{Client, ClientProcesses, Converted, Route, watch_request};
use crate::context::RunContext;
use crate::phase::attempt::{RETRY_NS, put};
use crate::target::executable::PROXY_TIMEOUT_NS;
use crate::transcript::Connection;

/// The manual promises a return to the cache after about 2 s.
const LIMIT_NS: u64 = 6 * SECOND;
const STREAMS: i64 = 16;
const CUT: FaultId = FaultId(u32::MAX - 1);

pub(super) async fn check(run: &RunContext, client: &Client, members: &[Member]) {
    let (member, extra) = (members[0], run.environment.streams.open("proxy check", 0, 0).below(3));
    let processes = ClientProcesses::of(run.model()).numbers();
    if processes.contains(&ClientNumber::PROXY) {
        let mut client = client.beside().through_proxy();
        run.transcript().begin(CUT.0, "convergence", "proxy_streams".to_owned());
        if extra == 1 && members.len() > 1 {
            Box::pin(fail_over(run, &client, members)).await;
        }
        Box::pin(move_and_return(run, &client, member)).await;
        run.transcript().end();
        if extra == 0 {
            Box::pin(stall(run, &mut client, member)).await;
        }
    }
    if !processes.is_empty() {
        Box::pin(drop_streams(run, client, member)).await;
    }
}

/// Returns the channel of a client of the proxy, with its calls in the transcript.
fn recorded(run: &RunContext, client: &Client, any: Member) -> Converted {
    let (from, to) = ("tester".to_owned(), Host::Client(ClientNumber::PROXY));
    client.converted(any).recorded(Connection { writer: run.transcript(), from, to })
}

fn request_timeout_ns(run: &RunContext) -> u64 {
    if run.capabilities().takes_plan_settings { 2 * run.election_ns() } else { PROXY_TIMEOUT_NS }
}

/// Cuts the proxy off from the member that has its keep-alive stream. The stream must end before pings would end it.
async fn fail_over(run: &RunContext, client: &Client, members: &[Member]) -> Option<()> {
    let (net, election_ns) = (&run.environment.net, run.election_ns());
    let lists =
        join_all(members.iter().map(|it| client.member_list(*it, true, election_ns / 2))).await;
    let ids: Vec<u64> =
        lists.into_iter().map(|it| Some(it.ok()?.header?.member_id)).collect::<Option<_>>()?;
    let mut leases = LeaseClient::new(recorded(run, client, members[0]));
    let requests = once(pb::LeaseKeepAliveRequest { id: i64::MAX }).chain(pending());
    let mut responses = leases.lease_keep_alive(requests).await.ok()?.into_inner();
    let id = client.first(&mut responses, LIMIT_NS).await.ok()?.header?.member_id;
    let member = members[ids.iter().position(|it| *it == id)?];
    let (from_ns, elections) = (client.now_ns(), run.observer.leader_changes());
    run.transcript().step(member, format!("cut the link between the proxy and {member}"));
    net.inject(CUT, Host::Member(member), Host::Client(ClientNumber::PROXY), LinkFault::Cut);
    // The probe in progress and the next take at most 1.6 request timeouts.
    let ended = client.first(&mut responses, 2 * request_timeout_ns(run)).await;
    net.heal(CUT);
    run.ledger
        .exempt_indirect(from_ns..client.now_ns(), format!("cut between the proxy and {member}"));
    (run.observer.leader_changes() == elections).then(|| run.count_case(checks::PROXY_LEAVES))?;
    if ended.err()?.code() != tonic::Code::Unavailable {
        let reason = format!(
            "the proxy did not end a stream on a silent member with Unavailable: {member} sent nothing for two request timeouts"
        );
        run.violate(checks::PROXY_LEAVES, [member], reason);
    }
    Some(())
}

/// Moves a stream from the cache to the cluster and requests progress there. Then lets it return.
async fn move_and_return(run: &RunContext, client: &Client, any: Member) -> Option<()> {
    let (channel, (requests, queue)) = (recorded(run, client, any), tokio::sync::mpsc::channel(8));
    let send = |request| requests.try_send(pb::WatchRequest { request_union: Some(request) }).ok();
    let returns = || client.metric(any, "mettle_proxy_returned_watch_streams_total");
    let before = returns().await?;
    let mut watches = WatchClient::new(channel.clone());
    let mut responses = watches.watch(ReceiverStream::new(queue)).await.ok()?.into_inner();
    // A cached key, one that may be outside the cache, and a range that only the cluster rejects.
    for (key, end) in [("k", ""), ("other", ""), ("b", "a")] {
        send(watch_request(key, end).request_union?)?;
        let created = client.first(&mut responses, LIMIT_NS).await.ok()?;
        (created.canceled != end.is_empty()).then_some(())?;
    }
    send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}))?;
    run.count_case(checks::PROXY_PROGRESS);
    if let Err(status) = client.first(&mut responses, LIMIT_NS).await {
        let reason = "the proxy did not respond to a progress request on a stream that had moved to the cluster: it has watchers of the keys k and other";
        return (status.code() == tonic::Code::DeadlineExceeded)
            .then(|| run.violate(checks::PROXY_PROGRESS, [], reason.to_owned()));
    }
    send(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id: 1 }))?;
    let until_ns = client.now_ns() + LIMIT_NS;
    while returns().await? == before {
        // Only an open stream with a valid token returns.
        let next = client.first(&mut responses, 3 * RETRY_NS).await;
        next.err().is_none_or(|it| it.code() == tonic::Code::DeadlineExceeded).then_some(())?;
        let get = pb::RangeRequest { key: "k".into(), ..Default::default() };
        KvClient::new(channel.clone()).range(get).await.ok()?;
        if client.now_ns() > until_ns {
            let reason =
                "a watch stream did not return to the proxy's cache, which holds all its keys"
                    .to_owned();
            run.violate(checks::PROXY_RETURNS, [], reason);
            break;
        }
    }
    run.count_case(checks::PROXY_RETURNS);
    Some(())
}

/// Writes enough to fill every buffer of a client that does not read its forwarded streams. The availability checks
/// show whether that harms the writer.
async fn stall(run: &RunContext, writer: &mut Client, any: Member) {
    let reader = run.client(ClientNumber::auxiliary(54)).through_proxy();
    let requests = [watch_request("b", "a"), watch_request("unread", "")];
    let open =
        |_| async { WatchClient::new(reader.converted(any)).watch(iter(requests.clone())).await };
    let _unread = join_all((0..10).map(open)).await;
    for (index, bytes) in [1, 65_000, 65_000, 65_000, 1, 1, 1].into_iter().enumerate() {
        writer.pause(RETRY_NS).await;
        writer.call(any, put("unread", index.to_string().repeat(bytes)), LIMIT_NS).await;
    }
}

/// Drops watch responses whose request streams stay open, as a candidate does, and counts the member's streams.
async fn drop_streams(run: &RunContext, client: &Client, member: Member) -> Option<()> {
    let env = run.client_env(ClientNumber::auxiliary(55));
    let mut stream = run.environment.streams.open("dropped streams", 0, 0);
    let endpoint = Route::Only(member)
        .connect(&env, &run.spec, run.capabilities(), run.model(), &mut stream)
        .endpoint()
        .await
        .ok()?;
    let requests = || once(watch_request("k", "")).chain(pending());
    let open = |_| async { WatchClient::new(endpoint.clone()).watch(requests()).await.ok() };
    let responses: Vec<_> =
        join_all((0..STREAMS).map(open)).await.into_iter().collect::<Option<_>>()?;
    run.sleep_ns(RETRY_NS).await;
    let count = || client.metric(member, "etcd_debugging_mvcc_watch_stream_total");
    let (peak, until_ns) = (count().await?, client.now_ns() + LIMIT_NS);
    drop(responses);
    run.count_case(checks::STREAMS_END);
    // Other clients may open a few meanwhile.
    while count().await? > peak - STREAMS / 2 {
        if client.now_ns() > until_ns {
            let reason = format!(
                "watch streams stay open after their client has dropped them: {member} keeps most of {STREAMS}"
            );
            run.violate(checks::STREAMS_END, [member], reason);
            break;
        }
        client.pause(RETRY_NS).await;
    }
    Some(())
}
