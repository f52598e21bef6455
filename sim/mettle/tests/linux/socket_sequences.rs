//! Random sequences of calls on both ends of a connection, on the real kernel and in the simulator.

use std::io;
use std::net::{Shutdown, UdpSocket};
use std::time::Duration;

use mettle_world::stream::{Stream, Streams};
use socket2::{Domain, Socket, Type};

use crate::driver::retry_real;
use crate::sockets::{available, code, connection, events, receive};
use crate::world::{M1, config, in_children, note, run, sleep_ms};

const SEQUENCES: u64 = 150;
const CALLS: u8 = 12;
const KINDS: [&str; 5] = ["tcp", "udp", "stream", "datagram", "seqpacket"];

fn open(kind: &str) -> io::Result<(Socket, Socket)> {
    match kind {
        "tcp" => {
            let (first, second) = connection()?;
            first.set_nodelay(true).and(second.set_nodelay(true))?;
            Ok((first.into(), second.into()))
        }
        "udp" => {
            let (first, second) =
                (UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?);
            first.connect(second.local_addr()?).and(second.connect(first.local_addr()?))?;
            Ok((first.into(), second.into()))
        }
        "stream" => Socket::pair(Domain::UNIX, Type::STREAM, None),
        "datagram" => Socket::pair(Domain::UNIX, Type::DGRAM, None),
        _ => Socket::pair(Domain::UNIX, Type::SEQPACKET, None),
    }
}

fn call(end: &mut Option<Socket>, kind: &str, dice: &mut Stream, byte: u8) -> Option<String> {
    let (socket, len) = (end.as_ref()?, dice.below(5) as usize);
    Some(match dice.below(14) {
        // Kernel versions may differ on whether an unread empty packet causes a reset.
        0..4 if kind == "seqpacket" && len == 0 => return None,
        0..4 => format!("send {len} {:?}", code(socket.send(&vec![byte; len]))),
        4..8 => {
            let flags = [0, 0, libc::MSG_PEEK, libc::MSG_WAITALL][dice.below(4) as usize];
            format!("recv {len} {flags} {:?}", receive(socket, len, flags | libc::MSG_DONTWAIT))
        }
        8 => {
            let how = [Shutdown::Write, Shutdown::Both, Shutdown::Read][len % 3];
            format!("shutdown {how:?} {:?}", code(socket.shutdown(how)))
        }
        9 => format!("error {:?}", socket.take_error().unwrap().map(|it| it.kind())),
        // Another program could take a closed UDP port.
        10 if kind != "udp" => {
            socket.set_linger((len == 0).then_some(Duration::ZERO)).unwrap();
            *end = None;
            format!("close {len}")
        }
        _ => format!("state {:?} {:?}", available(socket), code(socket.peer_addr()).err()),
    })
}

fn run_sequences() -> String {
    for (seed, kind) in (0..SEQUENCES).zip(KINDS.into_iter().cycle()) {
        let mut ends = <[Socket; 2]>::from(open(kind).unwrap()).map(Some);
        let (mut dice, mut lines) =
            (Streams::new(seed).open("calls", 0, 0), vec![format!("{kind} {seed}")]);
        for byte in 0..CALLS {
            let side = dice.below(2) as usize;
            let Some(result) = call(&mut ends[side], kind, &mut dice, byte) else { continue };
            if matches!(kind, "tcp" | "udp") {
                // A busy kernel may defer a loopback packet.
                sleep_ms(1);
            }
            lines.push(format!(
                "{side}: {result} {:x?}",
                ends.iter().flatten().map(events).collect::<Vec<_>>()
            ));
        }
        note(lines.join("; "));
    }
    String::new()
}

#[test]
fn random_calls_agree_with_linux() {
    let [real, simulated] = in_children(|variant| match variant {
        0 => drop(run_sequences()),
        _ => run(config(0), async |world| {
            world.start(M1, run_sequences);
            world.wait(3_600_000_000_000, |_| !world.is_running(M1)).await;
        }),
    });
    assert!(real.len() < simulated.len(), "{:?}", simulated.last());
    let real = retry_real(real, &simulated);
    let differences = real.iter().zip(&simulated).filter_map(|(real, simulated)| {
        let calls: Vec<_> = real.split("; ").collect();
        let (at, wrong) =
            simulated.split("; ").enumerate().find(|(at, it)| calls.get(*at) != Some(it))?;
        Some(format!("Linux: {} | Mettle: {wrong}", calls[..=at].join("; ")))
    });
    let mut differences: Vec<_> = differences.collect();
    differences.sort_by_key(String::len);
    assert!(differences.is_empty(), "\n{}", differences[..differences.len().min(20)].join("\n"));
}
