//! A member is never half alive: a task that is gone ends it, and it stops though its disk hangs.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clap::Parser;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::{PutRequest, WatchCreateRequest, WatchRequest, kv_client::KvClient};
use mettle_server::flags::Flags;
use mettle_server::node::Fatal;
use mettle_server::platform::{BoxFuture, Disk, File, Open, Platform, StateFile, real, timeout};
use mettle_server::server;
use mettle_server::transport::{Channel, Settings};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_stream::StreamExt as _;

use super::ports::free_addr;

pub(crate) const FINE: u8 = 0;
/// The next work of the store panics.
const STORE_PANICS: u8 = 1;
/// The store's work never ends.
pub(crate) const STORE_HANGS: u8 = 2;
/// The next sync of the log panics.
const SYNC_PANICS: u8 = 3;
/// The next read of the store panics.
const READ_PANICS: u8 = 4;
/// The file that tells the next process of damage never opens.
const WORD_HANGS: u8 = 5;
/// The member waits for that file.
const WAITS_FOR_WORD: u8 = 6;
/// No read of the store ends.
const READS_HANG: u8 = 7;
/// So many syncs above this come to an end, and no other.
const SYNCS_HANG: u8 = 100;
/// One more comes to an end.
const SYNC_LEFT: u8 = SYNCS_HANG + 1;

/// A real disk that does as it is told.
pub(crate) struct Trap {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) mode: Arc<AtomicU8>,
}

impl Disk for Trap {
    fn list<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, std::io::Result<Vec<String>>> {
        self.disk.list(dir)
    }
    fn create_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, std::io::Result<()>> {
        self.disk.create_dir(dir)
    }
    fn open<'a>(
        &'a self,
        path: &'a str,
        mode: Open,
    ) -> BoxFuture<'a, std::io::Result<Arc<dyn File>>> {
        let is_word = path == "state.lost" && matches!(mode, Open::Truncate);
        if is_word && self.mode.load(Ordering::Relaxed) == WORD_HANGS {
            self.mode.store(WAITS_FOR_WORD, Ordering::Relaxed);
            return Box::pin(std::future::pending());
        }
        Box::pin(async move {
            let file = self.disk.open(path, mode).await?;
            Ok(Arc::new(TrapFile { file, mode: self.mode.clone() }) as Arc<dyn File>)
        })
    }
    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, std::io::Result<()>> {
        self.disk.rename(from, to)
    }
    fn remove<'a>(&'a self, path: &'a str) -> BoxFuture<'a, std::io::Result<()>> {
        self.disk.remove(path)
    }
    fn sync_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, std::io::Result<()>> {
        self.disk.sync_dir(dir)
    }
    fn lock(&self) -> BoxFuture<'_, std::io::Result<()>> {
        self.disk.lock()
    }
    fn state_file(&self, path: &str) -> std::io::Result<Box<dyn StateFile>> {
        self.disk.state_file(path)
    }
    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        match self.mode.load(Ordering::Relaxed) {
            STORE_PANICS => self.disk.run(Box::new(|| panic!("planted: the store's work panics"))),
            STORE_HANGS => Box::pin(std::future::pending()),
            _ => self.disk.run(work),
        }
    }
    fn read(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        match self.mode.load(Ordering::Relaxed) {
            READ_PANICS => self.disk.read(Box::new(|| panic!("planted: a read panics"))),
            READS_HANG => Box::pin(std::future::pending()),
            _ => self.disk.read(work),
        }
    }
}

struct TrapFile {
    file: Arc<dyn File>,
    mode: Arc<AtomicU8>,
}

