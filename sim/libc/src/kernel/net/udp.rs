//! UDP sockets on the simulated network.

use std::collections::VecDeque;

use bytes::Bytes;
use mettle_world::host::Host;

use super::descriptor::{Kind, ObjectId};
use super::io::Buffers;
use super::poll::{READABLE, WRITABLE};
use super::socket::{FIRST_FREE_PORT, write_address};
use super::{Kernel, Outcome, Sys, errno, now_ns};
use crate::raw::Arg;

/// Maximum size of a datagram in bytes, as with IPv4.
const DATAGRAM_MAX: usize = 65_507;
/// Maximum number of datagrams that are unread or in flight to one socket. Further ones are dropped.
const QUEUE_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct Socket {
    /// The local port, or 0.
    pub(super) port: u16,
    pub(super) peer: Option<(Host, u16)>,
    /// Each datagram with its arrival time (ns) and its sender, in arrival order.
    queue: VecDeque<(u64, (Host, u16), Bytes)>,
}

impl Kernel {
    fn udp(&mut self, id: ObjectId) -> Outcome<&mut Socket> {
        match &mut self.get(id)?.kind {
            Kind::Udp(socket) => Ok(socket),
            _ => errno(libc::ENOTSOCK),
        }
    }

    /// Returns the socket that is bound to a port of a host.
    fn bound(&self, (host, port): (Host, u16)) -> Option<ObjectId> {
        let process = self.running_on(host)?;
        let mut own = self.objects.iter().filter(|(_, object)| object.process == process);
        own.find(|(_, object)| matches!(&object.kind, Kind::Udp(socket) if socket.port == port))
            .map(|(id, _)| *id)
    }

    pub(super) fn advance_udp(&mut self, id: ObjectId) -> u32 {
        match self.udp(id).ok().and_then(|socket| socket.queue.front()) {
            Some(&(at_ns, ..)) if at_ns <= now_ns() => return READABLE | WRITABLE,
            Some(&(at_ns, ..)) => self.alarms.extend([(at_ns, id)]),
            None => {}
        }
        WRITABLE
    }

    pub(super) fn receive_udp(
        &mut self,
        id: ObjectId,
        buffers: &Buffers,
        peeks: bool,
        from: [Arg; 2],
    ) -> Outcome {
        let queue = &mut self.udp(id)?.queue;
        let arrived = queue.front().filter(|(at_ns, ..)| *at_ns <= now_ns());
        let Some((_, (host, port), bytes)) = arrived else { return errno(libc::EAGAIN) };
        write_address((host.ip(), *port).into(), from)?;
        let len = buffers.scatter(bytes)?;
        if !peeks {
            queue.pop_front();
        }
        Ok(len)
    }
}

impl Sys {
    /// Binds the socket to `port`, or to a free one for 0.
    pub(super) fn bind_udp(&mut self, id: ObjectId, port: u16) -> Outcome {
        let mut ports = if port == 0 { FIRST_FREE_PORT..=u16::MAX } else { port..=port };
        let free = ports.find(|port| self.bound((self.host(), *port)).is_none());
        self.udp(id)?.port = free.map_or_else(|| errno(libc::EADDRINUSE), Ok)?;
        Ok(0)
    }

    /// Returns the socket's port, after binding it to a free one if it has none.
    fn own_port(&mut self, id: ObjectId) -> Outcome<u16> {
        if self.udp(id)?.port == 0 {
            self.bind_udp(id, 0)?;
        }
        Ok(self.udp(id)?.port)
    }

    pub(super) fn connect_udp(&mut self, id: ObjectId, to: (Host, u16)) -> Outcome {
        self.own_port(id)?;
        self.udp(id)?.peer = Some(to);
        Ok(0)
    }

    pub(super) fn send_udp(
        &mut self,
        id: ObjectId,
        bytes: Bytes,
        to: Option<(Host, u16)>,
    ) -> Outcome {
        let (from, len) = ((self.host(), self.own_port(id)?), bytes.len());
        let Some(to) = to.or(self.udp(id)?.peer) else { return errno(libc::EDESTADDRREQ) };
        if len > DATAGRAM_MAX {
            return errno(libc::EMSGSIZE);
        }
        let copies = self.net.with(|net, now_ns| net.datagram(now_ns, from.0, to.0, bytes));
        let Some(receiver) = self.bound(to) else { return Ok(len) };
        let Socket { queue, peer, .. } = self.udp(receiver)?;
        for (at_ns, bytes) in copies {
            if queue.len() < QUEUE_MAX && peer.is_none_or(|peer| peer == from) {
                queue.insert(
                    queue.partition_point(|(other_ns, ..)| *other_ns <= at_ns),
                    (at_ns, from, bytes),
                );
            }
        }
        self.refresh(receiver);
        Ok(len)
    }
}
