//! Records the requests that `mettle-client` makes for an election, which its API does not reveal, on their way to a
//! member.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use http_body_util::{BodyExt as _, Full};
use mettle_api::etcdserverpb as pb;
use mettle_checker::history::{
    Compare, CompareResult, LeaseGrantRequest, LeaseRequest, Operand, PutRequest, RangeRequest,
    Request, RequestOp, Response, SortOrder, SortTarget, TxnRequest,
};
use mettle_platform::BoxFuture;
use mettle_platform::transport::{PREFIX_BYTES, Settings, serve};
use mettle_world::host::{CLIENT_PORT, ClientNumber, Host};
use mettle_world::member::Member;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;

use super::{Client, Renewals, failure, from_wire, lease};
use crate::client::recorder::{CallResult, Values};
use crate::generator::build;
use crate::to_wire;

pub(crate) const RELAY: ClientNumber = ClientNumber::auxiliary(50);
const DEADLINE_NS: u64 = 3_000_000_000;

pub(super) fn address(member: Member) -> SocketAddr {
    SocketAddr::new(Host::Client(RELAY).ip(), CLIENT_PORT + u16::from(member.number()))
}

#[derive(Clone)]
struct Relay {
    client: Arc<Client>,
    member: Member,
    renewals: Arc<Renewals>,
}

impl Client {
    /// Relays calls to `member` until the run ends. The client's host must be [`RELAY`].
    pub(crate) async fn relay(self, member: Member, renewals: Arc<Renewals>) {
        let listener = self.place.net.listen(address(member)).await.expect("the port is free");
        let clock = self.place.clock.clone();
        let relay = Relay { client: Arc::new(self), member, renewals };
        serve(listener, relay, clock, Settings::client_api()).await;
    }
}

impl Service<http::Request<Body>> for Relay {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, call: http::Request<Body>) -> Self::Future {
        // The task records the outcome even if the caller leaves.
        let task = tokio::spawn(forward(self.clone(), call));
        let (relay, requested_ns) = (self.clone(), self.client.now_ns());
        Box::pin(async move {
            let (response, renewal) = match task.await.expect("nothing cancels it") {
                Ok(forwarded) => forwarded,
                Err(status) => return Ok(status.into_http()),
            };
            // A caller that leaves drops this future, and so gets no promise.
            if let Some(Renewal { lease, ttl, delay_ns }) = renewal {
                if delay_ns > 0 {
                    relay.client.pause(delay_ns).await;
                }
                relay.renewals.renewed(lease, ttl, requested_ns);
            }
            Ok(response)
        })
    }
}

/// A member's response to a renewal, and the time for which to hold it back.
struct Renewal {
    lease: i64,
    ttl: i64,
    delay_ns: u64,
}

async fn forward(
    Relay { client, member, renewals }: Relay,
    call: http::Request<Body>,
) -> Result<(http::Response<Body>, Option<Renewal>), Status> {
    let (mut channel, recorder) = (client.channel(member), &client.recorder);
    if ["/Watch", "/Authenticate"].iter().any(|method| call.uri().path().ends_with(method)) {
        return Ok((channel.call(call).await?, None));
    }
    let (head, body) = call.into_parts();
    let body = body.collect().await?.to_bytes();
    let message = body.get(PREFIX_BYTES..).ok_or_else(|| Status::cancelled("the caller left"))?;
    let request = request(head.uri.path(), message);
    let delay_ns = renewals.requested(&request);
    let id = recorder.called(recorder.process(), member, client.now_ns(), request.clone());
    recorder.waits(id, DEADLINE_NS, false);
    let call = http::Request::from_parts(head, Body::new(Full::new(body)));
    let result = client.raw_over(channel, call, DEADLINE_NS).await;
    let ending = match &result {
        Ok(body) if body.is_empty() => failure(&Status::internal("no response")),
        Ok(body) => {
            CallResult::Answered(response(&request, &body[PREFIX_BYTES..], recorder.values()))
        }
        Err(status) => failure(status),
    };
    recorder.ended(id, client.now_ns(), &ending);
    let trailers = Status::ok("").into_http::<Body>().into_parts().0.headers;
    let body = Body::new(Full::new(result?).with_trailers(async { Some(Ok(trailers)) }));
    let renewal = match ending {
        CallResult::Answered(Response::LeaseKeepAlive(renewed)) => {
            Some(Renewal { lease: renewed.id, ttl: renewed.ttl, delay_ns })
        }
        _ => None,
    };
    Ok((http::Response::new(body), renewal))
}

fn decode<T: prost::Message + Default>(message: &[u8]) -> T {
    T::decode(message).expect("the message is valid")
}

fn request(path: &str, message: &[u8]) -> Request {
    let lease = || LeaseRequest { id: decode::<pb::LeaseRevokeRequest>(message).id };
    match path.rsplit('/').next() {
        Some("LeaseGrant") => {
            let pb::LeaseGrantRequest { id, ttl } = decode(message);
            Request::LeaseGrant(LeaseGrantRequest { id, ttl })
        }
        Some("LeaseRevoke") => Request::LeaseRevoke(lease()),
        Some("LeaseKeepAlive") => Request::LeaseKeepAlive(lease()),
        Some("Txn") => Request::Txn(txn(&decode(message))),
        _ => unreachable!("an election does not call {path}"),
    }
}

fn response(request: &Request, message: &[u8], values: &Values) -> Response {
    match request {
        Request::Txn(_) => Response::Txn(
            from_wire::txn(decode(message), values).expect("each operation has a response"),
        ),
        Request::LeaseGrant(_) => lease::granted(decode(message)),
        Request::LeaseRevoke(_) => lease::revoked(decode(message)),
        _ => lease::renewed(decode(message)),
    }
}

fn txn(sent: &pb::TxnRequest) -> TxnRequest {
    use pb::compare::TargetUnion;
    let compare = sent.compare.iter().map(|it| Compare {
        key: it.key[..].into(),
        range_end: it.range_end[..].into(),
        result: CompareResult::Equal,
        operand: match it.target_union {
            Some(TargetUnion::CreateRevision(revision)) => Operand::CreateRevision(revision),
            Some(TargetUnion::ModRevision(revision)) => Operand::ModRevision(revision),
            _ => unreachable!("an election compares only revisions"),
        },
    });
    let [success, failure] =
        [&sent.success, &sent.failure].map(|it| it.iter().map(operation).collect());
    let recorded = TxnRequest { compare: compare.collect(), success, failure };
    assert_eq!(to_wire::txn(&recorded), *sent, "the relay must record every field");
    recorded
}

fn operation(sent: &pb::RequestOp) -> RequestOp {
    use pb::request_op::Request::{RequestPut, RequestRange, RequestTxn};
    match &sent.request {
        Some(RequestTxn(it)) => RequestOp::Txn(txn(it)),
        Some(RequestPut(it)) => RequestOp::Put(PutRequest {
            lease: it.lease,
            ..build::put(it.key[..].into(), it.value[..].into())
        }),
        Some(RequestRange(it)) => RequestOp::Range(RangeRequest {
            key: it.key[..].into(),
            range_end: it.range_end[..].into(),
            limit: it.limit,
            count_only: it.count_only,
            max_create_revision: it.max_create_revision,
            sort_order: if it.sort_order == 0 { SortOrder::None } else { SortOrder::Descend },
            sort_target: if it.sort_target == 0 { SortTarget::Key } else { SortTarget::Create },
            ..RangeRequest::default()
        }),
        _ => unreachable!("an election deletes only by revoking its lease"),
    }
}
