//! Tests member startup on a real file system, with missing, partial or corrupt files and unusable log outputs.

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

pub(crate) fn temp_dir(name: &str) -> PathBuf {
    let temp_dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = std::fs::remove_dir_all(&temp_dir);
    temp_dir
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

/// Returns the flags that set a member's data directory and URLs.
fn location_flags(dir: &Path, client: &str, peer: &str) -> [String; 5] {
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
    let dir = temp_dir("log-lost");
    let mut config = config(free_addr(), free_addr());
    put_and_stop(&dir, config.clone(), 20).await;
    // Use other ports and another directory: tasks of the first member may still hold the originals.
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    (config.listen_client, config.listen_peer) = (vec![any], vec![any]);
    let left = temp_dir("log-lost-after");
    std::fs::create_dir_all(&left).unwrap();
    std::fs::copy(dir.join("state.redb"), left.join("state.redb")).unwrap();
    let platform = real::platform(&left).unwrap();
    let ended = server::run(config, platform, std::future::pending()).await;
    let Err(Fatal::BeyondHelp(why)) = &ended else { panic!("{ended:?}") };
    assert!(matches!(**why, Fatal::LogBehindState { last: 0, .. }), "{why}");
}

/// Both storage backends set the length first and write the magic number last, so a partial file starts with zeros.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_partial_state_file_is_corruption_only_under_its_final_name() {
    let mut config = config(free_addr(), free_addr());
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    (config.listen_client, config.listen_peer) = (vec![any], vec![any]);
    let [first, later] = ["half-made", "half-made-later"].map(temp_dir);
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
    std::fs::rename(first.join("wal"), later.join("wal")).unwrap();
    let platform = real::platform(&later).unwrap();
    let ended = server::run(config, platform, clock.sleep(Duration::from_mins(1))).await;
    assert!(matches!(ended, Err(Fatal::StartsAnew(_))), "{ended:?}");
}

/// Startup reads no values, so a successful restart must not count as proof that the state file is intact.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_single_member_with_a_corrupt_value_fails_permanently() {
    let mut dir = temp_dir("rotten-value");
    let mut config = config(free_addr(), free_addr());
    (config.snapshot_count, config.snapshot_catchup_entries) = (5, 0);
    put_and_stop(&dir, config.clone(), 40).await;
    let mut state = std::fs::read(dir.join("state.redb")).unwrap();
    // Match only the full record: the zero after the key is the value's length, which the metadata-only copy lacks.
    while let Some(at) = state.windows(4).position(|bytes| bytes == b"k17\0") {
        state[at] ^= 1;
    }
    std::fs::write(dir.join("state.redb"), state).unwrap();
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    (config.listen_client, config.listen_peer) = (vec![any], vec![any]);
    let mut ends = Vec::new();
    for name in ["rotten-value-found", "rotten-value-again"] {
        // Use a copy: tasks of the previous run may still hold the directory lock.
        let copy = temp_dir(name);
        assert!(Command::new("cp").arg("-r").args([&dir, &copy]).status().unwrap().success());
        let _ = std::fs::remove_file(copy.join("wal/birth"));
        dir = copy;
        let platform = real::platform(&dir).unwrap();
        let deadline = platform.clock.sleep(Duration::from_mins(1));
        ends.push(server::run(config.clone(), platform, deadline).await);
    }
    let is_lost = matches!(ends[..], [Err(Fatal::StartsAnew(_)), Err(Fatal::StateLost { .. })]);
    assert!(is_lost, "{ends:?}");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_whose_port_is_taken_leaves_no_identity_behind() {
    let dir = temp_dir("port-taken");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let config = config(taken.local_addr().unwrap(), free_addr());
    let platform = real::platform(&dir).unwrap();
    let ended = server::run(config, platform, std::future::pending()).await;
    assert!(matches!(ended, Err(Fatal::Io { .. })), "{ended:?}");
    assert!(!dir.join("wal").exists());
}

/// Writes to the log output fail on a full disk, and log rotation scripts send signals. Neither may stop the member.
#[test]
fn a_member_survives_a_full_log_device_and_rotation_signals() {
    let dir = temp_dir("unheard");
    let (client, peer) = (free_addr(), free_addr());
    let [client_url, peer_url] = [client, peer].map(|addr| format!("http://{addr}"));
    let full = std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap();
    let mut member = Command::new(env!("CARGO_BIN_EXE_mettled"))
        .env_clear()
        .args(location_flags(&dir, &client_url, &peer_url))
        .arg(format!("--initial-cluster=default={peer_url}"))
        .stderr(full)
        .spawn()
        .unwrap();
    for signal in ["-USR1", "-USR2", "-ALRM"] {
        while TcpStream::connect(client).is_err() {
            assert!(member.try_wait().unwrap().is_none(), "the member exited unexpectedly");
        }
        let pid = member.id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }
    let mut connection = TcpStream::connect(client).unwrap();
    connection.write_all(b"GET /version HTTP/1.0\r\n\r\n").unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    assert!(response.contains("etcdserver"), "{response}");
    member.kill().unwrap();
    member.wait().unwrap();
}

