//! What a member makes of the files it finds when it starts, in the real world.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use clap::Parser;
use mettle_api::etcdserverpb::{PutRequest, kv_client::KvClient};
use mettle_server::config::Config;
use mettle_server::flags::Flags;
use mettle_server::node::Fatal;
use mettle_server::platform::real;
use mettle_server::server;
use mettle_server::transport::{Channel, Settings};
use tokio::sync::oneshot;

use super::ports::free_addr;

pub(crate) fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = std::fs::remove_dir_all(&folder);
    folder
}

pub(crate) fn config(client: SocketAddr, peer: SocketAddr) -> Config {
    let (client, peer) = (format!("http://{client}"), format!("http://{peer}"));
    let flags = [
        ["--listen-client-urls", &client],
        ["--listen-peer-urls", &peer],
        ["--initial-advertise-peer-urls", &peer],
        ["--heartbeat-interval", "10"],
        ["--election-timeout", "50"],
    ];
    let flags = std::iter::once("mettled").chain(flags.into_iter().flatten());
    Flags::parse_from(flags).config().unwrap()
}

/// The flags of a member that says where it keeps its files, and where others reach it.
fn places(dir: &Path, client: &str, peer: &str) -> [String; 5] {
    [
        format!("--data-dir={}", dir.display()),
        format!("--listen-client-urls={client}"),
        format!("--advertise-client-urls={client}"),
        format!("--listen-peer-urls={peer}"),
        format!("--initial-advertise-peer-urls={peer}"),
    ]
}

/// Starts a member on `dir`, puts `count` keys through it and stops it.
async fn put_and_stop(dir: &Path, config: Config, count: usize) {
    let (stop, stopped) = oneshot::channel::<()>();
    let to = config.listen_client[0];
    let platform = real::platform(dir).unwrap();
    let (net, clock) = (platform.net.clone(), platform.clock.clone());
    let member = tokio::spawn(server::run(config, platform, async move {
        let _ = stopped.await;
    }));
    let mut client = KvClient::new(Channel::new(net, clock.clone(), to, Settings::client_api()));
    let mut done = 0;
    while done < count {
        let key = format!("k{done}").into();
        match client.put(PutRequest { key, ..PutRequest::default() }).await {
            Ok(_) => done += 1,
            Err(_) => clock.sleep(Duration::from_millis(20)).await,
        }
    }
    stop.send(()).unwrap();
    member.await.unwrap().unwrap();
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_whose_log_was_lost_refuses_to_start() {
    let dir = folder("log-lost");
    let mut config = config(free_addr(), free_addr());
    put_and_stop(&dir, config.clone(), 20).await;
    // Elsewhere, since tasks of the first member may still hold its directory and its ports.
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    (config.listen_client, config.listen_peer) = (vec![any], vec![any]);
    let left = folder("log-lost-after");
    std::fs::create_dir_all(&left).unwrap();
    std::fs::copy(dir.join("state.redb"), left.join("state.redb")).unwrap();
    let platform = real::platform(&left).unwrap();
    let ended = server::run(config, platform, std::future::pending()).await;
    let Err(Fatal::BeyondHelp(why)) = &ended else { panic!("{ended:?}") };
    assert!(matches!(**why, Fatal::LogBehindState { last: 0, .. }), "{why}");
}

/// Either backend gives its file a length first, and its magic number last.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_half_made_state_is_damage_only_under_the_name_of_the_state() {
    let mut config = config(free_addr(), free_addr());
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    (config.listen_client, config.listen_peer) = (vec![any], vec![any]);
    let [first, later] = ["half-made", "half-made-later"].map(folder);
    for (dir, name) in [(&first, "state.new"), (&later, "state.redb")] {
        std::fs::create_dir_all(dir).unwrap();
        std::fs::write(dir.join(name), vec![0; 73_728]).unwrap();
    }
    let platform = real::platform(&first).unwrap();
    let (clock, members) = (platform.clock.clone(), first.join("members"));
    let begun = async {
        while !members.exists() {
            clock.sleep(Duration::from_millis(10)).await;
        }
    };
    server::run(config.clone(), platform, begun).await.unwrap();

    std::fs::copy(&members, later.join("members")).unwrap();
    let platform = real::platform(&later).unwrap();
    let ended = server::run(config, platform, clock.sleep(Duration::from_mins(1))).await;
    assert!(matches!(ended, Err(Fatal::StartsAnew(_))), "{ended:?}");
}

/// A start reads no value, so it must not pass for a check of the state.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_alone_with_a_rotten_value_ends_for_good() {
    let mut dir = folder("rotten-value");
    let mut config = config(free_addr(), free_addr());
    (config.snapshot_count, config.snapshot_catchup_entries) = (5, 0);
    put_and_stop(&dir, config.clone(), 40).await;
    let mut state = std::fs::read(dir.join("state.redb")).unwrap();
    // A record has the length of its value behind the key, and an outline has not.
    while let Some(at) = state.windows(4).position(|bytes| bytes == b"k17\0") {
        state[at] ^= 1;
    }
    std::fs::write(dir.join("state.redb"), state).unwrap();
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    (config.listen_client, config.listen_peer) = (vec![any], vec![any]);
    let mut ends = Vec::new();
    for name in ["rotten-value-found", "rotten-value-again"] {
        // Elsewhere, since tasks of the member before may still hold its directory.
        let copy = folder(name);
        assert!(Command::new("cp").arg("-r").args([&dir, &copy]).status().unwrap().success());
        dir = copy;
        let platform = real::platform(&dir).unwrap();
        let patience = platform.clock.sleep(Duration::from_mins(1));
        ends.push(server::run(config.clone(), platform, patience).await);
    }
    let is_lost = matches!(ends[..], [Err(Fatal::StartsAnew(_)), Err(Fatal::StateLost { .. })]);
    assert!(is_lost, "{ends:?}");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_whose_port_is_taken_leaves_no_identity_behind() {
    let dir = folder("port-taken");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let config = config(taken.local_addr().unwrap(), free_addr());
    let platform = real::platform(&dir).unwrap();
    let ended = server::run(config, platform, std::future::pending()).await;
    assert!(matches!(ended, Err(Fatal::Io { .. })), "{ended:?}");
    assert!(!dir.join("wal").exists());
}

