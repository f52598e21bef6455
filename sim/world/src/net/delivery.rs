//! Segment delivery between the two ends of a connection: delay, retransmission, loss and resets.

use std::io::ErrorKind;

use bytes::Bytes;

use super::Network;
use super::Wakeup;
use super::connection::{EndId, Payload, Segment};
use super::link::Hold;
use crate::host::Host;
use crate::member::Member;
use crate::stream::{FaultId, Stream};
use crate::trace::{Event, Kind};

impl Network {
    /// Sends `payload` to the other end, adding `extra_ns` to the link's latency.
    pub(super) fn send(&mut self, now_ns: u64, id: EndId, mut payload: Payload, extra_ns: u64) {
        let Some((end, peer)) = self.pair(id) else { return };
        let (from, to) = (end.host, peer.host);
        let peer_gone = peer.gone || peer.closed;
        let (is_orderly, user_timeout_ns) =
            (!peer.gone && matches!(payload, Payload::Fin), end.user_timeout_ns);
        let waits = !end.held.is_empty() && payload != Payload::Reset;
        if waits || self.is_blocked(id, from, to) {
            self.hold(now_ns, id, payload);
            return;
        }
        let config = self.config;
        let bytes = if let Payload::Bytes(bytes) = &mut payload { Some(bytes) } else { None };
        let transit = self.link(from, to).transit(now_ns, &config, bytes);
        for (fault, effect) in transit.effects {
            if effect.bits_flipped > 0 {
                self.corrupted.since_ns.entry(id.connection).or_insert(now_ns);
            }
            self.credit(fault, |sum| sum.add(&effect));
        }
        if transit.delay_ns > user_timeout_ns {
            self.hold(now_ns, id, payload);
            return;
        }
        let at_ns = now_ns + transit.delay_ns + extra_ns;
        let acks_lost = self.is_blocked(id, to, from);
        if acks_lost {
            self.mark_unacked(now_ns, id, to, from);
        }
        if !peer_gone {
            self.arrive(at_ns, id.peer(), payload);
        } else if !(acks_lost || payload == Payload::Reset || self.is_linux && is_orderly) {
            // The receiving kernel has no such connection and replies with a RST.
            let back_ns = self.link(to, from).transit(now_ns, &config, None).delay_ns;
            self.arrive(at_ns + back_ns, id, Payload::Reset);
        }
    }

    pub(super) fn send_reset(&mut self, now_ns: u64, id: EndId) {
        let Some(end) = self.end(id) else { return };
        let member = end.host.member();
        self.note(now_ns, member, "rst", id, 0);
        self.send(now_ns, id, Payload::Reset, 0);
    }

    /// Returns whether this connection's traffic from `from` to `to` is currently blocked.
    pub(super) fn is_blocked(&mut self, id: EndId, from: Host, to: Host) -> bool {
        let silenced = self.connections.get(id.connection).is_some_and(|c| c.silenced.is_some());
        silenced || !self.is_powered(to) || self.link(from, to).is_held()
    }

    /// Returns the faults that block this connection's traffic from `from` to `to`.
    pub(super) fn blockers(&mut self, id: EndId, from: Host, to: Host) -> Vec<FaultId> {
        let mut faults: Vec<FaultId> = self.link(from, to).holding().collect();
        faults.extend(self.connections.get(id.connection).and_then(|c| c.silenced));
        faults
    }

    /// Queues `payload` at the sender for retransmission. A RST is dropped instead, because TCP does not retransmit it.
    fn hold(&mut self, now_ns: u64, id: EndId, payload: Payload) {
        if payload == Payload::Reset {
            return;
        }
        let Some((end, peer)) = self.pair(id) else { return };
        let (from, to) = (end.host, peer.host);
        let len = if let Payload::Bytes(bytes) = &payload { bytes.len() as u64 } else { 0 };
        end.held.push_back(payload);
        for fault in self.blockers(id, from, to) {
            self.credit(fault, |effect| {
                effect.bytes_held += len;
                effect.bytes_held_down += if to < from { len } else { 0 };
            });
        }
        self.mark_unacked(now_ns, id, from, to);
    }

