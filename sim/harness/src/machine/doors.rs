//! Where the members of a run listen: on addresses of loopback that no other run has.
//!
//! All of 127.0.0.0/8 is this machine. A connection that somebody makes comes from 127.0.0.1, so the
//! port of a member that is down cannot be taken by one.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};

use crate::member::Member;

/// The addresses of one member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Doors {
    /// Clients connect here.
    pub(super) client: SocketAddr,
    /// The member listens here for its peers.
    pub(super) peer: SocketAddr,
    /// The peers connect here: to a proxy of ours.
    pub(super) proxy: SocketAddr,
}

/// Finds free ports for a member; the proxy's stays taken.
pub(super) fn find(member: Member) -> io::Result<(Doors, TcpListener)> {
    let [.., high, low] = std::process::id().to_be_bytes();
    // Never 127.0.0.x, where everybody else listens.
    let address = IpAddr::V4(Ipv4Addr::new(127, 1 + high % 250, low, member.number()));
    // All held at once, so that they differ.
    let take = || TcpListener::bind(SocketAddr::new(address, 0));
    let (client, peer, proxy) = (take()?, take()?, take()?);
    let doors = Doors {
        client: client.local_addr()?,
        peer: peer.local_addr()?,
        proxy: proxy.local_addr()?,
    };
    Ok((doors, proxy))
}
