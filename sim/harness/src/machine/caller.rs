//! Who is at the other end of a connection: the kernel lists sockets, and the sockets of each process.

use std::fs;
use std::net::SocketAddr;

use crate::member::Member;

/// Where the kernel lists the connections of this machine.
const CONNECTIONS: &str = "/proc/self/net/tcp";

/// The member whose process made the connection from `source` to `here`; nobody if the process is gone.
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

/// The inode of the socket that goes from one address to another.
fn inode(connections: &str, from: SocketAddr, to: SocketAddr) -> Option<u64> {
    let (from, to) = (written(from)?, written(to)?);
    connections.lines().find_map(|line| {
        let mut words = line.split_ascii_whitespace().skip(1);
        let is_it = words.next() == Some(&from) && words.next() == Some(&to);
        if is_it { words.nth(6)?.parse().ok() } else { None }
    })
}

/// An address as the kernel writes it: the four bytes as a number of this machine, then the port.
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
        // Process 1 is not ours, and its files are closed to us or others.
        let processes = [(m1, 1), (m2, std::process::id())];
        assert_eq!(caller(&processes, source, here), Some(m2));
        assert_eq!(caller(&processes[..1], source, here), None);
        drop(near);
    }
}