/// A disk that is full takes no line of the log either; and scripts that turn logs over send signals.
#[test]
fn a_member_goes_on_when_nobody_takes_its_words() {
    let dir = folder("unheard");
    let (client, peer) = (free_addr(), free_addr());
    let [client_url, peer_url] = [client, peer].map(|addr| format!("http://{addr}"));
    let full = std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
    let mut member = Command::new(env!("CARGO_BIN_EXE_mettled"))
        .env_clear()
        .args(places(&dir, &client_url, &peer_url))
        .arg(format!("--initial-cluster=default={peer_url}"))
        .stderr(full)
        .spawn()
        .unwrap();
    for signal in ["-USR1", "-USR2", "-ALRM"] {
        while TcpStream::connect(client).is_err() {
            assert!(member.try_wait().unwrap().is_none(), "the member has ended");
        }
        let pid = member.id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }
    let mut asked = TcpStream::connect(client).unwrap();
    asked.write_all(b"GET /version HTTP/1.0\r\n\r\n").unwrap();
    let mut answer = String::new();
    asked.read_to_string(&mut answer).unwrap();
    assert!(answer.contains("etcdserver"), "{answer}");
    member.kill().unwrap();
    member.wait().unwrap();
}

/// Founders may be started one after the other, each only once systemd has seen the last one start.
#[test]
fn a_founder_that_waits_for_the_others_has_started_for_systemd() {
    let dir = folder("founder");
    std::fs::create_dir_all(&dir).unwrap();
    let notify = dir.join("notify");
    let systemd = UnixDatagram::bind(&notify).unwrap();
    let [client, own, other, third] = std::array::from_fn(|_| format!("http://{}", free_addr()));
    let mut member = Command::new(env!("CARGO_BIN_EXE_mettled"))
        .env_clear()
        .env("NOTIFY_SOCKET", &notify)
        .args(places(&dir.join("data"), &client, &own))
        .arg(format!("--initial-cluster=default={own},b={other},c={third}"))
        .arg("--wait-cluster-ready-timeout=10ms")
        .stderr(std::process::Stdio::null())
        .spawn()
        .unwrap();
    systemd.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
    let mut word = [0; 64];
    let len = systemd.recv(&mut word).unwrap();
    assert!(word[..len].starts_with(b"READY=1"), "{word:?}");
    member.kill().unwrap();
    member.wait().unwrap();
}

/// A log driver may hang: the lines are lost then, and nothing else is.
#[test(slow)]
fn a_member_goes_on_when_nobody_reads_its_words() {
    let dir = folder("unread");
    let (client, peer) = (free_addr(), free_addr());
    let [client_url, peer_url] = [client, peer].map(|addr| format!("http://{addr}"));
    let mut member = Command::new("sh")
        .args(["-c", "ulimit -Sn 64 && exec \"$0\" \"$@\" 2>&1", env!("CARGO_BIN_EXE_mettled")])
        .args(places(&dir, &client_url, &peer_url))
        .arg(format!("--initial-cluster=default={peer_url}"))
        // Each call is logged.
        .arg("--warning-unary-request-duration=1us")
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    while TcpStream::connect(client).is_err() {
        assert!(member.try_wait().unwrap().is_none(), "the member has ended");
    }
    // More connections at once than the process may have descriptors before it asks for all.
    let crowd: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(client).unwrap()).collect();
    let ask =
        "POST /v3/kv/range HTTP/1.1\r\nHost: m\r\nContent-Length: 14\r\n\r\n{\"key\":\"AAAA\"}";
    let mut answer = [0; 1024];
    for mut asked in crowd.iter().cycle().take(10_000) {
        asked.write_all(ask.as_bytes()).unwrap();
        asked.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let len = asked.read(&mut answer).unwrap();
        assert!(answer[..len].starts_with(b"HTTP/1.1 200"), "{:?}", &answer[..len]);
    }
    let pid = member.id().to_string();
    assert!(Command::new("kill").args(["-TERM", &pid]).status().unwrap().success());
    assert!(member.wait().unwrap().success());
}

#[test]
fn a_restore_that_was_interrupted_is_no_empty_member() {
    let dir = folder("half-restored");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(dir.join("state.new"), "half a state").unwrap();
    let member = Command::new(env!("CARGO_BIN_EXE_mettled"))
        .env_clear()
        .arg(format!("--data-dir={}", dir.display()))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&member.stderr);
    assert!(said.contains("was interrupted: restore once more"), "{said}");
}
