//! UDP on the simulated network.

use std::net::SocketAddr;

use super::socket::{Packet, Socket, State};
use crate::kernel::descriptor::ObjectId;
use crate::kernel::io::Buffers;
use crate::kernel::poll::{READABLE, Readiness};
use crate::kernel::{Kernel, Outcome, errno, now_ns};

/// Maximum size of a datagram in bytes, as with IPv4.
const DATAGRAM_MAX: usize = 65_507;
/// Maximum number of packets in flight to one socket. Further ones are dropped.
const IN_FLIGHT_MAX: usize = 4096;

impl Socket {
    pub(super) fn advance_udp(&mut self) -> Readiness {
        let (capacity, mut edges) = (self.setting(libc::SOL_SOCKET, libc::SO_RCVBUF), 0);
        let State::Udp(in_flight) = &mut self.state else { return Readiness::of(0) };
        let arrived = in_flight.partition_point(|(at_ns, _)| *at_ns <= now_ns());
        for (_, packet) in in_flight.drain(..arrived) {
            match packet {
                Packet::Datagram(..) if capacity <= self.inbox.memory() => {}
                Packet::Datagram(bytes, route) => {
                    self.inbox.push(bytes, Some(route));
                    edges = READABLE;
                }
                Packet::PortUnreachable => self.error = libc::ECONNREFUSED,
            }
        }
        let next_ns = in_flight.front().map(|(at_ns, _)| *at_ns);
        Readiness { events: self.events(true), edges, next_ns }
    }
}

impl Kernel {
    pub(super) fn send_udp(
        &mut self,
        id: ObjectId,
        buffers: &Buffers,
        to: Option<SocketAddr>,
    ) -> Outcome {
        let (&mut Socket { owner, peer, .. }, len) = (self.socket(id)?, buffers.len());
        let (host, route) = match to.or(peer) {
            None => return errno(libc::EDESTADDRREQ),
            Some(to) if to.port() == 0 => return errno(libc::EINVAL),
            Some(_) if len > DATAGRAM_MAX => return errno(libc::EMSGSIZE),
            Some(to) => self.route(id, to)?,
        };
        let bytes = buffers.gather()?;
        let receiver = self.receiver(host, libc::SOCK_DGRAM, route);
        for (at_ns, bytes) in
            self.net.with(|net, now_ns| net.datagram(now_ns, owner.host, host, bytes))
        {
            if let Some(receiver) = receiver {
                self.schedule_packet(receiver, at_ns, Packet::Datagram(bytes, route));
            } else if peer == Some(route.to)
                && let Some(ns) =
                    self.net.with(|net, now_ns| net.control_packet(now_ns, host, owner.host))
            {
                self.schedule_packet(id, at_ns + ns, Packet::PortUnreachable);
            }
        }
        Ok(len)
    }

    fn schedule_packet(&mut self, id: ObjectId, at_ns: u64, packet: Packet) {
        if let Ok(Socket { state: State::Udp(in_flight), .. }) = self.socket(id)
            && in_flight.len() < IN_FLIGHT_MAX
        {
            in_flight.insert(
                in_flight.partition_point(|(other_ns, _)| *other_ns <= at_ns),
                (at_ns, packet),
            );
            self.refresh(id);
        }
    }
}
