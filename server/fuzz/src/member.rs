//! A member that runs: what clients ask of it.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, LazyLock, mpsc};
use std::time::Duration;

use bytes::{Buf, BufMut};
use http::uri::PathAndQuery;
use mettle_server::flags;
use mettle_server::platform::real::platform;
use mettle_server::server;
use tokio::runtime::Runtime;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use crate::given::{folder, pieces};

/// Every method, but for those that change who belongs to the cluster, raise an alarm, or write the whole state.
pub(crate) const METHODS: [&str; 18] = [
    "/etcdserverpb.KV/Range",
    "/etcdserverpb.KV/Put",
    "/etcdserverpb.KV/DeleteRange",
    "/etcdserverpb.KV/Txn",
    "/etcdserverpb.KV/Compact",
    "/etcdserverpb.KV/RangeStream",
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseGrant",
    "/etcdserverpb.Lease/LeaseRevoke",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Lease/LeaseTimeToLive",
    "/etcdserverpb.Lease/LeaseLeases",
    "/etcdserverpb.Cluster/MemberList",
    "/etcdserverpb.Maintenance/Status",
    "/etcdserverpb.Maintenance/Hash",
    "/etcdserverpb.Maintenance/HashKV",
    "/etcdserverpb.Maintenance/MoveLeader",
    "/grpc.health.v1.Health/Check",
];

/// What the JSON gateway answers at once.
const PATHS: [&str; 11] = [
    "/v3/kv/range",
    "/v3/kv/put",
    "/v3/kv/deleterange",
    "/v3/kv/txn",
    "/v3/kv/compaction",
    "/v3/lease/grant",
    "/v3/lease/revoke",
    "/v3/lease/timetolive",
    "/v3/lease/leases",
    "/v3/cluster/member/list",
    "/v3/maintenance/status",
];

/// A call takes milliseconds; one that takes so long is lost.
const PATIENCE: Duration = Duration::from_secs(20);
/// A watch goes on though its client has said everything.
const WATCHED: Duration = Duration::from_millis(20);
/// Messages of an answer that are read.
const ANSWERS: usize = 8;

/// What tonic says of a call that has not the one message that its method takes.
const MALFORMED: [&str; 2] = ["Missing request message.", "More than one request message."];

struct Member {
    runtime: Runtime,
    channel: Channel,
    address: String,
}

static MEMBER: LazyLock<Member> = LazyLock::new(|| {
    let runtime = Runtime::new().expect("a runtime");
    let port = || {
        let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        free.expect("a free port").port()
    };
    let (client, peer) = (port(), port());
    let (url, peer) = (format!("http://127.0.0.1:{client}"), format!("http://127.0.0.1:{peer}"));
    let folder = folder("member");
    let words = [
        format!("--listen-client-urls={url}"),
        format!("--advertise-client-urls={url}"),
        format!("--listen-peer-urls={peer}"),
        format!("--initial-advertise-peer-urls={peer}"),
        format!("--initial-cluster=default={peer}"),
        format!("--data-dir={}", folder.display()),
    ];
    let config = flags::read(words, []).expect("flags").flags.config().expect("a configuration");
    let (tell, serves) = mpsc::channel();
    let platform = platform(&folder).expect("a platform");
    // Whoever is told twice has gone on.
    let tell = Arc::new(move || tell.send(()).unwrap_or(()));
    let listening = server::Listening { tell, patience: PATIENCE };
    runtime.spawn(async move {
        let ended =
            server::run_and_tell(config, platform, std::future::pending(), Some(listening)).await;
        panic!("the member ended: {ended:?}");
    });
    serves.recv_timeout(PATIENCE).expect("the member serves");
    let endpoint = Endpoint::from_shared(url).expect("an address");
    let channel = runtime.block_on(async move { endpoint.connect_lazy() });
    Member { runtime, channel, address: format!("127.0.0.1:{client}") }
});

/// A call of the method that the first byte says, with these messages. It is answered, and no refusal is the server's
/// fault.
pub fn calls(bytes: &[u8]) {
    let Some((method, messages)) = bytes.split_first() else { return };
    let path = PathAndQuery::from_static(METHODS[usize::from(*method) % METHODS.len()]);
    let messages: Vec<Vec<u8>> = pieces(messages).map(<[u8]>::to_vec).collect();
    let Member { runtime, channel, .. } = &*MEMBER;
    let (told, is_watch) = (format!("{path} {messages:?}"), path.path().contains("Watch"));
    let patience = if is_watch { WATCHED } else { PATIENCE };
    let call = async move {
        let mut client = Grpc::new(channel.clone());
        client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let messages = Request::new(Messages(messages.into_iter()));
        let mut answers = client.streaming(messages, path, Raw).await?.into_inner();
        for _ in 0..ANSWERS {
            if answers.message().await?.is_none() {
                break;
            }
        }
        Ok(())
    };
    let ended = runtime.block_on(async { tokio::time::timeout(patience, call).await });
    let answer: Result<(), Status> = match ended {
        Ok(answer) => answer,
        Err(_) => return assert!(is_watch, "no answer to {told}"),
    };
    if let Err(status) = answer {
        let is_ours = matches!(status.code(), Code::Internal | Code::Unknown | Code::DataLoss);
        let is_malformed =
            MALFORMED.contains(&status.message()) || status.message().contains("failed to decode");
        assert!(!is_ours || is_malformed, "{status:?} to {told}");
    }
}

/// A request to the JSON gateway, at the path that the first byte says.
pub fn gateway(bytes: &[u8]) {
    let Some((path, body)) = bytes.split_first() else { return };
    let path = PATHS[usize::from(*path) % PATHS.len()];
    let mut stream = TcpStream::connect(&MEMBER.address).expect("the member listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    let length = body.len();
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.write_all(&[head.as_bytes(), body].concat()).expect("it is taken");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).expect("it is answered");
    let answer = String::from_utf8_lossy(&answer);
    assert!(answer.starts_with("HTTP/1.1 ") && !answer.starts_with("HTTP/1.1 500"), "{answer}");
}

/// Messages to send; all of them are there at once.
struct Messages(std::vec::IntoIter<Vec<u8>>);

impl tokio_stream::Stream for Messages {
    type Item = Vec<u8>;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Vec<u8>>> {
        std::task::Poll::Ready(self.0.next())
    }
}

/// Messages as they are.
#[derive(Clone, Copy)]
struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = Vec<u8>;
    type Encoder = Raw;
    type Decoder = Raw;

    fn encoder(&mut self) -> Raw {
        Raw
    }

    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining()).to_vec()))
    }
}
