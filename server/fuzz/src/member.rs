//! An in-process member, and a gRPC client that sends it arbitrary bytes.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::{Buf, BufMut};
use http::uri::PathAndQuery;
use mettle_server::api::Refusal;
use mettle_server::flags;
use mettle_server::platform::real::platform;
use mettle_server::platform::{BoxFuture, Listener, Net, Stream};
use mettle_server::server;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use crate::support::directory;

/// Timeout after which a call is considered hung. Calls normally take milliseconds.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to read from a watch, which stays open after the client half-closes it.
pub(crate) const WATCH_TIMEOUT: Duration = Duration::from_millis(20);
/// Maximum number of response messages read per call.
const RESPONSES_MAX: usize = 8;

/// tonic's errors for a unary call that does not have exactly one request message.
const MALFORMED: [&str; 2] = ["Missing request message.", "More than one request message."];

/// Client errors that have the code `Unknown`, as in etcd, each with a method that may return it.
pub(crate) const WITHOUT_CODE: [(Refusal, &str); 4] = [
    (Refusal::UnknownMethod, "/Downgrade"),
    (Refusal::NotEnoughStarted, "/MemberAdd"),
    (Refusal::NotEnoughStarted, "/MemberRemove"),
    (Refusal::NotEnoughStarted, "/MemberPromote"),
];

/// A running single-member cluster.
pub(crate) struct Member {
    runtime: Runtime,
    running: JoinHandle<()>,
    channel: Channel,
    directory: PathBuf,
    pub(crate) address: SocketAddr,
    pub(crate) id: u64,
}

impl Member {
    /// Starts a member with an empty data directory, and waits until it serves requests.
    pub(crate) fn start() -> Member {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        let runtime = Runtime::new().expect("create the runtime");
        // Bind both listeners at the same time, so that the ports differ.
        let free = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("bind a free port"));
        let [address, peer] =
            free.map(|listener| listener.local_addr().expect("the listener has an address"));
        let (url, peer) = (format!("http://{address}"), format!("http://{peer}"));
        let directory = directory(&format!("member-{}", STARTED.fetch_add(1, Ordering::Relaxed)));
        let words = [
            format!("--listen-client-urls={url}"),
            format!("--advertise-client-urls={url}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster=default={peer}"),
            format!("--data-dir={}", directory.display()),
        ];
        let config = flags::read(words, [])
            .expect("valid flags")
            .flags
            .config()
            .expect("the flags form a valid configuration");
        let id = config.identity().expect("an initial member has an identity").member_id;
        let (tell, serves) = mpsc::channel();
        let mut platform = platform(&directory).expect("create the platform");
        platform.net = Arc::new(Inbound(platform.net));
        // Ignore send errors: the receiver is dropped after the first notification.
        let tell = Arc::new(move || tell.send(()).unwrap_or(()));
        let listening = server::ReadyNotifier { tell, patience: CALL_TIMEOUT };
        let running: JoinHandle<()> = runtime.spawn(async move {
            let ended =
                server::run_with_access(config, Default::default(), platform, std::future::pending(), Some(listening))
                    .await;
            panic!("the member exited: {ended:?}");
        });
        serves.recv_timeout(CALL_TIMEOUT).expect("the member starts serving in time");
        let endpoint = Endpoint::from_shared(url).expect("a valid client URL");
        let channel = runtime.block_on(async move { endpoint.connect_lazy() });
        Member { runtime, running, channel, directory, address, id }
    }

    /// Kills the member without a clean shutdown, and removes its files.
    pub(crate) fn end(self) {
        let Member { runtime, running, directory, .. } = self;
        // Abort this task first, or it would treat the other tasks' cancellation as a failure.
        running.abort();
        let _ = runtime.block_on(running);
        drop(runtime);
        let _ = std::fs::remove_dir_all(directory);
    }

    /// Calls a method with `messages` and returns the first responses. A watch may return none.
    pub(crate) fn ask(
        &self,
        path: &'static str,
        messages: &[Vec<u8>],
    ) -> Result<Vec<Vec<u8>>, Status> {
        let is_watch = path.contains("Watch");
        let patience = if is_watch { WATCH_TIMEOUT } else { CALL_TIMEOUT };
        let sent: Vec<Vec<u8>> = messages.to_vec();
        let call = async move {
            let mut client = Grpc::new(self.channel.clone());
            client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            let (sent, path) =
                (Request::new(Messages(sent.into_iter())), PathAndQuery::from_static(path));
            let mut answers = client.streaming(sent, path, Raw).await?.into_inner();
            let mut read = Vec::new();
            while read.len() < RESPONSES_MAX {
                let Some(answer) = answers.message().await? else { break };
                read.push(answer);
            }
            Ok::<_, Status>(read)
        };
        let ended = self.runtime.block_on(async { tokio::time::timeout(patience, call).await });
        ended.unwrap_or_else(|_| {
            assert!(is_watch, "{path} timed out for {messages:?}");
            Ok(Vec::new())
        })
    }
}

/// Returns whether `status` has the code and text of `refusal`.
pub(crate) fn is(status: &Status, refusal: Refusal) -> bool {
    (status.code(), status.message()) == refusal.code_and_text()
}

/// Returns whether `status` is an internal server error rather than a rejection of the request.
pub(crate) fn is_fault(path: &str, status: &Status) -> bool {
    let is_ours = matches!(status.code(), Code::Internal | Code::Unknown | Code::DataLoss);
    let is_malformed =
        MALFORMED.contains(&status.message()) || status.message().contains("failed to decode");
    let is_as_in_etcd =
        WITHOUT_CODE.iter().any(|(refusal, method)| path.ends_with(method) && is(status, *refusal));
    is_ours && !is_malformed && !is_as_in_etcd
}

/// A network that listens but never connects out, because peer URLs come from the fuzzer.
struct Inbound(Arc<dyn Net>);

impl Net for Inbound {
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        self.0.listen(addr)
    }

    fn connect(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(std::future::ready(Err(io::Error::from(io::ErrorKind::ConnectionRefused))))
    }
}

/// A request stream whose messages are all ready immediately.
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

/// A codec that passes message bytes through unchanged.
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
