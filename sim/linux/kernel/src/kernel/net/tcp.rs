//! Established TCP connections: data, keepalive, and their end.

use std::io::{ErrorKind, IoSlice};
use std::ops::Range;
use std::task::Waker;

use bytes::Bytes;
use mettle_world::host::Host;
use mettle_world::net::{EndId, Network, Read, Write};

use super::socket::{Connection, Keepalive, Socket, State};
use crate::kernel::descriptor::{DescriptorKind, Object, ObjectId};
use crate::kernel::io::Buffers;
use crate::kernel::poll::{READABLE, Readiness, WRITABLE};
use crate::kernel::process::ProcessId;
use crate::kernel::time::SECOND;
use crate::kernel::{Kernel, Outcome, errno, errno_of, now_ns};

/// Segments that arrive within this time are delivered together, as by one interrupt (ns).
const COALESCE_NS: u64 = 1_000;
/// About what Linux buffers on loopback, in bytes.
const LOOPBACK_BYTES: usize = 2 << 20;

impl Socket {
    pub(super) fn user_timeout_ns(&self) -> Option<u64> {
        self.given(libc::SOL_TCP, libc::TCP_USER_TIMEOUT).map(|ms| ms * 1_000_000)
    }

    fn keepalive(&self) -> Option<Keepalive> {
        self.given(libc::SOL_SOCKET, libc::SO_KEEPALIVE)?;
        let value = |name| self.setting(libc::SOL_TCP, name) as u64;
        let (idle_ns, interval_ns) =
            (value(libc::TCP_KEEPIDLE) * SECOND, value(libc::TCP_KEEPINTVL) * SECOND);
        // A user timeout takes the place of the count.
        let by_timeout = self
            .user_timeout_ns()
            .map(|ns| ns.saturating_sub(idle_ns).div_ceil(interval_ns).max(1));
        Some(Keepalive {
            idle_ns,
            interval_ns,
            probes_max: by_timeout.unwrap_or(value(libc::TCP_KEEPCNT)),
        })
    }

    /// Moves what has arrived into the inbox. Returns when to do so again (ns).
    fn fill(&mut self, net: &mut Network, waker: &Waker) -> Result<Option<u64>, ErrorKind> {
        let State::Connected(connection) = &mut self.state else { return Ok(None) };
        let next_ns = loop {
            let room = connection.capacity.saturating_sub(self.inbox.bytes());
            if room == 0 || self.has_fin {
                break net.poll_failure(now_ns(), connection.end, waker)?;
            }
            self.catch_up.take_if(|it| it.is_over());
            let read = match &mut self.catch_up {
                Some(paced) => paced.read(net, connection.end, room, waker),
                None => net.read(now_ns(), connection.end, room, waker),
            };
            match read {
                // It will never be read, so Linux resets both ends.
                Read::Bytes(_) if self.is_read_shut && self.is_write_shut => {
                    return Err(ErrorKind::ConnectionReset);
                }
                Read::Bytes(bytes) => self.inbox.push(bytes, None),
                Read::End => (self.has_fin, self.is_read_shut) = (true, true),
                Read::Failed(kind) => return Err(kind),
                Read::Wait(at_ns) if connection.is_local => break at_ns,
                Read::Wait(at_ns) => break at_ns.map(|at_ns| at_ns + COALESCE_NS),
            }
            (connection.active_ns, connection.probes) = (now_ns(), 0);
        };
        let Some(keepalive) = connection.keepalive else { return Ok(next_ns) };
        Ok(Some(connection.probe(net, keepalive)?.min(next_ns.unwrap_or(u64::MAX))))
    }
}

impl Connection {
    /// Sends a keepalive probe if one is due, and returns the time of the next (ns).
    fn probe(&mut self, net: &mut Network, keepalive: Keepalive) -> Result<u64, ErrorKind> {
        let due_ns = if self.probes == 0 {
            self.active_ns + keepalive.idle_ns
        } else {
            self.probed_ns + keepalive.interval_ns
        };
        if now_ns() < due_ns {
            return Ok(due_ns);
        }
        if keepalive.probes_max <= self.probes {
            return Err(ErrorKind::TimedOut);
        }
        if net.keepalive(now_ns(), self.end) {
            (self.active_ns, self.probes) = (now_ns(), 0);
        } else {
            (self.probed_ns, self.probes) = (now_ns(), self.probes + 1);
        }
        self.probe(net, keepalive)
    }
}

