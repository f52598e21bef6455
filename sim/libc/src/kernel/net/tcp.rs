//! TCP sockets on the simulated network.

use std::io::IoSlice;
use std::net::SocketAddr;
use std::task::{Poll, Waker};

use bytes::{Buf, Bytes};
use mettle_world::host::{Host, Process};
use mettle_world::net::{Answer, EndId, Network, Read, Syn, Write};

use super::descriptor::{Kind, ObjectId};
use super::io::{Buffers, Direction};
use super::poll::{ENDED, FAILED, READABLE, WRITABLE};
use super::process::ProcessId;
use super::socket::{FIRST_FREE_PORT, write_address};
use super::{Kernel, Outcome, Sys, errno, errno_of, now_ns};
use crate::outcome::Event;
use crate::raw::Arg;

#[derive(Default)]
pub(super) struct Socket {
    /// The local port, or 0.
    pub(super) port: u16,
    peer: Option<SocketAddr>,
    state: State,
}

#[derive(Default)]
enum State {
    #[default]
    New,
    /// Holds the next connection, because the network has no other test for one.
    Listening(Option<(EndId, SocketAddr)>),
    Connecting(Dial),
    Connected(Connection),
    /// The connection attempt failed with this errno.
    Failed(i32),
}

struct Dial {
    to: (Host, u16),
    /// What happens at `at_ns`.
    next: Step,
    at_ns: u64,
    retry_at_ns: u64,
    retry_ns: u64,
    give_up_ns: u64,
}

#[derive(Clone, Copy)]
enum Step {
    SendSyn,
    SynArrives,
    /// The connection, or `None` for a refusal.
    ReplyArrives(Option<EndId>),
}

struct Connection {
    end: EndId,
    /// The rest of the segment that was last taken from the network.
    unread: Bytes,
    /// What follows the unread bytes: 0 for the end of the stream, or an errno.
    last: Option<i32>,
}

impl Socket {
    pub(super) fn connected_to(&self) -> Option<SocketAddr> {
        self.peer.filter(|_| matches!(self.state, State::Connected(_)))
    }

    pub(super) fn error(&self) -> i32 {
        match self.state {
            State::Failed(errno) | State::Connected(Connection { last: Some(errno), .. }) => errno,
            _ => 0,
        }
    }

    /// Catches up with the network. Returns the readiness, and when it may next change by itself (ns).
    fn advance(&mut self, net: &mut Network, owner: Process, waker: &Waker) -> (u32, Option<u64>) {
        match &mut self.state {
            State::New => (0, None),
            State::Failed(_) => (FAILED, None),
            State::Listening(next) => {
                if next.is_none()
                    && let Poll::Ready(Ok(accepted)) = net.accept(owner, self.port, waker)
                {
                    *next = Some(accepted);
                }
                (READABLE * u32::from(next.is_some()), None)
            }
            State::Connecting(dial) if dial.at_ns > now_ns() => (0, Some(dial.at_ns)),
            State::Connecting(dial) => {
                if let Some(state) = dial.step(net, owner) {
                    self.state = state;
                }
                self.advance(net, owner, waker)
            }
            State::Connected(connection) => {
                let at_ns = connection.fill(net, waker);
                let incoming = match connection.last {
                    None => READABLE * u32::from(!connection.unread.is_empty()),
                    Some(0) => ENDED,
                    Some(_) => FAILED,
                };
                (incoming | (WRITABLE * u32::from(net.is_writable(connection.end, waker))), at_ns)
            }
        }
    }
}

