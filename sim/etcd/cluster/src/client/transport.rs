//! Carries a generated gRPC client's calls with gzip or through the JSON gateway.
//!
//! Requests and responses are converted at the HTTP level, so every operation and watch reaches the checkers in each
//! form.

use std::io::{Read as _, Write as _};
use std::task::{Context, Poll};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use mettle_platform::BoxFuture;
use mettle_platform::transport::{Channel, PREFIX_BYTES, is_grpc};
use prost::Message as _;
use prost_reflect::{DynamicMessage, MethodDescriptor};
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;

use super::Dialect;
use crate::show::DESCRIPTORS;
use crate::transcript::Connection;

/// How a client reaches the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Grpc,
    Gzip,
    /// Announces gzip, but compresses only some messages. Each message has its own flag.
    PartlyGzip,
    Json(Dialect),
}

impl Transport {
    /// Returns its name in a history, unless it is plain gRPC.
    pub(super) fn name(self) -> Option<&'static str> {
        match self {
            Transport::Grpc => None,
            Transport::Gzip | Transport::PartlyGzip => Some("gzip"),
            Transport::Json(_) => Some("json"),
        }
    }

    pub(super) fn is_json(self) -> bool {
        matches!(self, Transport::Json(_))
    }
}

/// The gateway's route for each method that the workload calls.
const ROUTES: &[(&str, &str, &str)] = &[
    ("KV", "Range", "/v3/kv/range"),
    ("KV", "Put", "/v3/kv/put"),
    ("KV", "DeleteRange", "/v3/kv/deleterange"),
    ("KV", "Txn", "/v3/kv/txn"),
    ("KV", "Compact", "/v3/kv/compaction"),
    ("Watch", "Watch", "/v3/watch"),
    ("Lease", "LeaseGrant", "/v3/lease/grant"),
    ("Lease", "LeaseRevoke", "/v3/lease/revoke"),
    ("Lease", "LeaseKeepAlive", "/v3/lease/keepalive"),
    ("Lease", "LeaseTimeToLive", "/v3/lease/timetolive"),
    ("Lease", "LeaseLeases", "/v3/lease/leases"),
    ("Auth", "AuthStatus", "/v3/auth/status"),
    ("Auth", "Authenticate", "/v3/auth/authenticate"),
    ("Auth", "AuthEnable", "/v3/auth/enable"),
    ("Auth", "AuthDisable", "/v3/auth/disable"),
    ("Auth", "UserAdd", "/v3/auth/user/add"),
    ("Auth", "UserGet", "/v3/auth/user/get"),
    ("Auth", "UserList", "/v3/auth/user/list"),
    ("Auth", "UserDelete", "/v3/auth/user/delete"),
    ("Auth", "UserChangePassword", "/v3/auth/user/changepw"),
    ("Auth", "UserGrantRole", "/v3/auth/user/grant"),
    ("Auth", "UserRevokeRole", "/v3/auth/user/revoke"),
    ("Auth", "RoleAdd", "/v3/auth/role/add"),
    ("Auth", "RoleGet", "/v3/auth/role/get"),
    ("Auth", "RoleList", "/v3/auth/role/list"),
    ("Auth", "RoleDelete", "/v3/auth/role/delete"),
    ("Auth", "RoleGrantPermission", "/v3/auth/role/grant"),
    ("Auth", "RoleRevokePermission", "/v3/auth/role/revoke"),
    ("Lock", "Lock", "/v3/lock/lock"),
    ("Lock", "Unlock", "/v3/lock/unlock"),
    ("Election", "Campaign", "/v3/election/campaign"),
    ("Election", "Proclaim", "/v3/election/proclaim"),
    ("Election", "Leader", "/v3/election/leader"),
    ("Election", "Observe", "/v3/election/observe"),
    ("Election", "Resign", "/v3/election/resign"),
    ("Cluster", "MemberAdd", "/v3/cluster/member/add"),
    ("Cluster", "MemberRemove", "/v3/cluster/member/remove"),
    ("Cluster", "MemberUpdate", "/v3/cluster/member/update"),
    ("Cluster", "MemberPromote", "/v3/cluster/member/promote"),
    ("Maintenance", "Alarm", "/v3/maintenance/alarm"),
    ("Maintenance", "Status", "/v3/maintenance/status"),
    ("Maintenance", "Defragment", "/v3/maintenance/defragment"),
    ("Maintenance", "Hash", "/v3/maintenance/hash"),
    ("Maintenance", "HashKV", "/v3/maintenance/hashkv"),
    ("Maintenance", "Downgrade", "/v3/maintenance/downgrade"),
    ("Maintenance", "MoveLeader", "/v3/maintenance/transfer-leadership"),
];

