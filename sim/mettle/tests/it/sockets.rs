//! TCP, UDP and name lookup, with blocking calls.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::thread::sleep;
use std::time::Duration;

use crate::program::{program, scenario};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_stream_carries_more_than_its_window() {
    program(3, |node| {
        let sent: Vec<u8> = (0..1_000_000).map(|at: u32| (at % 251) as u8).collect();
        if node.id() == 1 {
            let listener = TcpListener::bind("0.0.0.0:80")?;
            for _ in 0..2 {
                let ((mut stream, from), mut received) = (listener.accept()?, Vec::new());
                stream.read_to_end(&mut received)?;
                assert!(received == sent);
                write!(stream, "{}", from.ip())?;
            }
        } else {
            sleep(SECOND);
            assert_eq!(
                TcpStream::connect("m1:81").unwrap_err().kind(),
                ErrorKind::ConnectionRefused
            );
            let mut stream = TcpStream::connect("m1:80")?;
            stream.write_all(&sent)?;
            stream.shutdown(Shutdown::Write)?;
            assert_eq!(std::io::read_to_string(stream)?, node.addr(0).ip().to_string());
            assert!("m1.example:80".to_socket_addrs().is_err());
        }
        Ok(())
    })
    .run();
}

#[test]
fn a_partition_holds_streams_back_and_drops_datagrams() {
    let fault = "[[fault]]\nkind = 'partition'\ntarget = 'm1'\nat = '2s'\nfor = '4s'";
    program(3, |node| {
        let (socket, mut byte) = (UdpSocket::bind(node.addr(53))?, [0]);
        if node.id() == 1 {
            let listener = TcpListener::bind(node.addr(80))?;
            let (mut stream, _) = listener.accept()?;
            sleep(2 * SECOND);
            stream.write_all(b"t")?;
            socket.send_to(b"x", "m2:53")?;
            sleep(5 * SECOND);
            socket.send_to(b"u", "m2:53")?;
        } else if node.id() == 2 {
            sleep(SECOND);
            let address = node.cluster()[0].addr(80);
            let mut stream = TcpStream::connect(address)?;
            stream.set_read_timeout(Some(3 * SECOND))?;
            assert_eq!(stream.read(&mut byte).unwrap_err().kind(), ErrorKind::WouldBlock);
            assert_eq!(
                TcpStream::connect_timeout(&address, SECOND).unwrap_err().kind(),
                ErrorKind::TimedOut
            );
            assert_eq!((stream.read(&mut byte)?, &byte), (1, b"t"));
            assert_eq!(
                (socket.recv_from(&mut byte)?, &byte),
                ((1, node.cluster()[0].addr(53)), b"u")
            );
        }
        Ok(())
    })
    .scenario(&scenario(3, fault))
    .run();
}