impl Dial {
    /// Takes the next step of the handshake, and returns the socket's new state if that was the last.
    fn step(&mut self, net: &mut Network, owner: Process) -> Option<State> {
        let (now_ns, (host, port)) = (now_ns(), self.to);
        let next = match self.next {
            Step::SendSyn if now_ns >= self.give_up_ns => {
                return Some(State::Failed(libc::ETIMEDOUT));
            }
            Step::SendSyn => {
                self.retry_at_ns = (now_ns + self.retry_ns).min(self.give_up_ns);
                self.retry_ns *= 2;
                match net.dial(now_ns, owner, host) {
                    Ok(Syn::Travels(ns)) => Some((Step::SynArrives, now_ns + ns)),
                    _ => None,
                }
            }
            Step::SynArrives => match net.answer(now_ns, owner, host, port) {
                Ok(Answer::Accepted(end, ns)) => Some((Step::ReplyArrives(Some(end)), now_ns + ns)),
                Ok(Answer::Refused(ns)) => Some((Step::ReplyArrives(None), now_ns + ns)),
                _ => None,
            },
            Step::ReplyArrives(end) => {
                return Some(end.map_or(State::Failed(libc::ECONNREFUSED), connected));
            }
        };
        (self.next, self.at_ns) = next.unwrap_or((Step::SendSyn, self.retry_at_ns));
        None
    }
}

fn connected(end: EndId) -> State {
    State::Connected(Connection { end, unread: Bytes::new(), last: None })
}

impl Connection {
    /// Takes the next segment if none is unread. If none has arrived, returns when to try again (ns).
    fn fill(&mut self, net: &mut Network, waker: &Waker) -> Option<u64> {
        while self.unread.is_empty() && self.last.is_none() {
            match net.read(now_ns(), self.end, usize::MAX, waker) {
                Read::Bytes(bytes) => self.unread = bytes,
                Read::End => self.last = Some(0),
                Read::Failed(kind) => self.last = Some(errno_of(kind)),
                Read::Wait(at_ns) => return at_ns,
            }
        }
        None
    }
}

impl Kernel {
    /// Runs `work` on a TCP socket and the network.
    fn tcp<T>(
        &mut self,
        id: ObjectId,
        work: impl FnOnce(&mut Socket, &mut Network, Process, &Waker) -> Outcome<T>,
    ) -> Outcome<T> {
        let Some(object) = self.objects.get_mut(&id) else { return errno(libc::EBADF) };
        let Kind::Tcp(socket) = &mut object.kind else { return errno(libc::EOPNOTSUPP) };
        let owner = self.processes[object.process].socket_owner;
        self.net.with(|net, _| work(socket, net, owner, &object.waker))
    }

    pub(super) fn advance_tcp(&mut self, id: ObjectId) -> u32 {
        let advanced =
            self.tcp(id, |socket, net, owner, waker| Ok(socket.advance(net, owner, waker)));
        let (ready, at_ns) = advanced.unwrap_or((FAILED, None));
        self.alarms.extend(at_ns.map(|at_ns| (at_ns, id)));
        ready
    }

    pub(super) fn close_tcp(&mut self, process: ProcessId, socket: &Socket) {
        let owner = self.processes[process].socket_owner;
        self.net.with(|net, now_ns| match socket.state {
            State::Listening(next) => {
                net.stop_listening(now_ns, owner, socket.port);
                if let Some((end, _)) = next {
                    net.close(now_ns, end);
                }
            }
            State::Connected(Connection { end, .. })
            | State::Connecting(Dial { next: Step::ReplyArrives(Some(end)), .. }) => {
                net.close(now_ns, end);
            }
            State::New | State::Connecting(_) | State::Failed(_) => {}
        });
    }

    /// Only notes the port. A conflict shows in `listen`, as it does with `SO_REUSEADDR`.
    pub(super) fn bind_tcp(&mut self, id: ObjectId, port: u16) -> Outcome {
        self.tcp(id, |socket, _, _, _| {
            socket.port = port;
            Ok(0)
        })
    }

    pub(super) fn shut_tcp(&mut self, id: ObjectId, how: i32) -> Outcome {
        self.tcp(id, |socket, net, _, _| {
            let State::Connected(connection) = &mut socket.state else {
                return errno(libc::ENOTCONN);
            };
            if how != libc::SHUT_RD {
                net.shut(now_ns(), connection.end);
            }
            if how != libc::SHUT_WR {
                connection.last.get_or_insert(0);
            }
            Ok(())
        })?;
        self.refresh(id);
        Ok(0)
    }

    pub(super) fn read_tcp(&mut self, id: ObjectId, buffers: &Buffers, peeks: bool) -> Outcome {
        self.tcp(id, |socket, net, _, waker| {
            let connection = socket.connection()?;
            connection.fill(net, waker);
            if connection.unread.is_empty() {
                return match connection.last {
                    Some(0) => Ok(0),
                    other => errno(other.unwrap_or(libc::EAGAIN)),
                };
            }
            let len = buffers.scatter(&connection.unread)?;
            connection.unread.advance(if peeks { 0 } else { len });
            Ok(len)
        })
    }