/// A channel that converts each call to a transport, and adds the auth token. It can record plain gRPC calls.
#[derive(Clone)]
pub(crate) struct Converted(
    pub(super) Channel,
    pub(super) Transport,
    pub(super) Option<HeaderValue>,
    pub(super) Option<Connection>,
);

#[cfg(madsim)]
impl Converted {
    pub(crate) fn recorded(self, connection: Connection) -> Converted {
        Converted(self.0, self.1, self.2, Some(connection))
    }
}

impl Service<Request<Body>> for Converted {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if let Some(token) = &self.2 {
            let is_json = self.1.is_json() || !is_grpc(request.headers());
            request
                .headers_mut()
                .insert(if is_json { "authorization" } else { "token" }, token.clone());
        }
        match self.1 {
            Transport::Grpc => match &self.3 {
                Some(recorded) => recorded.call(request, |it| self.0.call(it)),
                None => self.0.call(request),
            },
            Transport::Gzip => Box::pin(with_gzip(self.0.clone(), request, true)),
            Transport::PartlyGzip => Box::pin(with_gzip(self.0.clone(), request, false)),
            Transport::Json(dialect) => Box::pin(with_json(self.0.clone(), request, dialect)),
        }
    }
}

async fn with_gzip(
    mut channel: Channel,
    mut request: Request<Body>,
    compresses_all: bool,
) -> Result<Response<Body>, Status> {
    request.headers_mut().insert("grpc-encoding", HeaderValue::from_static("gzip"));
    let compress = move |message: Bytes| {
        let is_compressed = compresses_all || message.len().is_multiple_of(2);
        Ok(if is_compressed { prefixed(true, &gzip(&message[PREFIX_BYTES..])) } else { message })
    };
    let mut response =
        channel.call(request.map(|body| recode(body, next_message, compress))).await?;
    response.headers_mut().remove("grpc-encoding");
    let decompress = |message: Bytes| {
        if message[0] == 0 {
            return Ok(message);
        }
        Ok(prefixed(false, &gunzip(&message[PREFIX_BYTES..]).map_err(unreadable)?))
    };
    Ok(response.map(|body| recode(body, next_message, decompress)))
}

async fn with_json(
    mut channel: Channel,
    request: Request<Body>,
    dialect: Dialect,
) -> Result<Response<Body>, Status> {
    let (mut head, body) = request.into_parts();
    let (method, route) =
        route(head.uri.path()).ok_or_else(|| Status::unimplemented("no gateway route"))?;
    head.uri = dialect.route(route).parse().map_err(unreadable)?;
    head.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if let Some(value) = head.headers.remove("hasleader") {
        head.headers.insert("grpc-metadata-hasleader", value);
    }
    let (input, is_stream) = (method.input(), method.is_client_streaming());
    let to_json = move |message: Bytes| {
        let message = DynamicMessage::decode(input.clone(), &message[PREFIX_BYTES..]);
        Ok(dialect.write(&message.map_err(unreadable)?, is_stream).map_err(unreadable)?.into())
    };
    let request = Request::from_parts(head, recode(body, next_message, to_json));
    let (head, body) = channel.call(request).await?.into_parts();
    if !head.status.is_success() {
        let page = body.collect().await?.to_bytes();
        return Err(error(&serde_json::from_slice(&page).map_err(unreadable)?));
    }
    let from_json = move |line: Bytes| {
        let mut value: Value = serde_json::from_slice(&line).map_err(unreadable)?;
        if method.is_server_streaming() {
            value =
                value.get_mut("result").map(Value::take).ok_or_else(|| error(&value["error"]))?;
        }
        let message = DynamicMessage::deserialize(method.output(), value).map_err(unreadable)?;
        Ok(prefixed(false, &message.encode_to_vec()))
    };
    let ok = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
    let body = recode(body, next_line, from_json).with_trailers(async { Some(Ok(ok)) });
    Ok(Response::from_parts(head, Body::new(body)))
}

