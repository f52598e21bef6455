//! A member that runs, and a client that sends it any bytes.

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

use crate::given::folder;

/// A call takes milliseconds; one that takes so long is lost.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);
/// A watch goes on though its client has said everything.
pub(crate) const WATCHED: Duration = Duration::from_millis(20);
/// Messages of an answer that are read.
const ANSWERS: usize = 8;

/// What tonic says of a call that has not the one message that its method takes.
const MALFORMED: [&str; 2] = ["Missing request message.", "More than one request message."];

/// Refusals of a wrong request that have the code Unknown, as in etcd, and the methods that may give them.
pub(crate) const WITHOUT_CODE: [(Refusal, &str); 4] = [
    (Refusal::UnknownMethod, "/Downgrade"),
    (Refusal::NotEnoughStarted, "/MemberAdd"),
    (Refusal::NotEnoughStarted, "/MemberRemove"),
    (Refusal::NotEnoughStarted, "/MemberPromote"),
];

/// The only member of a cluster.
pub(crate) struct Member {
    runtime: Runtime,
    running: JoinHandle<()>,
    channel: Channel,
    folder: PathBuf,
    pub(crate) address: SocketAddr,
    pub(crate) id: u64,
}

impl Member {
    /// Starts one with an empty folder, and waits until it serves.
    pub(crate) fn start() -> Member {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        let runtime = Runtime::new().expect("a runtime");
        // Both are bound at once, so the ports differ.
        let free = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
        let [address, peer] = free.map(|listener| listener.local_addr().expect("it is bound"));
        let (url, peer) = (format!("http://{address}"), format!("http://{peer}"));
        let folder = folder(&format!("member-{}", STARTED.fetch_add(1, Ordering::Relaxed)));
        let words = [
            format!("--listen-client-urls={url}"),
            format!("--advertise-client-urls={url}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster=default={peer}"),
            format!("--data-dir={}", folder.display()),
        ];
        let config =
            flags::read(words, []).expect("flags").flags.config().expect("a configuration");
        let id = config.identity().expect("it is a founder").member_id;
        let (tell, serves) = mpsc::channel();
        let mut platform = platform(&folder).expect("a platform");
        platform.net = Arc::new(Inbound(platform.net));
        // Whoever is told twice has gone on.
        let tell = Arc::new(move || tell.send(()).unwrap_or(()));
        let listening = server::Listening { tell, patience: PATIENCE };
        let running: JoinHandle<()> = runtime.spawn(async move {
            let ended =
                server::run_and_tell(config, platform, std::future::pending(), Some(listening))
                    .await;
            panic!("the member ended: {ended:?}");
        });
        serves.recv_timeout(PATIENCE).expect("the member serves");
        let endpoint = Endpoint::from_shared(url).expect("an address");
        let channel = runtime.block_on(async move { endpoint.connect_lazy() });
        Member { runtime, running, channel, folder, address, id }
    }

    /// Ends the member as a crash does, and removes its files.
    pub(crate) fn end(self) {
        let Member { runtime, running, folder, .. } = self;
        // This task goes first: it would take the end of any other for a fault.
        running.abort();
        let _ = runtime.block_on(running);
        drop(runtime);
        let _ = std::fs::remove_dir_all(folder);
    }

    /// Calls a method with these messages. Answers the first messages that come back; of a watch, perhaps none.
    pub(crate) fn ask(
        &self,
        path: &'static str,
        messages: &[Vec<u8>],
    ) -> Result<Vec<Vec<u8>>, Status> {
        let is_watch = path.contains("Watch");
        let patience = if is_watch { WATCHED } else { PATIENCE };
        let sent: Vec<Vec<u8>> = messages.to_vec();
        let call = async move {
            let mut client = Grpc::new(self.channel.clone());
            client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            let (sent, path) =
                (Request::new(Messages(sent.into_iter())), PathAndQuery::from_static(path));
            let mut answers = client.streaming(sent, path, Raw).await?.into_inner();
            let mut read = Vec::new();
            while read.len() < ANSWERS {
                let Some(answer) = answers.message().await? else { break };
                read.push(answer);
            }
            Ok::<_, Status>(read)
        };
        let ended = self.runtime.block_on(async { tokio::time::timeout(patience, call).await });
        ended.unwrap_or_else(|_| {
            assert!(is_watch, "no answer to {path} {messages:?}");
            Ok(Vec::new())
        })
    }
}

/// Whether a status is this refusal.
pub(crate) fn is(status: &Status, refusal: Refusal) -> bool {
    (status.code(), status.message()) == refusal.code_and_text()
}

/// Whether the refusal of a method puts the blame on the server.
pub(crate) fn is_fault(path: &str, status: &Status) -> bool {
    let is_ours = matches!(status.code(), Code::Internal | Code::Unknown | Code::DataLoss);
    let is_malformed =
        MALFORMED.contains(&status.message()) || status.message().contains("failed to decode");
    let is_as_in_etcd =
        WITHOUT_CODE.iter().any(|(refusal, method)| path.ends_with(method) && is(status, *refusal));
    is_ours && !is_malformed && !is_as_in_etcd
}

/// A network that listens, and connects to nobody: the fuzzer makes up the URLs of peers.
struct Inbound(Arc<dyn Net>);

impl Net for Inbound {
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        self.0.listen(addr)
    }

    fn connect(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(std::future::ready(Err(io::Error::from(io::ErrorKind::ConnectionRefused))))
    }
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