/// An operator may start the initial members in sequence, waiting each time until systemd reports the unit as started.
#[test]
fn an_initial_member_notifies_systemd_while_it_waits_for_peers() {
    let dir = temp_dir("founder");
    std::fs::create_dir_all(&dir).unwrap();
    let notify = dir.join("notify");
    let systemd = UnixDatagram::bind(&notify).unwrap();
    let [client, own, other, third] = std::array::from_fn(|_| format!("http://{}", free_addr()));
    let mut member = Command::new(env!("CARGO_BIN_EXE_mettled"))
        .env_clear()
        .env("NOTIFY_SOCKET", &notify)
        .args(location_flags(&dir.join("data"), &client, &own))
        .arg(format!("--initial-cluster=default={own},b={other},c={third}"))
        .arg("--wait-cluster-ready-timeout=10ms")
        .stderr(std::process::Stdio::null())
        .spawn()
        .unwrap();
    systemd.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
    let mut message = [0; 64];
    let len = systemd.recv(&mut message).unwrap();
    assert!(message[..len].starts_with(b"READY=1"), "{message:?}");
    member.kill().unwrap();
    member.wait().unwrap();
}

/// A file size limit below the ballast's size fails the write with EFBIG, although the disk has space.
#[test]
fn a_write_error_in_the_ballast_stops_the_member_with_its_cause() {
    let dir = temp_dir("ballast-error");
    let [client, peer] = std::array::from_fn(|_| format!("http://{}", free_addr()));
    // 12 MiB, in blocks of 512 bytes.
    let script = "ulimit -f 24576 && exec timeout 60 \"$0\" \"$@\"";
    let output = Command::new("sh")
        .args(["-c", script, env!("CARGO_BIN_EXE_mettled")])
        .args(location_flags(&dir, &client, &peer))
        .arg(format!("--initial-cluster=default={peer}"))
        .output()
        .unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "{log}");
    assert!(log.contains("cannot write the ballast file: File too large"), "{log}");
}

/// If the log driver hangs, log lines are dropped but the member keeps serving.
#[test(slow)]
fn a_member_serves_while_its_log_output_is_blocked() {
    let dir = temp_dir("unread");
    let (client, peer) = (free_addr(), free_addr());
    let [client_url, peer_url] = [client, peer].map(|addr| format!("http://{addr}"));
    let mut member = Command::new("sh")
        .args(["-c", "ulimit -Sn 64 && exec \"$0\" \"$@\" 2>&1", env!("CARGO_BIN_EXE_mettled")])
        .args(location_flags(&dir, &client_url, &peer_url))
        .arg(format!("--initial-cluster=default={peer_url}"))
        // Logs every request.
        .arg("--warning-unary-request-duration=1us")
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    while TcpStream::connect(client).is_err() {
        assert!(member.try_wait().unwrap().is_none(), "the member exited unexpectedly");
    }
    // More connections than the soft descriptor limit of 64, which the member must raise.
    let crowd: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(client).unwrap()).collect();
    let request =
        "POST /v3/kv/range HTTP/1.1\r\nHost: m\r\nContent-Length: 14\r\n\r\n{\"key\":\"AAAA\"}";
    let mut response = [0; 1024];
    for mut connection in crowd.iter().cycle().take(10_000) {
        connection.write_all(request.as_bytes()).unwrap();
        connection.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let len = connection.read(&mut response).unwrap();
        assert!(response[..len].starts_with(b"HTTP/1.1 200"), "{:?}", &response[..len]);
    }
    let pid = member.id().to_string();
    assert!(Command::new("kill").args(["-TERM", &pid]).status().unwrap().success());
    assert!(member.wait().unwrap().success());
}

#[test]
fn an_interrupted_restore_does_not_start_as_an_empty_member() {
    let dir = temp_dir("half-restored");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(dir.join("state.new"), "half a state").unwrap();
    let member = Command::new(env!("CARGO_BIN_EXE_mettled"))
        .env_clear()
        .arg(format!("--data-dir={}", dir.display()))
        .output()
        .unwrap();
    let stderr_text = String::from_utf8_lossy(&member.stderr);
    assert!(stderr_text.contains("was interrupted: run the restore again"), "{stderr_text}");
}
