//! Addresses for the members of tests: no two tests get the same one, and no connection takes one meanwhile.
//!
//! A port that the system picks is free only until its socket is closed: the next test that asks may get it too.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

/// Below the ports that Linux (from 32768 on) and macOS (from 49152 on) give to connections.
const PORTS: Range<u32> = 10_000..30_000;
/// Processes that run beside each other begin so far apart.
const APART: u32 = 1_009;

/// An address on which nobody listens, and which this process has not given out.
pub(crate) fn free_addr() -> SocketAddr {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let count = PORTS.end - PORTS.start;
    loop {
        let given = GIVEN.fetch_add(1, Ordering::Relaxed);
        assert!(given < count, "no port of {PORTS:?} is left");
        let port = PORTS.start + (std::process::id() % count * APART + given) % count;
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, u16::try_from(port).unwrap()));
        // Not by a socket of its own: a child that another test starts just now would hold that for a moment.
        if TcpStream::connect(addr).is_err() {
            return addr;
        }
    }
}

/// So many of those.
pub(crate) fn free_addrs(count: usize) -> Vec<SocketAddr> {
    (0..count).map(|_| free_addr()).collect()
}
