//! Invariants of the simulated network, which hold between any two steps.
//!
//! For each end of a connection and its *peer*, the other end:
//!
//! - While both sockets exist, the in-flight count equals the bytes queued for retransmission plus the bytes queued
//!   at the peer. It never exceeds the window.
//! - Segment arrival times are strictly increasing.
//! - An end sends at most one FIN, and no data after it.
//! - Segments queued for retransmission count as unacknowledged, so the user timeout applies.
//! - An aborted end has an error and no incoming segments.
//! - A connection that is closed at both ends is freed.
//!
//! A running process implies a powered machine, and only a running process has listeners.

use super::connection::{Connection, End, EndId, Payload};
use super::{FIRST_PORT, Network};

/// Number of steps between full invariant checks.
const SCAN_EVERY: u64 = 1024;

impl Network {
    /// Counts a step and periodically runs the full invariant check.
    pub(super) fn end_step(&mut self) {
        if cfg!(any(debug_assertions, madsim)) {
            self.steps += 1;
            if self.steps.is_multiple_of(SCAN_EVERY) {
                self.check_invariants();
            }
        }
    }

    /// Checks the constant-time invariants of one connection end.
    pub(super) fn check_end(&self, id: EndId) {
        if cfg!(any(debug_assertions, madsim))
            && let Some(connection) = self.connections.get(id.connection)
        {
            connection.ends[usize::from(id.side)].check(self.config.window, id);
        }
    }

    /// Asserts all invariants listed in the module documentation.
    pub fn check_invariants(&self) {
        for (number, connection) in self.connections.iter() {
            connection.check(self.config.window, number);
        }
        for (host, machine) in &self.machines {
            assert!(machine.incarnation > 0, "{host} exists but was never booted");
            assert!(machine.powered || !machine.running, "a process runs on {host} without power");
            assert!(
                machine.running || machine.listeners.is_empty(),
                "{host} has a listener but no running process"
            );
            assert!(
                machine.next_port >= FIRST_PORT,
                "{host}'s next port {} is below the ephemeral range",
                machine.next_port
            );
            for (port, backlog) in &machine.listeners {
                assert!(
                    backlog.acceptor.is_none() || backlog.waiting.is_empty(),
                    "missed wakeup: the acceptor at {host}:{port} is parked although its backlog is not empty"
                );
                for (end, _) in &backlog.waiting {
                    let connection = self.connections.get(end.connection);
                    let known = connection.is_some_and(|c| !c.ends[usize::from(end.side)].closed);
                    assert!(known, "{end:?} is closed but still in the backlog of {host}:{port}");
                }
            }
        }
        for ((from, to), link) in &self.links {
            for fault in &link.faults {
                assert!(
                    self.effects.contains_key(&fault.id),
                    "fault {} on {from}->{to} has no effect counters",
                    fault.id.0
                );
            }
        }
    }
}

impl Connection {
    fn check(&self, window: usize, connection: u64) {
        let [dialler, acceptor] = &self.ends;
        assert!(
            !(dialler.closed && acceptor.closed),
            "connection {connection} is closed at both ends but was not freed"
        );
        for (this, peer, side) in [(dialler, acceptor, 0), (acceptor, dialler, 1)] {
            let id = EndId { connection, side };
            this.check(window, id);
            this.check_sent(peer, id);
        }
    }
}

impl End {
    /// Checks the constant-time invariants that involve only this end.
    fn check(&self, window: usize, id: EndId) {
        assert!(
            self.in_flight <= window,
            "{id:?} has {} bytes in flight, beyond its window of {window}",
            self.in_flight
        );
        assert_eq!(
            self.gone,
            self.error.is_some(),
            "{id:?} must be aborted if and only if it has an error"
        );
        assert!(
            self.arrivals.is_empty() || !self.gone,
            "{} segments are queued at {id:?}, which was aborted",
            self.arrivals.len()
        );
        assert!(
            self.held.is_empty() || self.unacked_since_ns.is_some(),
            "{id:?} has {} segments to retransmit but no user timeout running",
            self.held.len()
        );
        let last_ns = self.arrivals.back().map_or(0, |segment| segment.at_ns);
        assert!(
            last_ns <= self.last_arrival_ns,
            "a segment arrives at {id:?} at {last_ns} ns, after the recorded last arrival at {} ns",
            self.last_arrival_ns
        );
    }

