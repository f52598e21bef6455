//! Sends and receives on a socket of any protocol.

use libc::{MSG_DONTWAIT, MSG_NOSIGNAL, MSG_PEEK, MSG_TRUNC, MSG_WAITALL};
use mettle_world::host::Host;

use super::address::{Route, read_address, write_address};
use super::socket::{Socket, State};
use super::unix::write_name;
use crate::contacts;
use crate::kernel::descriptor::ObjectId;
use crate::kernel::io::{Buffers, Direction, partial};
use crate::kernel::{Outcome, Sys, errno, escape, now_ns};
use crate::outcome::Event;
use crate::raw::Arg;

#[derive(Default)]
pub(super) struct Received {
    pub(super) len: usize,
    pub(super) is_truncated: bool,
    pub(super) route: Option<Route>,
    /// The name of the Unix socket that has sent it.
    sender: Option<Vec<u8>>,
    /// The objects that it passes. The receiver must release each.
    pub(super) rights: Vec<ObjectId>,
}

fn check_flags(flags: i32, known: i32) -> Outcome<()> {
    match flags & !(known | MSG_DONTWAIT | MSG_NOSIGNAL | MSG_WAITALL) {
        0 => Ok(()),
        libc::MSG_OOB => escape("MSG_OOB is not simulated"),
        other => escape(format!("the flags {other:#x} are not simulated for this socket")),
    }
}

impl Socket {
    /// Adds to the `done` bytes in `buffers`. Fails with EAGAIN while the call wants more.
    fn read_stream(
        &mut self,
        buffers: &Buffers,
        flags: i32,
        done: &mut usize,
        rights: &mut Vec<ObjectId>,
    ) -> Outcome {
        let start = if flags & MSG_PEEK == 0 { *done } else { 0 };
        let discards = flags & MSG_TRUNC != 0 && self.is_tcp();
        let len = if discards {
            self.inbox.bytes().min(buffers.len() - start)
        } else {
            self.inbox.copy(buffers, start)?
        };
        *rights = self.inbox.rights_within(Some(len), flags & MSG_PEEK != 0);
        if flags & MSG_PEEK == 0 {
            self.inbox.consume(len);
        }
        *done = start + len;
        // TCP keeps an error for the next call, but a Unix socket drops it after a partial transfer.
        let has_enough = flags & MSG_WAITALL == 0
            || *done == buffers.len()
            || !rights.is_empty()
            || self.is_read_shut && self.is_tcp();
        if has_enough && (*done > 0 || !self.inbox.is_empty()) || self.has_fin {
            return Ok(*done);
        }
        self.take_error()?;
        match self.state {
            State::New | State::Accepting { .. } if self.is_unix() => errno(libc::EINVAL),
            State::New | State::Listening { .. } => errno(libc::ENOTCONN),
            _ if self.is_read_shut => Ok(*done),
            _ => errno(libc::EAGAIN),
        }
    }

    fn read_packet(&mut self, buffers: &Buffers, flags: i32, blocks: bool) -> Outcome<Received> {
        self.take_error()?;
        let Some((bytes, route)) = self.inbox.first() else {
            let has_ended = self.is_read_shut && (blocks || self.kind == libc::SOCK_SEQPACKET);
            return if has_ended { Ok(Received::default()) } else { errno(libc::EAGAIN) };
        };
        let copied = buffers.scatter(bytes)?;
        let len = if flags & MSG_TRUNC == 0 { copied } else { bytes.len() };
        let sender = self.unix.senders.front().filter(|name| !name.is_empty()).cloned();
        let (is_truncated, route) = (copied < bytes.len(), *route);
        let rights = self.inbox.rights_within(None, flags & MSG_PEEK != 0);
        let received = Received { len, is_truncated, route, sender, rights };
        if flags & MSG_PEEK == 0 {
            self.unix.senders.pop_front();
            self.inbox.pop();
        }
        Ok(received)
    }
}

