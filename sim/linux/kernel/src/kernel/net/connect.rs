//! The TCP handshake: `listen`, `connect` and `accept`.

use std::collections::VecDeque;
use std::net::SocketAddr;

use mettle_world::host::{Host, Process};
use mettle_world::net::{Answer, Syn};
use mettle_world::trace::Kind;

use super::address::{Route, write_address};
use super::socket::{Connection, Dial, Socket, State, Step};
use crate::contacts;
use crate::kernel::descriptor::{CREATION_FLAGS, ObjectId};
use crate::kernel::io::Direction;
use crate::kernel::poll::{READABLE, Readiness};
use crate::kernel::time::SECOND;
use crate::kernel::{Failure, Kernel, Outcome, Sys, errno, now_ns};
use crate::outcome::Event;
use crate::raw::Arg;

/// Linux's `somaxconn`.
const BACKLOG_MAX: usize = 4096;

impl Kernel {
    pub(super) fn advance_dial(&mut self, id: ObjectId, mut dial: Dial) -> Outcome<Readiness> {
        let (socket, now_ns) = (self.socket(id)?, now_ns());
        let owner = socket.owner;
        match dial.next {
            _ if now_ns < dial.at_ns => {
                return Ok(Readiness { next_ns: Some(dial.at_ns), ..Readiness::of(0) });
            }
            Step::SendSyn if dial.give_up_ns <= now_ns => {
                socket.finish(State::Failed, libc::ETIMEDOUT);
            }
            Step::ReplyArrives(None) => {
                contacts::record_send(owner.host, dial.host, now_ns);
                socket.finish(State::Failed, libc::ECONNREFUSED);
            }
            Step::ReplyArrives(Some(end)) => {
                socket.state = State::Connected(Connection::new(end, dial.route));
                socket.peer = Some(dial.route.to);
                self.apply_tcp_options(id)?;
            }
            Step::SendSyn | Step::SynArrives => {
                let next = if matches!(dial.next, Step::SynArrives) {
                    self.answer_syn(owner, dial)
                } else if let Ok(Syn::Travels(ns)) =
                    self.net.with(|net, _| net.dial(now_ns, owner, dial.host))
                {
                    Some((Step::SynArrives, now_ns + ns))
                } else {
                    None
                };
                let retry_ns = (now_ns + self.net.config().dial_retry_ns).min(dial.give_up_ns);
                (dial.next, dial.at_ns) = next
                    .filter(|(_, at_ns)| *at_ns <= dial.give_up_ns)
                    .unwrap_or((Step::SendSyn, retry_ns));
                self.socket(id)?.state = State::Connecting(dial);
            }
        }
        self.advance_socket(id)
    }

    /// Returns the reply to a SYN and its arrival time (ns), or `None` if there is none.
    fn answer_syn(
        &mut self,
        by: Process,
        Dial { host, route, give_up_ns, .. }: Dial,
    ) -> Option<(Step, u64)> {
        let (listener, net) = (self.receiver(host, libc::SOCK_STREAM, route), self.net.clone());
        // A harness may have killed the host's process on the network, and not yet here.
        let owner = self.running_on(host).map(|id| self.processes[id].socket_owner);
        let has_kernel = owner.is_some() && owner == net.with(|net, _| net.process_on(host));
        let listener = listener.filter(|_| has_kernel);
        let waiting = match listener.and_then(|id| self.socket(id).ok()).map(|it| &mut it.state) {
            Some(State::Listening { backlog, waiting }) if *backlog < waiting.len() => return None,
            Some(State::Listening { waiting, .. }) => Some(waiting),
            _ => None,
        };
        let (from, to) = ((by.host, route.from.port()), (host, route.to.port()));
        let answer = net.with(|net, now_ns| {
            if has_kernel {
                net.handshake(now_ns, from, to, waiting.is_some())
            } else {
                net.answer(now_ns, by, host, to.1).unwrap_or(Answer::Vanishes)
            }
        });
        match answer {
            Answer::Vanishes => None,
            Answer::Refused(ns) => Some((Step::ReplyArrives(None), now_ns() + ns)),
            Answer::Accepted(end, ns) if give_up_ns < now_ns() + ns => {
                for end in [end, end.peer()] {
                    net.with(|net, now_ns| net.close_with_reset(now_ns, end));
                }
                None
            }
            Answer::Accepted(end, ns) => {
                if let Some(waiting) = waiting {
                    waiting.push_back((end.peer(), route));
                    self.refresh_with_edge(listener?, READABLE);
                }
                Some((Step::ReplyArrives(Some(end)), now_ns() + ns))
            }
        }
    }

    /// Returns whether other hosts can connect to a TCP port of `host`.
    pub fn is_listening(&self, host: Host, port: u16) -> bool {
        let to = SocketAddr::new(host.ip(), port);
        self.receiver(host, libc::SOCK_STREAM, Route { from: to, to }).is_some()
    }

    /// Resets the connections that a socket had not yet given to its process.
    pub(super) fn reset_handshakes(&mut self, state: State) {
        self.net.with(|net, now_ns| match state {
            State::Listening { waiting, .. } => {
                for (end, _) in waiting {
                    net.close_with_reset(now_ns, end);
                }
            }
            State::Connecting(Dial { next: Step::ReplyArrives(Some(end)), .. }) => {
                net.close_with_reset(now_ns, end);
            }
            _ => {}
        });
    }
}