    pub(super) fn write_tcp(&mut self, id: ObjectId, bytes: &[u8]) -> Outcome {
        let written = self.tcp(id, |socket, net, _, waker| {
            let end = socket.connection()?.end;
            let mut rest = bytes;
            // A writer takes a short write for a full window, so write all segments that fit.
            while !rest.is_empty() {
                match net.write(now_ns(), end, &[IoSlice::new(rest)], waker) {
                    Write::Taken(len) => rest = &rest[len..],
                    other if rest.len() == bytes.len() => return Ok(other),
                    _ => break,
                }
            }
            Ok(Write::Taken(bytes.len() - rest.len()))
        });
        match written? {
            Write::Taken(len) => Ok(len),
            Write::Failed(kind) => errno(errno_of(kind)),
            Write::Wait(at_ns) => {
                self.alarms.extend(at_ns.map(|at_ns| (at_ns, id)));
                errno(libc::EAGAIN)
            }
        }
    }
}

impl Socket {
    fn connection(&mut self) -> Outcome<&mut Connection> {
        match &mut self.state {
            State::Connected(connection) => Ok(connection),
            State::Connecting(_) => errno(libc::EAGAIN),
            State::Failed(error) => errno(*error),
            State::New | State::Listening(_) => errno(libc::ENOTCONN),
        }
    }
}

impl Sys {
    pub(super) fn listen(&mut self, fd: i32) -> Outcome {
        let id = self.object(fd)?;
        self.tcp(id, |socket, net, owner, _| {
            if matches!(socket.state, State::New) {
                socket.port = net.listen(now_ns(), owner, socket.port)?;
                socket.state = State::Listening(None);
            }
            Ok(())
        })?;
        self.refresh(id);
        Ok(0)
    }

    pub(super) fn accept(&mut self, fd: i32, address: [Arg; 2], flags: i32) -> Outcome {
        let id = self.object(fd)?;
        let ((end, peer), port) = self.blocking(id, Direction::In, 0, |sys| {
            sys.advance_tcp(id);
            sys.tcp(id, |socket, _, _, _| match &mut socket.state {
                State::Listening(next) => {
                    next.take().map_or_else(|| errno(libc::EAGAIN), |it| Ok((it, socket.port)))
                }
                _ => errno(libc::EINVAL),
            })
        })?;
        write_address(peer, address)?;
        self.tell(Event::ConnectionAccepted);
        let socket = Socket { port, peer: Some(peer), state: connected(end) };
        self.add(Kind::Tcp(socket), libc::O_RDWR | flags & libc::SOCK_NONBLOCK)
    }

    pub(super) fn connect_tcp(&mut self, id: ObjectId, to: (Host, u16)) -> Outcome {
        let blocks = self.get(id)?.blocks();
        self.tcp(id, |socket, net, _, _| {
            match socket.state {
                State::New => {}
                State::Connecting(_) if blocks => return Ok(()),
                State::Connecting(_) => return errno(libc::EALREADY),
                _ => return errno(libc::EISCONN),
            }
            let (config, at_ns) = (net.config(), now_ns());
            let (retry_ns, give_up_ns) = (config.dial_retry_ns, at_ns + config.dial_timeout_ns);
            let dial =
                Dial { to, next: Step::SendSyn, at_ns, retry_at_ns: 0, retry_ns, give_up_ns };
            let port = FIRST_FREE_PORT | id as u16;
            *socket = Socket {
                port,
                peer: Some((to.0.ip(), to.1).into()),
                state: State::Connecting(dial),
            };
            Ok(())
        })?;
        let connected =
            |sys: &mut Sys| sys.tcp(id, |socket, _, _, _| socket.connection().map(|_| 0));
        match self.blocking(id, Direction::Out, 0, connected) {
            Err(super::Failure::Errno(libc::EAGAIN)) => errno(libc::EINPROGRESS),
            outcome => outcome,
        }
    }
}