impl File for TrapFile {
    fn len(&self) -> BoxFuture<'_, std::io::Result<u64>> {
        self.file.len()
    }
    fn read_at(&self, offset: u64, len: usize) -> BoxFuture<'_, std::io::Result<Vec<u8>>> {
        self.file.read_at(offset, len)
    }
    fn write_at(&self, offset: u64, bytes: Bytes) -> BoxFuture<'_, std::io::Result<()>> {
        self.file.write_at(offset, bytes)
    }
    fn set_len(&self, len: u64) -> BoxFuture<'_, std::io::Result<()>> {
        self.file.set_len(len)
    }
    fn sync_data(&self) -> BoxFuture<'_, std::io::Result<()>> {
        match self.mode.load(Ordering::Relaxed) {
            SYNC_PANICS => panic!("planted: a sync panics"),
            SYNCS_HANG => return Box::pin(std::future::pending()),
            SYNC_LEFT.. => drop(self.mode.fetch_sub(1, Ordering::Relaxed)),
            _ => {}
        }
        self.file.sync_data()
    }
    fn forget_cached(&self) -> BoxFuture<'_, std::io::Result<()>> {
        self.file.forget_cached()
    }
}

struct Served {
    mode: Arc<AtomicU8>,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<Result<(), Fatal>>,
    platform: Platform,
    client: SocketAddr,
}

/// A member alone that has served a put.
async fn serve(name: &str) -> Served {
    let served = start(name, FINE);
    while served.put().await.is_err() {
        served.platform.clock.sleep(Duration::from_millis(20)).await;
    }
    served
}

/// A member alone whose disk is in this mode from the first.
fn start(name: &str, mode: u8) -> Served {
    start_in(&empty_dir(name), mode)
}

fn empty_dir(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = std::fs::remove_dir_all(&dir);
    dir
}

fn start_in(dir: &Path, mode: u8) -> Served {
    let (client, peer) = (free_addr(), free_addr());
    let (client_url, peer_url) = (format!("http://{client}"), format!("http://{peer}"));
    let flags = [
        ["--listen-client-urls", &client_url],
        ["--listen-peer-urls", &peer_url],
        ["--initial-advertise-peer-urls", &peer_url],
        ["--heartbeat-interval", "10"],
        ["--election-timeout", "50"],
    ];
    let flags = std::iter::once("mettled").chain(flags.into_iter().flatten());
    let mut config = Flags::parse_from(flags).config().unwrap();
    // Only the store has what a watcher missed.
    config.limits.watch.recent_bytes = 0;
    let mode = Arc::new(AtomicU8::new(mode));
    let mut platform = real::platform(dir).unwrap();
    platform.disk = Arc::new(Trap { disk: platform.disk.clone(), mode: mode.clone() });
    let (stop, stopped) = oneshot::channel::<()>();
    let ended = tokio::spawn(server::run(config, platform.clone(), async move {
        let _ = stopped.await;
    }));
    Served { mode, stop, ended, platform, client }
}

impl Served {
    async fn put(&self) -> Result<(), tonic::Status> {
        let Platform { net, clock, .. } = self.platform.clone();
        let mut kv = KvClient::new(Channel::new(net, clock, self.client, Settings::client_api()));
        let mut request =
            tonic::Request::new(PutRequest { key: "a".into(), ..PutRequest::default() });
        request.set_timeout(Duration::from_secs(2));
        kv.put(request).await.map(|_| ())
    }

