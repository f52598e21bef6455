//! TCP and UDP between simulated hosts, with faults.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use mettle_libc::World;
use mettle_world::disk::{Keep, PowerLoss};
use mettle_world::net::LinkFault;
use mettle_world::stream::FaultId;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::sockets::{receive, tcp};
use crate::world::{M1, M2, config, expect, idle, in_children, note, run, sleep_ms, start};

const SERVER: SocketAddr = SocketAddr::new(M1.ip(), 80);
const SECOND: Duration = Duration::from_secs(1);

fn echo() {
    for stream in TcpListener::bind("[::]:80").unwrap().incoming().flatten() {
        std::thread::spawn(move || std::io::copy(&mut &stream, &mut &stream));
    }
}

fn connect() -> TcpStream {
    TcpStream::connect(SERVER).unwrap()
}

async fn seconds(world: &World, count: u64) {
    world.wait(world.now_ns() + count * 1_000_000_000, |_| false).await;
}

async fn partition(world: &World, count: u64) {
    world.net.inject(FaultId(1), M1, M2, LinkFault::Cut);
    world.net.inject(FaultId(1), M2, M1, LinkFault::Cut);
    seconds(world, count).await;
    world.net.heal(FaultId(1));
    seconds(world, 2).await;
}

/// Notes the result of `work`, and its duration in seconds. A timer may have started just before it.
fn timed<T>(work: impl FnOnce() -> std::io::Result<T>) {
    let begun = Instant::now();
    note(format!(
        "{:?} after {} s",
        work().map(drop).map_err(|it| it.kind()),
        (begun.elapsed() + SECOND / 100).as_secs()
    ));
}

fn late_request(user_timeout: Option<Duration>) {
    let mut stream = connect();
    SockRef::from(&stream).set_tcp_user_timeout(user_timeout).unwrap();
    sleep_ms(2000);
    timed(|| stream.write_all(b"x").and_then(|()| stream.read_exact(&mut [0])));
}

fn read_with_keepalive() {
    let (mut stream, keepalive) =
        (connect(), TcpKeepalive::new().with_time(5 * SECOND).with_interval(2 * SECOND));
    SockRef::from(&stream).set_tcp_keepalive(&keepalive.with_retries(3)).unwrap();
    timed(|| stream.read(&mut [0]));
}

#[test]
fn writes_are_split_and_merged() {
    let seeds = in_children::<4>(|seed| {
        run(config(seed as u64), async |world| {
            start(world, M1, echo).await;
            start(world, M2, || {
                let (mut stream, mut received) = (connect(), Vec::new());
                for round in 1..=8 {
                    stream.write_all(b"first").and(stream.write_all(b"other")).unwrap();
                    while received.len() < 10 * round {
                        received
                            .extend(receive(&stream, 64, 0).inspect(|it| note(it.len())).unwrap());
                    }
                }
                assert_eq!(received, b"firstother".repeat(8));
            })
            .await;
        });
    });
    assert!(
        seeds.iter().all(|notes| notes.last().unwrap().starts_with("m2 Returned")),
        "{seeds:?}"
    );
    let lengths: Vec<usize> = seeds.iter().flatten().flat_map(|it| it.parse()).collect();
    assert!(lengths.contains(&10) && lengths.iter().any(|len| *len < 5), "{lengths:?}");
}

#[test]
fn an_edge_follows_each_short_transfer() {
    async fn exchange() {
        let (mut reader, mut writer) =
            tokio::net::TcpStream::connect(SERVER).await.unwrap().into_split();
        let (sent, mut received) = (|| b"1234567".repeat(300_000), Vec::new());
        tokio::spawn(async move { writer.write_all(&sent()).await });
        tokio::time::sleep(SECOND).await;
        reader.read_to_end(&mut received).await.unwrap();
        note(received == sent());
    }
    expect(&["true", "m2 Returned"], async |world| {
        start(world, M1, echo).await;
        start(world, M2, || tokio::runtime::Runtime::new().unwrap().block_on(exchange())).await;
        seconds(world, 5).await;
    });
}

