//! Tests that a member exits when one of its tasks dies, and that it can be stopped while its disk hangs.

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
/// Fault mode: the next store job panics.
const STORE_PANICS: u8 = 1;
/// Fault mode: store jobs hang.
pub(crate) const STORE_HANGS: u8 = 2;
/// Fault mode: the next WAL fsync panics.
const SYNC_PANICS: u8 = 3;
/// Fault mode: the next store read panics.
const READ_PANICS: u8 = 4;
/// Fault mode: creating the corruption marker file `state.lost` hangs.
const MARKER_HANGS: u8 = 5;
/// Set by the disk once the member is blocked on creating the marker file.
const WAITS_FOR_MARKER: u8 = 6;
/// Fault mode: store reads hang.
const READS_HANG: u8 = 7;
/// Fault mode: fsyncs hang. With `SYNCS_HANG + n`, the next `n` fsyncs complete first.
const SYNCS_HANG: u8 = 100;
/// Fault mode: one more fsync completes, and later ones hang.
const SYNC_LEFT: u8 = SYNCS_HANG + 1;

/// Wraps a real disk and injects the fault that `mode` selects.
pub(crate) struct FaultyDisk {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) mode: Arc<AtomicU8>,
}

impl Disk for FaultyDisk {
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
        let is_marker = path == "state.lost" && matches!(mode, Open::Truncate);
        if is_marker && self.mode.load(Ordering::Relaxed) == MARKER_HANGS {
            self.mode.store(WAITS_FOR_MARKER, Ordering::Relaxed);
            return Box::pin(std::future::pending());
        }
        Box::pin(async move {
            let file = self.disk.open(path, mode).await?;
            Ok(Arc::new(FaultyFile { file, mode: self.mode.clone() }) as Arc<dyn File>)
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
            STORE_PANICS => self.disk.run(Box::new(|| panic!("injected panic in a store job"))),
            STORE_HANGS => Box::pin(std::future::pending()),
            _ => self.disk.run(work),
        }
    }
    fn read(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        match self.mode.load(Ordering::Relaxed) {
            READ_PANICS => self.disk.read(Box::new(|| panic!("injected panic in a store read"))),
            READS_HANG => Box::pin(std::future::pending()),
            _ => self.disk.read(work),
        }
    }
}

struct FaultyFile {
    file: Arc<dyn File>,
    mode: Arc<AtomicU8>,
}

impl File for FaultyFile {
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
            SYNC_PANICS => panic!("injected panic in fsync"),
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

/// Starts a single member and waits until it has served a put.
async fn serve(name: &str) -> Served {
    let served = start(name, FINE);
    while served.put().await.is_err() {
        served.platform.clock.sleep(Duration::from_millis(20)).await;
    }
    served
}

/// Starts a single member whose disk is in fault mode `mode` from the beginning.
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
    // Disable the cache of recent events, so that an unsynced watcher must read from the store.
    config.limits.watch.recent_bytes = 0;
    let mode = Arc::new(AtomicU8::new(mode));
    let mut platform = real::platform(dir).unwrap();
    platform.disk = Arc::new(FaultyDisk { disk: platform.disk.clone(), mode: mode.clone() });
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
        // After two writes with no read in between, the next read runs on a reader thread, unless a flush intervenes.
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
    panic!("/livez did not fail while store reads hang");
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
async fn a_panic_in_watch_sync_ends_the_member() {
    let served = serve("pump-panics").await;
    served.mode.store(READ_PANICS, Ordering::Relaxed);
    // Start at the first put's revision, so that the watcher must read history.
    let create =
        WatchCreateRequest { key: "a".into(), start_revision: 2, ..WatchCreateRequest::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = tokio_stream::once(request).chain(tokio_stream::pending());
    let Platform { net, clock, .. } = served.platform.clone();
    let channel = Channel::new(net, clock.clone(), served.client, Settings::client_api());
    let mut client = WatchClient::new(channel);
    let _open = client.watch(requests).await;
    let ended = timeout(&*clock, Duration::from_secs(30), served.ended).await;
    let is_lost = matches!(ended, Ok(Ok(Err(Fatal::TaskLost { task: "watch sync" }))));
    assert!(is_lost, "{ended:?}");
}

#[test(slow)]
#[tokio::main(flavor = "current_thread")]
async fn a_member_whose_disk_hangs_can_be_stopped() {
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
        assert_eq!(
            served.mode.load(Ordering::Relaxed),
            SYNCS_HANG,
            "startup did not complete {syncs} fsyncs"
        );
        served.platform.clock.sleep(Duration::from_millis(200)).await;
        served.stop.send(()).unwrap();
        let clock = served.platform.clock.clone();
        let ended = timeout(&*clock, Duration::from_secs(15), served.ended).await;
        let ended = ended
            .unwrap_or_else(|_| panic!("the member did not stop while hung after {syncs} fsyncs"));
        assert!(
            matches!(ended.unwrap(), Ok(()) | Err(Fatal::NotStopped(_))),
            "unexpected error after {syncs} fsyncs"
        );
    }
}

#[test(slow)]
#[tokio::main(flavor = "current_thread")]
async fn a_member_stops_while_it_leaves_word_of_damage() {
    let dir = empty_dir("marker-hangs");
    // An invalid state file counts as corruption only after bootstrap, so get the other files from a first run.
    let (first, later) = (start_in(&dir, FINE), empty_dir("marker-hangs-later"));
    let clock = first.platform.clock.clone();
    while !dir.join("members").exists() {
        assert!(!first.ended.is_finished(), "{:?}", first.ended.await);
        clock.sleep(Duration::from_millis(20)).await;
    }
    std::fs::create_dir_all(later.join("wal")).unwrap();
    let segment = std::fs::read_dir(dir.join("wal"))
        .unwrap()
        .flatten()
        .map(|it| it.file_name())
        .min()
        .unwrap();
    std::fs::copy(dir.join("wal").join(&segment), later.join("wal").join(&segment)).unwrap();
    std::fs::copy(dir.join("members"), later.join("members")).unwrap();
    std::fs::write(later.join("state.redb"), [7; 8192]).unwrap();
    let served = start_in(&later, MARKER_HANGS);
    let waits = async {
        while served.mode.load(Ordering::Relaxed) != WAITS_FOR_MARKER && !served.ended.is_finished()
        {
            clock.sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(
        timeout(&*clock, Duration::from_mins(1), waits).await.is_ok(),
        "the member did not try to write the corruption marker"
    );
    assert!(!served.ended.is_finished(), "{:?}", served.ended.await);
    served.stop.send(()).unwrap();
    let ended = timeout(&*clock, Duration::from_secs(30), served.ended).await;
    assert!(matches!(ended, Ok(Ok(Err(Fatal::NotStopped(_))))), "{ended:?}");
}