fn route(path: &str) -> Option<(MethodDescriptor, &'static str)> {
    let (full_name, method) = path.strip_prefix('/')?.split_once('/')?;
    let (_, service) = full_name.split_once('.')?;
    let (.., route) = ROUTES.iter().find(|it| (it.0, it.1) == (service, method))?;
    let service = DESCRIPTORS.get_service_by_name(full_name)?;
    service.methods().find(|it| it.name() == method).map(|method| (method, *route))
}

/// Converts the gateway's error, from the body of a response or from the last line of a stream.
fn error(error: &Value) -> Status {
    match (error["code"].as_i64().or(error["grpc_code"].as_i64()), error["message"].as_str()) {
        (Some(code), Some(message)) => Status::new((code as i32).into(), message),
        _ => unreadable(error),
    }
}

/// No fault causes this code, so the checks report it.
fn unreadable(cause: impl std::fmt::Display) -> Status {
    Status::data_loss(format!("cannot convert a message: {cause}"))
}

pub(super) fn gzip(plain: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(plain).and_then(|()| encoder.finish()).expect("writing to a Vec cannot fail")
}

pub(super) fn gunzip(compressed: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    GzDecoder::new(compressed).read_to_end(&mut plain).map(|_| plain)
}

pub(super) fn prefixed(is_compressed: bool, message: &[u8]) -> Bytes {
    let mut framed = vec![u8::from(is_compressed)];
    framed.put_u32(message.len() as u32);
    framed.extend_from_slice(message);
    framed.into()
}

/// Returns the length of the first gRPC message with its prefix, if it is complete.
pub(super) fn next_message(buffer: &[u8]) -> Option<usize> {
    let length = PREFIX_BYTES + buffer.get(1..PREFIX_BYTES)?.get_u32() as usize;
    (length <= buffer.len()).then_some(length)
}

fn next_line(buffer: &[u8]) -> Option<usize> {
    buffer.iter().position(|byte| *byte == b'\n').map(|end| end + 1)
}

/// Converts each message of a body. `next` finds the end of a message, and the end of the body also ends one.
fn recode(
    body: Body,
    next: fn(&[u8]) -> Option<usize>,
    convert: impl Fn(Bytes) -> Result<Bytes, Status> + Send + 'static,
) -> Body {
    let state = (Some(body), BytesMut::new(), convert);
    let frames = futures_util::stream::try_unfold(
        state,
        move |(mut body, mut buffer, convert)| async move {
            let frame = loop {
                let rest = (body.is_none() && !buffer.is_empty()).then_some(buffer.len());
                if let Some(length) = next(&buffer).or(rest) {
                    break Frame::data(convert(buffer.split_to(length).freeze())?);
                }
                let Some(open) = &mut body else { return Ok::<_, Status>(None) };
                match open.frame().await.transpose()?.map(Frame::into_data) {
                    Some(Ok(data)) => buffer.extend_from_slice(&data),
                    Some(Err(trailers)) => break trailers,
                    None => body = None,
                }
            };
            Ok(Some((frame, (body, buffer, convert))))
        },
    );
    Body::new(StreamBody::new(frames))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn every_route_has_a_method() {
        for (service, method, _) in ROUTES {
            let service = DESCRIPTORS.services().find(|it| it.name() == *service).unwrap();
            assert!(route(&format!("/{}/{method}", service.full_name())).is_some(), "{method}");
        }
    }

    #[test]
    fn messages_are_found_across_frames() {
        let recoded = |pieces: &[&'static [u8]], next| {
            let frames =
                pieces.iter().map(|it| Ok::<_, Status>(Frame::data(Bytes::from_static(it))));
            let body =
                Body::new(StreamBody::new(futures_util::stream::iter(frames.collect::<Vec<_>>())));
            let body = recode(body, next, |message| Ok(format!("{} ", message.len()).into()));
            body.collect().now_or_never().unwrap().unwrap().to_bytes()
        };
        assert_eq!(recoded(&[b"\0\0\0", b"\0\x02ab\0\0\0\0\0"], next_message), "7 5 ");
        assert_eq!(recoded(&[b"a\nb", b"c\n", b"defg"], next_line), "2 3 4 ");
    }
}