    /// Starts the user timeout of this end: its data stays unacknowledged because `from` → `to` is blocked.
    fn mark_unacked(&mut self, now_ns: u64, id: EndId, from: Host, to: Host) {
        let faults = self.blockers(id, from, to);
        let Some(end) = self.end(id) else { return };
        end.unacked_since_ns.get_or_insert(now_ns);
        for fault in faults {
            if !end.held_by.contains(&fault) {
                end.held_by.push(fault);
            }
        }
        self.wake(id);
    }

    /// Drops this end's in-flight segments and queues them for retransmission.
    pub(super) fn pull_back(&mut self, now_ns: u64, id: EndId) {
        let Some((end, peer)) = self.pair(id) else { return };
        let arrived = peer.arrivals.partition_point(|segment| segment.at_ns <= now_ns);
        let lost = peer.arrivals.split_off(arrived);
        peer.last_arrival_ns = peer.last_arrival_ns.min(now_ns);
        let earlier = std::mem::take(&mut end.held);
        for segment in lost {
            self.hold(now_ns, id, segment.payload);
        }
        if let Some(end) = self.end(id) {
            end.held.extend(earlier);
        }
        self.check_end(id);
    }

    /// Resends this end's in-flight and queued segments at the link's current speed. Does nothing if a RST is in
    /// flight, because the RST would not be retransmitted.
    pub(super) fn resend_now(&mut self, now_ns: u64, id: EndId, hold: Hold) {
        let Some((_, peer)) = self.pair(id) else { return };
        if peer.arrivals.iter().all(|segment| segment.payload != Payload::Reset) {
            self.pull_back(now_ns, id);
            self.resume(now_ns, id, hold);
        }
    }

    /// With probability `tail_lost_ppm`, drops a random suffix of a killed sender's in-flight bytes, which cannot be
    /// retransmitted. The cut may fall inside a segment.
    pub(super) fn lose_tail(&mut self, now_ns: u64, id: EndId, coins: &mut Stream) {
        let tail_lost_ppm = self.config.tail_lost_ppm;
        if tail_lost_ppm == 0 {
            return;
        }
        let lost = coins.chance(tail_lost_ppm);
        let Some((end, peer)) = self.pair(id) else { return };
        let arrived = peer.arrivals.partition_point(|segment| segment.at_ns <= now_ns);
        let on_its_way = peer.arrivals.iter().skip(arrived).map(|segment| segment.payload.len());
        let mut left = coins.below(on_its_way.sum::<usize>() as u64 + 1) as usize;
        if !lost {
            return;
        }
        let before = end.in_flight;
        for segment in peer.arrivals.split_off(arrived) {
            let Segment { at_ns, payload: Payload::Bytes(mut bytes) } = segment else { continue };
            let len = bytes.len();
            bytes.truncate(left);
            left -= bytes.len();
            end.in_flight -= len - bytes.len();
            if !bytes.is_empty() {
                peer.arrivals.push_back(Segment { at_ns, payload: Payload::Bytes(bytes) });
            }
        }
        let gone = before - end.in_flight;
        self.note(now_ns, None, "tail lost", id, gone);
    }

    /// Drops the ACKs for segments that are still in flight to this end.
    pub(super) fn lose_acks(&mut self, now_ns: u64, id: EndId) {
        let Some((end, peer)) = self.pair(id) else { return };
        let (from, to) = (end.host, peer.host);
        if end.arrivals.back().is_some_and(|segment| segment.at_ns > now_ns) {
            self.mark_unacked(now_ns, id.peer(), from, to);
        }
    }

    /// Retransmits the queued segments if the link is no longer blocked.
    pub(super) fn resume(&mut self, now_ns: u64, id: EndId, hold: Hold) {
        let Some((end, peer)) = self.pair(id) else { return };
        let (from, to) = (end.host, peer.host);
        let is_forgotten = peer.gone || peer.closed && end.in_flight > 0;
        let Some(since_ns) = end.unacked_since_ns else { return };
        if self.is_blocked(id, from, to) {
            return;
        }
        let acks_lost = self.is_blocked(id, to, from);
        let extra_ns = match hold {
            Hold::UntilHealed => 0,
            Hold::UntilRetransmitted => self.until_retransmission(now_ns, since_ns),
        };
        let Some(end) = self.end(id) else { return };
        let held = std::mem::take(&mut end.held);
        if !acks_lost {
            end.unacked_since_ns = None;
            end.held_by.clear();
        }
        if self.is_linux && is_forgotten && !acks_lost && held.is_empty() {
            // Data whose ACK or RST was lost is retransmitted too.
            self.arrive(now_ns + extra_ns, id, Payload::Reset);
        }
        for payload in held {
            self.send(now_ns, id, payload, extra_ns);
        }
        self.check_end(id);
        self.wake(id);
    }

