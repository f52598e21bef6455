//! A TCP proxy in front of each member's peer port, which applies the link faults to incoming connections.

use std::io;
use std::net::{SocketAddr, TcpListener};

use mettle_world::host::Host;
use mettle_world::member::Member;
use tokio::net::TcpStream;

use super::environment::Environment;
use super::members::Cluster;
use super::relay::Relay;
use super::socket_owner::caller;

/// Spawns a task that relays a member's incoming peer connections until the run ends.
pub(super) fn spawn(cluster: Cluster, member: Member, listener: TcpListener) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    tokio::spawn(async move {
        loop {
            if let Ok((near, source)) = listener.accept().await {
                tokio::spawn(relay(cluster.clone(), member, near, source));
            }
        }
    });
    Ok(())
}

/// Relays one connection. Closes it immediately if it is refused, or if either process is down.
async fn relay(cluster: Cluster, member: Member, near: TcpStream, source: SocketAddr) {
    let Environment { net, platform, doors, .. } = cluster.environment();
    let doors = doors[&member];
    let processes = cluster.processes();
    // Peers redial a stopped member many times a second, and identifying the caller is expensive.
    if !processes.iter().any(|(running, _)| *running == member) {
        return;
    }
    // Reading `/proc/net/tcp` takes milliseconds, and must not block the thread of the clients and relays.
    #[allow(clippy::disallowed_methods, reason = "real processes are not simulated")]
    let lookup = tokio::task::spawn_blocking(move || caller(&processes, source, doors.proxy));
    let Ok(Some(from)) = lookup.await else { return };
    let (from, to) = (Host::Member(from), Host::Member(member));
    if !net.dial(from, to).await || near.set_nodelay(true).is_err() {
        return;
    }
    let Ok(far) = platform.net.connect(doors.peer).await else { return };
    let relay = Relay { links: net.clone(), clock: platform.clock.clone(), from, to };
    relay.run(near, far).await;
}
