//! Where a peer is looked for: where the cluster lists it, or where it says that it is.
//!
//! The two differ while a member moves. The cluster is told first, and the member listens at its old address until an
//! operator starts it again. A peer that was away hears of the move last. So a member says its own URL at the head of
//! each stream. Flags may be out of date, so that URL is tried only when the listed address has failed, the peer is
//! connected, and both addresses are encrypted or neither is (docs/decisions/0028).

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use super::traffic::Counts;
use crate::config::{host, is_secure, peer_addr, place};
use crate::platform::Net;
use crate::{planted, probe};

/// Where a peer with these URLs is reached, from now on. A name is looked up at each connection; whoever has an https
/// URL has to prove the name in it.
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

/// The address of one peer, shared by all ways to that peer.
pub(super) struct Whereabouts {
    listed: SocketAddr,
    tried: Mutex<SocketAddr>,
    counts: Arc<Counts>,
}

impl Whereabouts {
    /// The listed address is tried first.
    pub(super) fn new(listed: SocketAddr, counts: Arc<Counts>) -> Whereabouts {
        Whereabouts { listed, tried: Mutex::new(listed), counts }
    }

    /// Where the cluster lists the peer.
    pub(super) fn listed(&self) -> SocketAddr {
        self.listed
    }

    /// Where the next connection goes.
    pub(super) fn now(&self) -> SocketAddr {
        *self.tried.lock().expect("no holder panics")
    }

    /// A stream to the present address has ended. The other address is next, if there is one. The listed address is
    /// tried again where the stream `has_held` for a while.
    pub(super) fn missed(&self, net: &dyn Net, has_held: bool) {
        // With S25 too: a member on the disk of another would be found by its word.
        if planted!("S40", "S25") {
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
        let mut tried = self.tried.lock().expect("no holder panics");
        let is_due = *tried == self.listed && !has_held;
        let said = self.counts.own_url().filter(|url| is_due && is_secure(url) == is_encrypted);
        *tried = said.and_then(reach).unwrap_or(self.listed);
        if *tried != self.listed {
            probe!("peer looked for where it says that it is");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "any instant does; no time passes")]
    fn the_word_of_a_connected_peer_takes_turns_with_the_list() {
        let counts = Arc::new(Counts::default());
        let place = Whereabouts::new(([10, 0, 0, 1], 1).into(), Arc::clone(&counts));
        let after = |has_held, is_encrypted| {
            place.turn(has_held, is_encrypted, |url| peer_addr(&url).ok());
            place.now().port()
        };
        let next = || after(false, false);
        assert_eq!(next(), 1, "the peer has said nothing");
        let says = |url: &str| counts.connects(Instant::now(), Some(url.to_owned()));
        let stream = says("http://10.0.0.1:2");
        assert_eq!(after(true, false), 1, "the peer was at the listed address just now");
        assert_eq!(after(false, true), 1, "nothing goes in the clear for a peer's word");
        assert_eq!([next(), next(), next()], [2, 1, 2]);
        drop(stream);
        assert_eq!([next(), next()], [1, 1], "the peer is gone");
        let _stream = says("no URL");
        assert_eq!(next(), 1);
    }
}
