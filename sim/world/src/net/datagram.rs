//! Unreliable datagrams, as in UDP. The caller keeps the sockets and delivers the copies.

use bytes::Bytes;

use super::Network;
use crate::host::Host;
use crate::trace::{Event, Kind};

impl Network {
    /// Sends a datagram, and returns each copy that will arrive, with its arrival time (ns).
    pub fn datagram(
        &mut self,
        now_ns: u64,
        from: Host,
        to: Host,
        bytes: Bytes,
    ) -> Vec<(u64, Bytes)> {
        let len = bytes.len() as u64;
        let event = Event { verb: "datagram", numbers: [from.number(), to.number(), len] };
        self.trace.record_bytes(now_ns, from.member(), Kind::Net, event, &bytes);
        let holding: Vec<_> = self.link(from, to).holding().collect();
        for fault in &holding {
            self.credit(*fault, |effect| effect.bytes_held += len);
        }
        if !holding.is_empty() || !self.is_powered(to) {
            return Vec::new();
        }
        let (config, mut copies) = (self.config, Vec::new());
        for mut copy in self.peer_message(now_ns, from, to, bytes) {
            let transit = self.link(from, to).transit(now_ns, &config, Some(&mut copy));
            if transit.effects.iter().all(|(_, effect)| effect.segments_lost == 0) {
                copies.push((now_ns + transit.delay_ns, copy));
            }
            for (fault, effect) in transit.effects {
                self.credit(fault, |sum| sum.add(&effect));
            }
        }
        copies
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::Member;
    use crate::net::{LinkFault, NetConfig};
    use crate::stream::{FaultId, MILLION, Streams};
    use crate::trace::{Keep, Trace};

    #[test]
    fn faults_drop_and_duplicate_datagrams() {
        let [from, to] = [1, 2].map(|number| Host::Member(Member::new(number)));
        let copies = |fault: Option<LinkFault>| {
            let mut net =
                Network::new(Streams::new(1), NetConfig::default(), Trace::new(Keep::Nothing));
            net.boot(0, to);
            if let Some(fault) = fault {
                net.inject(0, FaultId(1), from, to, fault);
            }
            net.datagram(0, from, to, "x".into()).len()
        };
        assert_eq!(copies(None), 1);
        assert_eq!(copies(Some(LinkFault::Cut)), 0);
        assert_eq!(copies(Some(LinkFault::Loss { ppm: MILLION })), 0);
        assert_eq!(copies(Some(LinkFault::Duplicate { ppm: MILLION })), 2);
    }
}