impl Kernel {
    /// Takes back the unread data on the connections of `process` to other hosts, and delivers it gradually.
    pub fn catch_up_unevenly(&mut self, process: ProcessId, within_ns: u64) {
        let own = self.objects.iter().filter(|(_, it)| it.process == process);
        for id in own.map(|(id, _)| *id).collect::<Vec<_>>() {
            let dice = self.schedule(process);
            let (delay_ns, is_prompt) = (dice.between(0, within_ns), dice.below(2) == 0);
            let Ok(socket) = self.socket(id) else { continue };
            if !matches!(socket.state, State::Connected(Connection { is_local: false, .. })) {
                continue;
            }
            // A request that overtakes all other members' messages meets the oldest state, so make that likely.
            let peer = socket.peer.and_then(|it| Host::of(it.ip().to_canonical()));
            let is_client = peer.and_then(Host::member).is_none();
            let next_ns = now_ns() + if is_client && is_prompt { 0 } else { delay_ns };
            let unread = std::mem::take(&mut socket.inbox);
            socket.catch_up.get_or_insert_default().restart(unread, next_ns, within_ns);
            // The network reports the end of the stream again.
            socket.is_read_shut &= !std::mem::take(&mut socket.has_fin);
            self.refresh(id);
        }
    }

    /// Returns all unread bytes, if there are at most `most`, and a read after them would fail with EAGAIN.
    pub(in crate::kernel) fn peek_unread(&self, id: ObjectId, most: usize) -> Option<Bytes> {
        let object = self.objects.get(&id).filter(|it| !it.blocks())?;
        let DescriptorKind::Socket(socket) = &object.kind else { return None };
        let State::Connected(Connection { capacity, .. }) = socket.state else { return None };
        let is_open = socket.error == 0 && !socket.is_read_shut;
        (is_open && socket.inbox.bytes() < capacity.min(most + 1)).then(|| socket.inbox.joined())
    }

    pub(in crate::kernel) fn consume_unread(&mut self, id: ObjectId, len: usize) {
        if let Ok(socket) = self.socket(id) {
            socket.inbox.consume(len);
            self.refresh(id);
        }
    }

    pub(super) fn apply_tcp_options(&mut self, id: ObjectId) -> Outcome<()> {
        let socket = self.socket(id)?;
        let State::Connected(connection) = socket.state else { return Ok(()) };
        let capacity = if connection.is_local && !socket.has(libc::SOL_SOCKET, libc::SO_RCVBUF) {
            LOOPBACK_BYTES
        } else {
            socket.setting(libc::SOL_SOCKET, libc::SO_RCVBUF)
        };
        socket.state =
            State::Connected(Connection { capacity, keepalive: socket.keepalive(), ..connection });
        let timeout_ns = socket.user_timeout_ns();
        self.net.with(|net, _| net.set_user_timeout(connection.end, timeout_ns));
        Ok(())
    }

    pub(super) fn advance_connection(&mut self, id: ObjectId) -> Outcome<Readiness> {
        let Some(Object { kind: DescriptorKind::Socket(socket), waker, .. }) =
            self.objects.get_mut(&id)
        else {
            return errno(libc::EBADF);
        };
        let State::Connected(Connection { end, .. }) = socket.state else {
            return errno(libc::ENOTCONN);
        };
        let before = socket.inbox.bytes();
        let (is_writable, next_ns) = self.net.with(|net, now_ns| {
            match socket.fill(net, waker) {
                Ok(_) if socket.has_fin && socket.is_write_shut => {
                    net.close(now_ns, end);
                    socket.finish(State::Closed, 0);
                }
                Ok(next_ns) => return (net.is_writable(end, waker), next_ns),
                Err(kind) => {
                    net.close_with_reset(now_ns, end);
                    let was_closed = socket.has_fin && kind == ErrorKind::ConnectionReset;
                    socket.finish(
                        State::Closed,
                        if was_closed { libc::EPIPE } else { errno_of(kind) },
                    );
                }
            }
            (true, None)
        });
        Ok(Readiness {
            events: socket.events(is_writable),
            edges: READABLE * u32::from(before < socket.inbox.bytes()),
            next_ns,
        })
    }