    /// Checks the segments that this end has sent and its peer has not read.
    fn check_sent(&self, peer: &End, id: EndId) {
        let (mut bytes, mut fins, mut last_ns) = (0, 0, None);
        let arriving = peer.arrivals.iter().map(|segment| (&segment.payload, Some(segment.at_ns)));
        for (payload, at_ns) in arriving.chain(self.held.iter().map(|payload| (payload, None))) {
            if let (Some(at_ns), Some(last_ns)) = (at_ns, last_ns) {
                assert!(
                    last_ns < at_ns,
                    "a segment from {id:?} arrives at {at_ns} ns, no later than its predecessor at {last_ns} ns"
                );
            }
            last_ns = at_ns.or(last_ns);
            match payload {
                Payload::Bytes(more) => {
                    assert_eq!(fins, 0, "{id:?} sends {} bytes after its FIN", more.len());
                    bytes += more.len();
                }
                Payload::Fin => fins += 1,
                Payload::Reset => {}
            }
        }
        assert!(fins <= usize::from(self.shut), "{id:?} sends {fins} FINs, shut: {}", self.shut);
        assert!(fins == 0 || !peer.finished, "{id:?} sends a second FIN");
        let known = !self.gone && !peer.gone && !peer.closed;
        assert!(
            if known { self.in_flight == bytes } else { self.in_flight >= bytes },
            "{id:?} counts {} bytes in flight, but its queued segments hold {bytes}",
            self.in_flight
        );
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::Fixture;
    use super::*;

    fn ends(fixture: &mut Fixture) -> &mut [End; 2] {
        let connection = fixture.net.connections.get_mut(fixture.a.connection);
        &mut connection.expect("the fixture has a connection").ends
    }

    #[test]
    fn invariants_hold_for_a_new_connection() {
        let mut fixture = Fixture::new(1);
        fixture.write(fixture.a, b"bytes");
        fixture.net.check_invariants();
    }

    #[test]
    #[should_panic(expected = "counts 7 bytes in flight, but its queued segments hold 5")]
    fn a_byte_counted_twice_is_seen() {
        let mut fixture = Fixture::new(1);
        fixture.write(fixture.a, b"bytes");
        ends(&mut fixture)[0].in_flight += 2;
        fixture.net.check_invariants();
    }

    #[test]
    #[should_panic(expected = "beyond its window")]
    fn more_than_a_window_is_seen() {
        let mut fixture = Fixture::new(1);
        ends(&mut fixture)[0].in_flight = usize::MAX;
        fixture.net.check_end(fixture.a);
    }

    #[test]
    #[should_panic(expected = "sends 5 bytes after its FIN")]
    fn bytes_after_a_fin_are_seen() {
        let mut fixture = Fixture::new(1);
        fixture.net.shut(0, fixture.a);
        ends(&mut fixture)[0].shut = false;
        fixture.write(fixture.a, b"bytes");
        fixture.net.check_invariants();
    }

    #[test]
    #[should_panic(expected = "has 1 segments to retransmit but no user timeout running")]
    fn a_queued_segment_without_a_timeout_is_detected() {
        let mut fixture = Fixture::new(1);
        ends(&mut fixture)[1].held.push_back(Payload::Fin);
        fixture.net.check_invariants();
    }

    #[test]
    #[should_panic(expected = "must be aborted if and only if it has an error")]
    fn an_aborted_end_without_an_error_is_detected() {
        let mut fixture = Fixture::new(1);
        ends(&mut fixture)[0].gone = true;
        fixture.net.check_invariants();
    }

    #[test]
    #[should_panic(expected = "m2 has a listener but no running process")]
    fn a_listener_without_a_process_is_detected() {
        let mut fixture = Fixture::new(1);
        for machine in fixture.net.machines.values_mut() {
            machine.running = false;
        }
        fixture.net.check_invariants();
    }
}
