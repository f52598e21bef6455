//! Allocates listen addresses for the members, on loopback IPs that are unique to the run.
//!
//! All of 127.0.0.0/8 is loopback. Outgoing connections use 127.0.0.1 as their source, so an ephemeral port can never
//! take the address of a member that is down.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};

use mettle_world::member::Member;

/// The addresses of one member.
#[derive(Clone, Copy, Debug)]
pub(super) struct MemberAddresses {
    /// The client listen address.
    pub(super) client: SocketAddr,
    /// The peer listen address.
    pub(super) peer: SocketAddr,
    /// The advertised peer address, on which the fault-injecting proxy listens.
    pub(super) proxy: SocketAddr,
}

/// Finds free ports for a member. Returns them with the proxy's listener, which stays bound.
pub(super) fn find(member: Member) -> io::Result<(MemberAddresses, TcpListener)> {
    let [.., high, low] = std::process::id().to_be_bytes();
    // Avoid 127.0.0.x, which other programs use.
    let address = IpAddr::V4(Ipv4Addr::new(127, 1 + high % 250, low, member.number()));
    // Bind all three at the same time, so that the ports differ.
    let take = || TcpListener::bind(SocketAddr::new(address, 0));
    let (client, peer, proxy) = (take()?, take()?, take()?);
    let doors = MemberAddresses {
        client: client.local_addr()?,
        peer: peer.local_addr()?,
        proxy: proxy.local_addr()?,
    };
    Ok((doors, proxy))
}