#[test]
fn loopback_sockets_refuse_other_hosts() {
    let refused = "Err(ConnectionRefused)";
    expect(&[refused, "Ok", refused, refused, "m2 Returned"], async |world| {
        start(world, M1, || {
            let _sockets = (
                TcpListener::bind("127.0.0.1:80").unwrap(),
                UdpSocket::bind("127.0.0.1:80").unwrap(),
            );
            timed(|| TcpStream::connect(SERVER));
            timed(|| TcpStream::connect("localhost:80"));
            idle();
        })
        .await;
        start(world, M2, || {
            timed(|| TcpStream::connect(SERVER));
            let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
            socket.connect(SERVER).and_then(|()| socket.send(b"x")).unwrap();
            timed(|| socket.recv(&mut [0]));
        })
        .await;
    });
}

#[test]
fn a_connection_resumes_within_a_second_of_healing() {
    expect(&["Ok(()) after 59 s", "m2 Returned"], async |world| {
        start(world, M1, echo).await;
        start(world, M2, || late_request(None)).await;
        partition(world, 60).await;
    });
}

#[test]
fn a_long_partition_ends_in_timeouts() {
    let expected = [3, 11, 127, 924].map(|seconds| format!("Err(TimedOut) after {seconds} s"));
    expect(&expected.each_ref().map(String::as_str), async |world| {
        start(world, M1, echo).await;
        start(world, M2, || {
            std::thread::spawn(|| late_request(Some(3 * SECOND)));
            std::thread::spawn(|| late_request(None));
            std::thread::spawn(|| (sleep_ms(2000), timed(|| TcpStream::connect(SERVER))));
            read_with_keepalive();
            idle();
        })
        .await;
        partition(world, 1000).await;
    });
}

#[test]
fn keepalive_spares_an_idle_peer_and_finds_a_rebooted_one() {
    expect(&["Err(ConnectionReset) after 35 s", "m2 Returned"], async |world| {
        start(world, M1, echo).await;
        start(world, M2, read_with_keepalive).await;
        seconds(world, 30).await;
        world.power_loss(FaultId(1), M1.member().unwrap(), PowerLoss::clean(Keep::Nothing));
        start(world, M1, echo).await;
        seconds(world, 10).await;
    });
}

#[test]
fn data_outlives_its_process_and_a_partition() {
    expect(&["m2 Returned", "Ok(200000)", "m1 Returned"], async |world| {
        start(world, M1, || {
            let (mut stream, _) = TcpListener::bind(SERVER).unwrap().accept().unwrap();
            sleep_ms(8000);
            stream.shutdown(std::net::Shutdown::Write).unwrap();
            sleep_ms(100);
            note(format!("{:?}", stream.read_to_end(&mut Vec::new())));
        })
        .await;
        start(world, M2, || {
            let stream = Box::leak(Box::new(connect()));
            sleep_ms(2000);
            stream.write_all(&vec![1; 200_000]).unwrap();
        })
        .await;
        partition(world, 5).await;
        seconds(world, 2).await;
    });
}

#[test]
fn a_kill_closes_connections_and_leaves_time_wait() {
    expect(&["Ok", "m2 Returned", "Err(AddrInUse)", "Ok", "Ok", "m1 Returned"], async |world| {
        start(world, M1, echo).await;
        start(world, M2, read_with_keepalive).await;
        world.kill(M1);
        seconds(world, 1).await;
        start(world, M1, || {
            timed(|| tcp().bind(&SERVER.into()));
            timed(|| TcpListener::bind(SERVER));
            sleep_ms(60_000);
            timed(|| tcp().bind(&SERVER.into()));
        })
        .await;
        seconds(world, 60).await;
    });
}

#[test]
fn an_unknown_option_escapes() {
    expect(&["escape: setsockopt: option 25 of level 1"], async |world| {
        start(world, M1, || {
            tcp().bind_device(Some(b"lo")).unwrap();
        })
        .await;
    });
}