impl Sys<'_> {
    pub(in crate::kernel) fn send(
        &mut self,
        fd: i32,
        buffers: &Buffers,
        flags: i32,
        address: [Arg; 2],
    ) -> Outcome {
        let (id, socket) = self.socket_of(fd)?;
        buffers.check_addresses()?;
        let (is_unix, is_stream) = (socket.is_unix(), socket.kind == libc::SOCK_STREAM);
        check_flags(
            flags,
            libc::MSG_EOR | libc::MSG_CONFIRM | (libc::MSG_MORE * i32::from(is_stream)),
        )?;
        let to = match address {
            _ if matches!(socket.state, State::Netlink) => {
                return self.answer_netlink(id, &buffers.gather()?);
            }
            [at, len] if at == Arg::NULL || len.int() == 0 || socket.is_tcp() => None,
            _ if is_unix => return self.send_to_name(id, buffers, flags, address),
            _ => Some(read_address(socket.family, address)?),
        };
        let len = self.write_whole(id, flags, buffers.len(), |sys, sent| {
            let socket = sys.socket(id)?;
            if sent == 0 && !(is_unix && is_stream) {
                socket.take_error()?;
            }
            match socket.state {
                _ if socket.is_write_shut => errno(libc::EPIPE),
                State::Paired(_) => sys.write_pair(id, buffers, sent),
                _ if is_unix => errno(libc::ENOTCONN),
                State::Udp(_) => sys.send_udp(id, buffers, to),
                _ => sys.write_tcp(id, buffers, sent, flags),
            }
        })?;
        if !is_unix {
            self.totals.bytes_sent += len as u64;
            let peer = to.or_else(|| self.socket(id).ok()?.peer);
            if let Some(peer) = peer.and_then(|it| Host::of(it.ip().to_canonical())) {
                contacts::record_send(self.host(), peer, now_ns());
            }
            if self.process().syncing > 0 {
                self.tell(Event::SentDuringSync);
            }
        }
        Ok(len)
    }

    pub(in crate::kernel) fn receive(
        &mut self,
        fd: i32,
        buffers: &Buffers,
        flags: i32,
        from: [Arg; 2],
    ) -> Outcome {
        let received = self.receive_from(fd, buffers, flags, from)?;
        self.release_all(&received.rights);
        Ok(received.len)
    }

    pub(super) fn receive_from(
        &mut self,
        fd: i32,
        buffers: &Buffers,
        flags: i32,
        from: [Arg; 2],
    ) -> Outcome<Received> {
        let (id, &mut Socket { family, kind, .. }) = self.socket_of(fd)?;
        // The options that fill the error queue cannot be set.
        if flags & libc::MSG_ERRQUEUE != 0 {
            return errno(libc::EAGAIN);
        }
        check_flags(flags, MSG_PEEK | MSG_TRUNC | libc::MSG_CMSG_CLOEXEC)?;
        let peer = if family == libc::AF_UNIX { self.pair_peer(id) } else { None };
        let (mut received, mut done) = (Received::default(), 0);
        let outcome = self.blocking(id, Direction::In, flags, |sys| {
            let outcome = if kind == libc::SOCK_STREAM {
                sys.socket(id)?.read_stream(buffers, flags, &mut done, &mut received.rights)
            } else {
                let blocks = sys.get(id)?.blocks() && flags & MSG_DONTWAIT == 0;
                received = sys.socket(id)?.read_packet(buffers, flags, blocks)?;
                Ok(received.len)
            };
            if let Some(peer) = peer {
                sys.refresh(peer);
            }
            if outcome.is_ok() && family == libc::AF_UNIX {
                sys.wake_writers(id, peer);
            }
            outcome
        });
        received.len = partial(outcome, done)?;
        if flags & MSG_PEEK != 0 {
            self.retain_all(&received.rights);
        }
        match &received.sender {
            Some(name) => write_name(name, from)?,
            // The kernel has the port 0.
            None if family == libc::AF_NETLINK => {
                write_address(family, Some(([0; 4], 0).into()), from)?
            }
            None => write_address(family, received.route.map(|route| route.from), from)?,
        };
        Ok(received)
    }
}
