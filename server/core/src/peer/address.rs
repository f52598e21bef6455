//! Chooses the address for a peer: the one in the member list, or the one that the peer advertises.
//!
//! The two differ while a member changes address. The member list is updated first, and the member listens on its old
//! address until an operator restarts it. A peer that was down learns of the change last. Each member therefore
//! advertises its URL at the start of every stream. Its flags may be stale, so that URL is tried only if the listed
//! address has failed, the peer is connected, and both addresses use TLS or neither does (`docs/design/raft.md`).

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use super::traffic::PeerCounters;
use crate::config::{host, is_secure, peer_addr, place};
use crate::platform::Net;
use crate::{planted, probe};

/// Registers a peer's first URL with the network layer and returns the address to dial. A host name is resolved for
/// each connection, and with an https URL the peer's certificate must match the host.
pub fn reach(net: &dyn Net, urls: &[String]) -> Option<SocketAddr> {
    let url = urls.first()?;
    let (addr, place) = (peer_addr(url).ok()?, place(url).ok()?);
    if place.parse::<SocketAddr>().is_err() {
        net.named(addr, place);
    }
    if is_secure(url) {
        net.secure(addr, &host(url));
    } else {
        net.plain(addr);
    }
    Some(addr)
}

/// The address of one peer, shared by all connections to that peer.
pub(super) struct PeerAddress {
    listed: SocketAddr,
    tried: Mutex<SocketAddr>,
    counts: Arc<PeerCounters>,
}

impl PeerAddress {
    /// Starts with the address from the member list.
    pub(super) fn new(listed: SocketAddr, counts: Arc<PeerCounters>) -> PeerAddress {
        PeerAddress { listed, tried: Mutex::new(listed), counts }
    }

    /// Returns the address from the member list.
    pub(super) fn listed(&self) -> SocketAddr {
        self.listed
    }

    /// Returns the address for the next connection.
    pub(super) fn now(&self) -> SocketAddr {
        *self.tried.lock().expect("lock poisoned")
    }

    /// Switches to the other address, if any, after a stream has ended. If the stream stayed up for a while
    /// (`has_held`), the listed address is tried next.
    pub(super) fn missed(&self, net: &dyn Net, has_held: bool) {
        // Planted bugs: never try the advertised URL. Finding the member there would mask `foreign_disk_accepted`.
        if planted!("peer_address_not_updated", "foreign_disk_accepted") {
            return;
        }
        self.turn(has_held, net.is_secure(self.listed), |url| reach(net, &[url]));
    }

    fn turn(
        &self,
        has_held: bool,
        is_encrypted: bool,
        reach: impl FnOnce(String) -> Option<SocketAddr>,
    ) {
        let mut tried = self.tried.lock().expect("lock poisoned");
        let is_due = *tried == self.listed && !has_held;
        let said = self.counts.own_url().filter(|url| is_due && is_secure(url) == is_encrypted);
        *tried = said.and_then(reach).unwrap_or(self.listed);
        if *tried != self.listed {
            probe!("peer dialled at its advertised URL");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::time::Instant;

    use super::*;
    use crate::platform::{BoxFuture, Listener, Stream};

    /// A network that only records what is registered with it.
    #[derive(Default)]
    struct Recorder(Mutex<Vec<(SocketAddr, String)>>);

    impl Net for Recorder {
        fn listen(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
            unreachable!("registration opens no socket")
        }

        fn connect(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
            unreachable!("registration opens no socket")
        }

        fn secure(&self, addr: SocketAddr, host: &str) {
            self.0.lock().unwrap().push((addr, format!("secure {host}")));
        }

        fn plain(&self, addr: SocketAddr) {
            self.0.lock().unwrap().push((addr, "plain".to_owned()));
        }

        fn named(&self, addr: SocketAddr, place: &str) {
            self.0.lock().unwrap().push((addr, format!("named {place}")));
        }
    }

    #[test]
    fn the_first_url_is_registered_with_its_name_and_security() {
        assert_eq!(reach(&Recorder::default(), &[]), None);
        for (url, expected) in [
            ("http://127.0.0.1:1", "plain"),
            ("https://[::1]:1", "secure ::1"),
            ("http://peer.test:1/", "named peer.test:1, plain"),
            ("https://peer.test:1", "named peer.test:1, secure peer.test"),
            ("unix://peer:1", "named unix://peer:1, plain"),
            ("http://peer.test", ""),
            ("no URL", ""),
        ] {
            let net = Recorder::default();
            let addr = reach(&net, &[url.to_owned(), "http://second.test:2".to_owned()]);
            assert_eq!(addr, peer_addr(url).ok(), "{url}");
            let calls = net.0.into_inner().unwrap();
            assert!(calls.iter().all(|(to, _)| Some(*to) == addr), "{url}");
            let calls: Vec<String> = calls.into_iter().map(|(_, call)| call).collect();
            assert_eq!(calls.join(", "), expected, "{url}");
        }
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "only needs a reference instant")]
    fn advertised_and_listed_addresses_alternate() {
        let counts = Arc::new(PeerCounters::default());
        let place = PeerAddress::new(([10, 0, 0, 1], 1).into(), Arc::clone(&counts));
        let after = |has_held, is_encrypted| {
            place.turn(has_held, is_encrypted, |url| peer_addr(&url).ok());
            place.now().port()
        };
        let next = || after(false, false);
        assert_eq!(next(), 1, "the peer has advertised no URL");
        let says = |url: &str| counts.connects(Instant::now(), Some(url.to_owned()));
        let stream = says("http://10.0.0.1:2");
        assert_eq!(after(true, false), 1, "the listed address worked until just now");
        assert_eq!(after(false, true), 1, "an advertised URL must not downgrade TLS");
        assert_eq!([next(), next(), next()], [2, 1, 2]);
        drop(stream);
        assert_eq!([next(), next()], [1, 1], "the peer has disconnected");
        let _stream = says("no URL");
        assert_eq!(next(), 1);
    }
}
