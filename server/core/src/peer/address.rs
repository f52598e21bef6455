//! Chooses the address for a peer: each one in the member list in turn, and then the one that the peer advertises.
//!
//! These differ while a member changes address. The member list is updated first, and the member listens on its old
//! address until an operator restarts it. A peer that was down learns of the change last. Each member therefore
//! advertises its URL at the start of every stream. Its flags may be stale, so that URL is tried only if the listed
//! addresses have failed, the peer is connected, and both it and the first use TLS or neither does
//! (`docs/design/raft.md`).

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use tonic::Status;

use super::traffic::PeerCounters;
use crate::command::MemberRecord;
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

/// Like [`reach`], for all URLs of `member`. Returns at least one address. If the first URL uses TLS, those without
/// it are left out, so that blocking a port cannot downgrade the traffic.
pub(crate) fn reach_all(net: &dyn Net, member: &MemberRecord) -> Vec<SocketAddr> {
    let urls = &member.peer_urls;
    let mut all = vec![reach(net, urls).unwrap_or(member.peer_addr)];
    for url in urls.iter().skip(1).filter(|url| is_secure(url) || !is_secure(&urls[0])) {
        // Registering an address again could change whether it uses TLS.
        if peer_addr(url).is_ok_and(|addr| !all.contains(&addr)) {
            all.extend(reach(net, std::slice::from_ref(url)));
        }
    }
    all
}

/// Sends a request to one address after the other until it succeeds. Otherwise returns the first error.
pub(crate) async fn ask_in_turn<T, F: Future<Output = Result<T, Status>>>(
    addrs: Vec<SocketAddr>,
    ask: impl Fn(SocketAddr) -> F,
) -> Result<T, Status> {
    let mut first = None;
    for addr in addrs {
        match ask(addr).await {
            Ok(response) => return Ok(response),
            Err(status) => first = first.or(Some(status)),
        }
    }
    Err(first.unwrap_or_else(|| Status::not_found("no such member")))
}

/// The address of one peer, shared by all connections to that peer.
pub(super) struct PeerAddress {
    choice: Mutex<Choice>,
    counts: Arc<PeerCounters>,
}

struct Choice {
    /// The addresses from the member list; never empty.
    listed: Vec<SocketAddr>,
    tried: SocketAddr,
}

impl PeerAddress {
    /// Starts with the first of the addresses from the member list.
    pub(super) fn new(listed: Vec<SocketAddr>, counts: Arc<PeerCounters>) -> PeerAddress {
        PeerAddress { choice: Mutex::new(Choice { tried: listed[0], listed }), counts }
    }

    fn choice(&self) -> MutexGuard<'_, Choice> {
        self.choice.lock().expect("lock poisoned")
    }

    /// Takes over `listed` if it only appends addresses. Otherwise returns `false`: the connections must be replaced.
    pub(super) fn extend_to(&self, listed: &[SocketAddr]) -> bool {
        let mut choice = self.choice();
        let extends = listed.starts_with(&choice.listed);
        if extends {
            choice.listed = listed.to_vec();
        }
        extends
    }

    /// Returns the address for the next connection.
    pub(super) fn now(&self) -> SocketAddr {
        self.choice().tried
    }

    /// Returns the addresses for a single request: the current one, and then the others if several are listed.
    pub(super) fn candidates(&self) -> Vec<SocketAddr> {
        let Choice { listed, tried } = &*self.choice();
        let rest = listed.iter().filter(|addr| listed.len() > 1 && *addr != tried);
        std::iter::once(tried).chain(rest).copied().collect()
    }

    /// Switches to the next address, if any, after a stream has ended. If the stream stayed up for a while
    /// (`has_held`), the advertised URL is skipped. Returns whether the next is a further listed address.
    pub(super) fn missed(&self, net: &dyn Net, has_held: bool) -> bool {
        // Planted bugs: never try the advertised URL. Finding the member there would mask `foreign_disk_accepted`.
        if planted!("peer_address_not_updated", "foreign_disk_accepted") {
            return false;
        }
        let first = self.choice().listed[0];
        self.turn(has_held, net.is_secure(first), |url| reach(net, &[url]))
    }

    fn turn(
        &self,
        has_held: bool,
        is_encrypted: bool,
        reach: impl FnOnce(String) -> Option<SocketAddr>,
    ) -> bool {
        let Choice { listed, tried } = &mut *self.choice();
        let position = listed.iter().position(|addr| *addr == *tried);
        if let Some(further) = position.and_then(|at| listed.get(at + 1)) {
            *tried = *further;
            return true;
        }
        let is_due = position.is_some() && !has_held;
        let said = self.counts.own_url().filter(|url| is_due && is_secure(url) == is_encrypted);
        *tried = said.and_then(reach).filter(|addr| !listed.contains(addr)).unwrap_or(listed[0]);
        if *tried != listed[0] {
            probe!("peer dialled at its advertised URL");
        }
        false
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
    fn further_urls_are_used_unless_they_downgrade_tls() {
        for (urls, expected) in [
            ("http://a:1 http://a:2 https://a:3", &[1, 2, 3][..]),
            ("https://a:1 http://a:2 https://a:3", &[1, 3]),
            ("http://a:1 https://a:1 invalid", &[1]),
        ] {
            let member = MemberRecord {
                id: 1,
                name: String::new(),
                peer_urls: urls.split(' ').map(str::to_owned).collect(),
                peer_addr: ([10, 0, 0, 1], 9).into(),
                is_learner: false,
            };
            let all = reach_all(&Recorder::default(), &member);
            assert_eq!(all.iter().map(SocketAddr::port).collect::<Vec<_>>(), expected, "{urls}");
        }
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "only needs a reference instant")]
    fn every_listed_address_is_tried_before_the_advertised_one() {
        let [a, b, c] = [1, 2, 3].map(|port| SocketAddr::from(([10, 0, 0, 1], port)));
        let counts = Arc::new(PeerCounters::default());
        let place = PeerAddress::new(vec![a], Arc::clone(&counts));
        assert!(place.extend_to(&[a, b]) && !place.extend_to(&[a]));
        let next = || (place.turn(false, false, |url| peer_addr(&url).ok()), place.now());
        let says = |addr| counts.connects(Instant::now(), Some(format!("http://{addr}")));
        let stream = says(b);
        assert_eq!([next(), next(), next()], [(true, b), (false, a), (true, b)]);
        assert_eq!(place.candidates(), [b, a]);
        drop(stream);
        let _stream = says(c);
        assert_eq!([next(), next()], [(false, c), (false, a)]);
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "only needs a reference instant")]
    fn advertised_and_listed_addresses_alternate() {
        let counts = Arc::new(PeerCounters::default());
        let place = PeerAddress::new(vec![([10, 0, 0, 1], 1).into()], Arc::clone(&counts));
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
