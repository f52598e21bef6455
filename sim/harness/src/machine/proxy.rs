//! Stands before the peer address of a member: whoever connects is relayed, as a link allows it.

use std::io;
use std::net::{SocketAddr, TcpListener};

use tokio::net::TcpStream;

use super::caller::caller;
use super::environment::Environment;
use super::members::Cluster;
use super::relay::Relay;
use crate::host::Host;
use crate::member::Member;

/// Relays what comes in for a member, until the run is over.
pub(super) fn stand(
    environment: &Environment,
    cluster: &Cluster,
    member: Member,
    listener: TcpListener,
) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let proxy = Proxy { environment: environment.clone(), cluster: cluster.clone(), member };
    tokio::spawn(async move {
        loop {
            if let Ok((near, source)) = listener.accept().await {
                let proxy = proxy.clone();
                tokio::spawn(async move { proxy.relay(near, source).await });
            }
        }
    });
    Ok(())
}

/// The proxy of one member.
#[derive(Clone)]
struct Proxy {
    environment: Environment,
    cluster: Cluster,
    member: Member,
}

impl Proxy {
    /// A connection that cannot be made, or whose caller is gone, ends at once.
    async fn relay(&self, near: TcpStream, source: SocketAddr) {
        let Environment { net, platform, doors, .. } = &self.environment;
        let doors = doors[&self.member];
        let processes = self.cluster.processes();
        // Peers dial a member that is down many times a second, and it is dear to ask who they are.
        if !processes.iter().any(|(member, _)| *member == self.member) {
            return;
        }
        // The kernel takes milliseconds for its list. Clients and relays share this thread, and must not wait.
        #[allow(clippy::disallowed_methods, reason = "real processes are not simulated")]
        let asked = tokio::task::spawn_blocking(move || caller(&processes, source, doors.proxy));
        let Ok(Some(from)) = asked.await else { return };
        let (from, to) = (Host::Member(from), Host::Member(self.member));
        if !net.dial(from, to).await || near.set_nodelay(true).is_err() {
            return;
        }
        let Ok(far) = platform.net.connect(doors.peer).await else { return };
        let relay = Relay { links: net.clone(), clock: platform.clock.clone(), from, to };
        relay.run(near, far).await;
    }
}