    /// Returns the time until the next retransmission of data first sent at `since_ns`, with exponential backoff.
    fn until_retransmission(&self, now_ns: u64, since_ns: u64) -> u64 {
        let (mut next_ns, mut timeout_ns) = (since_ns, self.config.retransmit_ns.max(1));
        while next_ns < now_ns {
            next_ns += timeout_ns;
            timeout_ns = (timeout_ns * 2).min(self.backoff_max_ns);
        }
        next_ns - now_ns
    }

    /// Silently drops all further traffic on the connection.
    pub(super) fn silence(&mut self, now_ns: u64, id: EndId, fault: FaultId) {
        if let Some(connection) = self.connections.get_mut(id.connection) {
            connection.silenced = Some(fault);
        }
        self.pull_back(now_ns, id);
        self.pull_back(now_ns, id.peer());
    }

    /// Schedules `payload` to arrive at this end at `at_ns`, but after all earlier segments.
    pub(super) fn arrive(&mut self, at_ns: u64, id: EndId, payload: Payload) {
        let Some(end) = self.end(id) else { return };
        if end.gone {
            return;
        }
        let at_ns = at_ns.max(end.last_arrival_ns + 1);
        end.last_arrival_ns = at_ns;
        let resets = payload == Payload::Reset;
        // If an earlier segment is in flight, the reader already has a wakeup scheduled.
        let waits_for_it = end.arrivals.is_empty();
        end.arrivals.push_back(Segment { at_ns, payload });
        if resets {
            self.wake(id);
        } else if waits_for_it && let Some(reader) = end.reader.clone() {
            self.wakeups.push(Wakeup { at_ns, waker: reader });
        }
    }

    /// Wakes this end's reader and writer so that they recompute their deadlines.
    pub(super) fn wake(&mut self, id: EndId) {
        let Some(end) = self.end(id) else { return };
        let waiting = [end.reader.take(), end.writer.take()];
        self.wakes.extend(waiting.into_iter().flatten());
    }

    /// Fails this end with `kind` and discards its unread and unsent data.
    pub(super) fn abort(&mut self, id: EndId, kind: ErrorKind) {
        let Some((end, peer)) = self.pair(id) else { return };
        end.error = Some(kind);
        end.gone = true;
        end.unacked_since_ns = None;
        end.held.clear();
        let unread = end.arrivals.drain(..).map(|segment| segment.payload.len()).sum::<usize>();
        assert!(
            unread <= peer.in_flight,
            "discarded {unread} bytes, but only {} were in flight",
            peer.in_flight
        );
        peer.in_flight -= unread;
        let writer = peer.writer.take();
        self.wakes.extend(writer);
        self.wake(id);
    }

    /// Aborts this end if its data has been unacknowledged for the user timeout.
    pub(super) fn expire(&mut self, now_ns: u64, id: EndId) {
        let Some(end) = self.end(id) else { return };
        if end.timeout_at_ns().is_none_or(|at_ns| at_ns > now_ns) {
            return;
        }
        let (member, faults) = (end.host.member(), std::mem::take(&mut end.held_by));
        for fault in faults {
            self.credit(fault, |effect| effect.connections_timed_out += 1);
        }
        self.note(now_ns, member, "timed out", id, 0);
        self.abort(id, ErrorKind::TimedOut);
    }

    /// Frees the connection once both ends are closed.
    pub(super) fn forget(&mut self, id: EndId) {
        let Some((end, peer)) = self.pair(id) else { return };
        if end.closed && peer.closed {
            self.connections.forget(id.connection);
        }
    }

    pub(super) fn note(
        &self,
        now_ns: u64,
        member: Option<Member>,
        verb: &'static str,
        id: EndId,
        len: usize,
    ) {
        let numbers = [id.connection, u64::from(id.side), len as u64];
        self.trace.record_bytes(now_ns, member, Kind::Net, Event { verb, numbers }, &[]);
    }
}

impl Payload {
    fn len(&self) -> usize {
        match self {
            Payload::Bytes(bytes) => Bytes::len(bytes),
            Payload::Fin | Payload::Reset => 0,
        }
    }
}
