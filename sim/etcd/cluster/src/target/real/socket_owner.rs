//! Identifies the member process behind a loopback connection, using the socket tables in `/proc`.

use std::fs;
use std::net::SocketAddr;

use mettle_world::member::Member;

/// The kernel's table of TCP connections.
const CONNECTIONS: &str = "/proc/self/net/tcp";

/// Returns the member whose process opened the connection from `source` to `here`, or `None` if it has exited.
pub(super) fn caller(
    processes: &[(Member, u32)],
    source: SocketAddr,
    here: SocketAddr,
) -> Option<Member> {
    let connections = fs::read_to_string(CONNECTIONS).ok()?;
    let socket = format!("socket:[{}]", inode(&connections, source, here)?);
    let holds = |process: u32| {
        let open = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
        let mut links = open.filter_map(|file| fs::read_link(file.path()).ok());
        links.any(|link| link.as_os_str() == socket.as_str())
    };
    processes.iter().find(|(_, process)| holds(*process)).map(|(member, _)| *member)
}

/// Returns the inode of the socket with the local address `from` and the remote address `to`.
fn inode(connections: &str, from: SocketAddr, to: SocketAddr) -> Option<u64> {
    let (from, to) = (written(from)?, written(to)?);
    connections.lines().find_map(|line| {
        let mut words = line.split_ascii_whitespace().skip(1);
        let is_it = words.next() == Some(&from) && words.next() == Some(&to);
        if is_it { words.nth(6)?.parse().ok() } else { None }
    })
}

/// Formats an address as `/proc/net/tcp` does: the IP as a native-endian integer, then the port, both in hex.
fn written(address: SocketAddr) -> Option<String> {
    let SocketAddr::V4(address) = address else { return None };
    let number = u32::from_ne_bytes(address.ip().octets());
    Some(format!("{number:08X}:{:04X}", address.port()))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_connection_of_this_process_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let here = listener.local_addr().unwrap();
        let near = TcpStream::connect(here).unwrap();
        let (_far, source) = listener.accept().unwrap();
        let (m1, m2) = (Member::new(1), Member::new(2));
        // Process 1 does not own the socket, and its descriptors may be unreadable.
        let processes = [(m1, 1), (m2, std::process::id())];
        assert_eq!(caller(&processes, source, here), Some(m2));
        assert_eq!(caller(&processes[..1], source, here), None);
        drop(near);
    }
}