    async fn lost_task(self) -> &'static str {
        let _ = self.put().await;
        match self.ended.await.unwrap() {
            Err(Fatal::TaskLost { task }) => task,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_whose_reads_hang_is_not_alive() {
    let served = serve("reads-hang").await;
    served.mode.store(READS_HANG, Ordering::Relaxed);
    for _ in 0..10 {
        // After two writes without a read, the next read needs a reader's thread; unless a flush comes between.
        served.put().await.unwrap();
        served.put().await.unwrap();
        let mut probe = served.platform.net.connect(served.client).await.unwrap();
        probe.write_all(b"GET /livez HTTP/1.0\r\n\r\n").await.unwrap();
        let mut page = String::new();
        probe.read_to_string(&mut page).await.unwrap();
        if page.contains(" 503 ") && page.contains("[-]serializable_read failed") {
            return;
        }
    }
    panic!("/livez does not read");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_panic_in_the_applier_ends_the_member() {
    let served = serve("applier-panics").await;
    served.mode.store(STORE_PANICS, Ordering::Relaxed);
    assert_eq!(served.lost_task().await, "applier");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_panic_in_the_log_writer_ends_the_member() {
    let served = serve("writer-panics").await;
    served.mode.store(SYNC_PANICS, Ordering::Relaxed);
    assert_eq!(served.lost_task().await, "log writer");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_panic_in_the_pump_ends_the_member() {
    let served = serve("pump-panics").await;
    served.mode.store(READ_PANICS, Ordering::Relaxed);
    // The watcher has missed the first put.
    let create =
        WatchCreateRequest { key: "a".into(), start_revision: 2, ..WatchCreateRequest::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = tokio_stream::once(request).chain(tokio_stream::pending());
    let Platform { net, clock, .. } = served.platform.clone();
    let channel = Channel::new(net, clock.clone(), served.client, Settings::client_api());
    let mut client = WatchClient::new(channel);
    let _open = client.watch(requests).await;
    let ended = timeout(&*clock, Duration::from_secs(30), served.ended).await;
    let is_lost = matches!(ended, Ok(Ok(Err(Fatal::TaskLost { task: "pump of the watchers" }))));
    assert!(is_lost, "{ended:?}");
}

#[test(slow)]
#[tokio::main(flavor = "current_thread")]
async fn a_member_whose_disk_hangs_stops_all_the_same() {
    let served = serve("disk-hangs").await;
    served.mode.store(STORE_HANGS, Ordering::Relaxed);
    let _ = served.put().await;
    served.stop.send(()).unwrap();
    let ended = served.ended.await.unwrap();
    assert!(matches!(ended, Err(Fatal::NotStopped(_))), "{ended:?}");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_stops_in_every_phase_of_its_start() {
    for syncs in 0..6 {
        let served = start(&format!("start-hangs-{syncs}"), SYNCS_HANG + syncs);
        for _ in 0..100 {
            served.platform.clock.sleep(Duration::from_millis(100)).await;
            if served.mode.load(Ordering::Relaxed) == SYNCS_HANG {
                break;
            }
        }
        assert_eq!(served.mode.load(Ordering::Relaxed), SYNCS_HANG, "{syncs} syncs and no more");
        served.platform.clock.sleep(Duration::from_millis(200)).await;
        served.stop.send(()).unwrap();
        let clock = served.platform.clock.clone();
        let ended = timeout(&*clock, Duration::from_secs(15), served.ended).await;
        let ended = ended.unwrap_or_else(|_| panic!("it goes on after {syncs} syncs"));
        assert!(matches!(ended.unwrap(), Ok(()) | Err(Fatal::NotStopped(_))), "{syncs} syncs");
    }
}

#[test(slow)]
#[tokio::main(flavor = "current_thread")]
async fn a_member_stops_while_it_leaves_word_of_damage() {
    let dir = empty_dir("word-hangs");
    // Only a member that has begun takes such a state for damage.
    let (first, later) = (start_in(&dir, FINE), empty_dir("word-hangs-later"));
    let clock = first.platform.clock.clone();
    while !dir.join("members").exists() {
        assert!(!first.ended.is_finished(), "{:?}", first.ended.await);
        clock.sleep(Duration::from_millis(20)).await;
    }
    std::fs::create_dir_all(&later).unwrap();
    std::fs::copy(dir.join("members"), later.join("members")).unwrap();
    std::fs::write(later.join("state.redb"), [7; 8192]).unwrap();
    let served = start_in(&later, WORD_HANGS);
    let waits = async {
        while served.mode.load(Ordering::Relaxed) != WAITS_FOR_WORD && !served.ended.is_finished() {
            clock.sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(timeout(&*clock, Duration::from_mins(1), waits).await.is_ok(), "no word is left");
    assert!(!served.ended.is_finished(), "{:?}", served.ended.await);
    served.stop.send(()).unwrap();
    let ended = timeout(&*clock, Duration::from_secs(30), served.ended).await;
    assert!(matches!(ended, Ok(Ok(Err(Fatal::NotStopped(_))))), "{ended:?}");
}
