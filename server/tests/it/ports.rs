//! Allocates loopback ports that collide neither with other tests nor with outgoing connections.
//!
//! Binding port 0 is not enough: once that socket is closed, the system may give the same port to another test.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

/// Below the ephemeral port ranges of Linux (from 32768) and macOS (from 49152).
const PORTS: Range<u32> = 10_000..30_000;
/// Distance between the starting ports of processes with consecutive pids.
const APART: u32 = 1_009;

/// Returns an address that has no listener and that this process has not returned before.
pub(crate) fn free_addr() -> SocketAddr {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let count = PORTS.end - PORTS.start;
    loop {
        let given = GIVEN.fetch_add(1, Ordering::Relaxed);
        assert!(given < count, "no free port left in {PORTS:?}");
        let port = PORTS.start + (std::process::id() % count * APART + given) % count;
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, u16::try_from(port).unwrap()));
        // Probe by connecting, not binding: a child forked by another test would briefly inherit the bound socket.
        if TcpStream::connect(addr).is_err() {
            return addr;
        }
    }
}

/// Returns `count` addresses from [`free_addr`].
pub(crate) fn free_addrs(count: usize) -> Vec<SocketAddr> {
    (0..count).map(|_| free_addr()).collect()
}