    /// Sends some of the bytes from `start` on. The caller has checked for errors.
    pub(super) fn write_tcp(
        &mut self,
        id: ObjectId,
        buffers: &Buffers,
        start: usize,
        flags: i32,
    ) -> Outcome {
        let (len, config) = (buffers.len() - start, self.net.config());
        let segment = config.segment.min(config.window);
        let Some(object) = self.objects.get_mut(&id) else { return errno(libc::EBADF) };
        let blocks = object.blocks() && flags & libc::MSG_DONTWAIT == 0;
        let Object { kind: DescriptorKind::Socket(socket), waker, ready, .. } = object else {
            return errno(libc::ENOTSOCK);
        };
        let connection = match &mut socket.state {
            State::Connected(_) if len == 0 => return Ok(0),
            State::Connected(connection) if *ready & WRITABLE != 0 => connection,
            State::Connected(_) | State::Connecting(_) => return errno(libc::EAGAIN),
            _ => return errno(libc::EPIPE),
        };
        let gap =
            if connection.is_local { None } else { self.segmenter.gap(len, connection.writes) };
        (connection.writes, connection.active_ns) = (connection.writes.saturating_add(1), now_ns());
        let end = connection.end;
        // Copies one segment at a time, until the window is full. A failed connection shows at the next refresh.
        let write = |net: &mut Network, range: Range<usize>| -> Outcome {
            let mut at = range.start;
            while at < range.end && (at == 0 || net.is_writable(end, waker)) {
                let bytes =
                    buffers.gather_range(start + at..start + range.end.min(at + segment))?;
                let Write::Taken(taken) = net.write(now_ns(), end, &[IoSlice::new(&bytes)], waker)
                else {
                    break;
                };
                at += taken;
            }
            Ok(at)
        };
        let sent = self.net.with(|net, now_ns| {
            let Some(gap) = gap else { return write(net, 0..len) };
            let sent = write(net, 0..gap.after)?;
            if sent < gap.after || gap.is_short && !blocks {
                return Ok(sent);
            }
            // The waits of a burst overlap, so that they do not limit its throughput.
            let (from_ns, gap_ns) = if sent == 0 { (now_ns + gap.ns, 0) } else { (now_ns, gap.ns) };
            net.delay_next(from_ns, end, gap_ns);
            write(net, sent..len)
        })?;
        if sent < len {
            // The writer now waits for an edge.
            *ready &= !WRITABLE;
        }
        Ok(sent)
    }

    pub(super) fn send_fin(&mut self, id: ObjectId) -> Outcome<()> {
        let Some(Object { kind: DescriptorKind::Socket(socket), .. }) = self.objects.get(&id)
        else {
            return errno(libc::EBADF);
        };
        let State::Connected(Connection { end, .. }) = socket.state else {
            return errno(libc::ENOTCONN);
        };
        if !socket.has_fin {
            self.ports.enter_time_wait(socket);
        }
        self.net.with(|net, now_ns| net.shut(now_ns, end));
        Ok(())
    }

    pub(super) fn close_connection(&mut self, socket: &Socket, end: EndId) {
        if !socket.inbox.is_empty() || socket.options.linger == [1, 0] {
            return self.net.with(|net, now_ns| net.close_with_reset(now_ns, end));
        }
        if !socket.has_fin {
            self.ports.enter_time_wait(socket);
        }
        self.net.with(|net, now_ns| {
            // Data that is still on its way here causes a RST, but only after the FIN.
            net.shut(now_ns, end);
            net.close(now_ns, end);
        });
    }
}