impl Sys<'_> {
    pub(super) fn listen(&mut self, fd: i32, backlog: i32) -> Outcome {
        let (id, socket) = self.socket_of(fd)?;
        let (host, local, backlog) =
            (socket.owner.host, socket.local, (backlog as usize).min(BACKLOG_MAX));
        if socket.is_unix() {
            return self.listen_unix(id, backlog);
        }
        match &mut socket.state {
            State::Listening { backlog: old, .. } => *old = backlog,
            State::New => {
                let address = SocketAddr::new(local.ip(), self.claim_port(id, local)?);
                self.socket(id)?.state = State::Listening { backlog, waiting: VecDeque::new() };
                self.trace.record(
                    now_ns(),
                    host.member(),
                    Kind::Net,
                    format_args!("listen {host} at {address}"),
                );
                if !address.ip().is_loopback() {
                    contacts::record_listen(host, now_ns());
                }
                let owner = self.process().socket_owner;
                self.update_bridge(owner, address.port());
                self.refresh(id);
            }
            _ if socket.kind == libc::SOCK_DGRAM => return errno(libc::EOPNOTSUPP),
            _ => return errno(libc::EINVAL),
        }
        Ok(0)
    }

    pub(super) fn accept(&mut self, fd: i32, address: [Arg; 2], flags: i32) -> Outcome {
        let (listener, &mut Socket { owner, family, kind, .. }) = self.socket_of(fd)?;
        if family == libc::AF_UNIX {
            return self.accept_unix(listener, address, flags);
        }
        let (end, route) = self.blocking(listener, Direction::In, 0, |sys| {
            sys.check_descriptor_limit()?;
            match &mut sys.socket(listener)?.state {
                State::Listening { waiting, .. } if flags & !CREATION_FLAGS == 0 => {
                    waiting.pop_front().map_or_else(|| errno(libc::EAGAIN), Ok)
                }
                _ if kind == libc::SOCK_DGRAM => errno(libc::EOPNOTSUPP),
                _ => errno(libc::EINVAL),
            }
        })?;
        self.tell(Event::ConnectionAccepted);
        let socket = Socket {
            local: route.to,
            peer: Some(route.from),
            options: self.socket(listener)?.options.clone(),
            ..Socket::new(owner, family, kind, State::New)
        };
        let fd = self.add_socket(socket, flags)?;
        let id = self.object(fd as i32)?;
        self.get(id)?.timeouts_ns = self.get(listener)?.timeouts_ns;
        self.socket(id)?.state = State::Connected(Connection::new(end, route));
        self.ports.hold(owner.host, route.to.port(), id);
        self.apply_tcp_options(id)?;
        self.refresh(id);
        write_address(family, Some(route.from), address).and(Ok(fd))
    }

    pub(super) fn connect_tcp(&mut self, id: ObjectId, to: SocketAddr) -> Outcome {
        let socket = self.socket(id)?;
        let is_new = matches!(socket.state, State::New);
        if is_new {
            self.start_dial(id, to)?;
            if !self.get(id)?.blocks() {
                return errno(libc::EINPROGRESS);
            }
        } else if !socket.is_connect_pending {
            return errno(libc::EISCONN);
        }
        match self.blocking(id, Direction::Out, 0, |sys| sys.finish_connect(id)) {
            Err(Failure::Errno(libc::EAGAIN)) => {
                errno(if is_new { libc::EINPROGRESS } else { libc::EALREADY })
            }
            outcome => outcome,
        }
    }

    fn start_dial(&mut self, id: ObjectId, to: SocketAddr) -> Outcome<()> {
        let ((host, route), config) = (self.route(id, to)?, self.net.config());
        let (socket, at_ns) = (self.socket(id)?, now_ns());
        // Linux doubles the interval up to 120 s.
        let by_retries = socket
            .given(libc::SOL_TCP, libc::TCP_SYNCNT)
            .map(|count| (0..=count).map(|nth| (SECOND << nth.min(7)).min(120 * SECOND)).sum());
        let timeout_ns = by_retries
            .unwrap_or(config.dial_timeout_ns)
            .min(socket.user_timeout_ns().unwrap_or(u64::MAX));
        socket.state = State::Connecting(Dial {
            host,
            route,
            next: Step::SendSyn,
            at_ns,
            give_up_ns: at_ns + timeout_ns,
        });
        (socket.local, socket.error, socket.is_connect_pending) = (route.from, 0, true);
        self.get(id)?.ready = 0;
        self.refresh(id);
        Ok(())
    }

    fn finish_connect(&mut self, id: ObjectId) -> Outcome {
        let socket = self.socket(id)?;
        socket.is_connect_pending = matches!(socket.state, State::Connecting(_));
        match socket.state {
            State::Connecting(_) => errno(libc::EAGAIN),
            State::New | State::Failed => {
                let error = socket.take_error();
                (socket.state, socket.is_read_shut, socket.is_write_shut) =
                    (State::New, false, false);
                self.disconnect(id)?;
                error.and(errno(libc::ECONNABORTED))
            }
            _ => Ok(0),
        }
    }
}
