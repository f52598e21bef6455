//! The state of a socket.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use mettle_world::host::{Host, Process};
use mettle_world::net::EndId;

use super::address::{Route, wildcard};
use super::catch_up::CatchUp;
use super::inbox::Inbox;
use super::unix::Unix;
use crate::kernel::descriptor::{DescriptorKind, ObjectId};
use crate::kernel::poll::{ENDED, ERROR, HUNG_UP, READABLE, WRITABLE};
use crate::kernel::{Kernel, Outcome, Sys, errno, now_ns};

pub(in crate::kernel) struct Socket {
    pub(super) owner: Process,
    pub(super) family: i32,
    /// `SOCK_STREAM`, `SOCK_DGRAM` or `SOCK_SEQPACKET`.
    pub(super) kind: i32,
    pub(super) state: State,
    /// The address that `bind` asked for.
    pub(super) requested: SocketAddr,
    pub(super) local: SocketAddr,
    pub(super) peer: Option<SocketAddr>,
    pub(super) options: Options,
    pub(super) inbox: Inbox,
    pub(super) catch_up: Option<Box<CatchUp>>,
    /// The errno that the next call reports, or 0.
    pub(super) error: i32,
    pub(super) is_read_shut: bool,
    pub(super) is_write_shut: bool,
    /// Whether the peer's FIN has arrived.
    pub(super) has_fin: bool,
    /// Whether `connect` has yet to return the result of its handshake.
    pub(super) is_connect_pending: bool,
    /// Whether it takes connections from the network's own backlog too.
    pub(super) is_bridged: bool,
    pub(super) unix: Unix,
}

#[derive(Clone, Default)]
pub(super) struct Options {
    /// The integer options that were set, by level and name.
    pub(super) values: BTreeMap<(i32, i32), i32>,
    /// Whether `SO_LINGER` is on, and its seconds.
    pub(super) linger: [i32; 2],
}

pub(super) enum State {
    /// A TCP or Unix socket before `listen` or `connect`.
    New,
    Listening {
        backlog: usize,
        waiting: VecDeque<(EndId, Route)>,
    },
    Connecting(Dial),
    Connected(Connection),
    /// The handshake has failed.
    Failed,
    /// The connection is over in both directions.
    Closed,
    /// A UDP socket, with the packets in flight to it in the order of their arrival times (ns).
    Udp(VecDeque<(u64, Packet)>),
    /// A Unix socket that is connected or sends datagrams, with its peer until that is closed.
    Paired(Option<ObjectId>),
    /// A Unix socket that listens, with the ends that `accept` will return.
    Accepting {
        backlog: usize,
        waiting: VecDeque<ObjectId>,
    },
    Netlink,
}

pub(super) enum Packet {
    Datagram(Bytes, Route),
    PortUnreachable,
}

#[derive(Clone, Copy)]
pub(super) struct Dial {
    pub(super) host: Host,
    pub(super) route: Route,
    /// What happens at `at_ns`.
    pub(super) next: Step,
    pub(super) at_ns: u64,
    pub(super) give_up_ns: u64,
}

#[derive(Clone, Copy)]
pub(super) enum Step {
    SendSyn,
    SynArrives,
    /// The connection, or `None` for a refusal.
    ReplyArrives(Option<EndId>),
}

#[derive(Clone, Copy)]
pub(super) struct Connection {
    pub(super) end: EndId,
    /// Whether both ends are on one host.
    pub(super) is_local: bool,
    /// The size of the receive buffer, in bytes.
    pub(super) capacity: usize,
    pub(super) writes: u32,
    pub(super) keepalive: Option<Keepalive>,
    /// The time of the last data or answered probe (ns).
    pub(super) active_ns: u64,
    /// The number of unanswered probes since then, and the time of the last (ns).
    pub(super) probes: u64,
    pub(super) probed_ns: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Keepalive {
    pub(super) idle_ns: u64,
    pub(super) interval_ns: u64,
    pub(super) probes_max: u64,
}

impl Connection {
    pub(super) fn new(end: EndId, Route { from, to }: Route) -> Connection {
        let is_local = from.ip() == to.ip() || from.ip().is_loopback() || to.ip().is_loopback();
        Connection {
            end,
            is_local,
            capacity: 0,
            writes: 0,
            keepalive: None,
            active_ns: now_ns(),
            probes: 0,
            probed_ns: 0,
        }
    }
}

impl Socket {
    pub(super) fn new(owner: Process, family: i32, kind: i32, state: State) -> Socket {
        let local = SocketAddr::new(wildcard(family), 0);
        Socket {
            owner,
            family,
            kind,
            state,
            requested: local,
            local,
            peer: None,
            options: Options::default(),
            inbox: Inbox::default(),
            catch_up: None,
            error: 0,
            is_read_shut: false,
            is_write_shut: false,
            has_fin: false,
            is_connect_pending: false,
            is_bridged: false,
            unix: Unix::default(),
        }
    }

    pub(in crate::kernel) fn is_paired(&self) -> bool {
        matches!(self.state, State::Paired(Some(_)))
    }

    pub(super) fn is_listening(&self) -> bool {
        matches!(self.state, State::Listening { .. } | State::Accepting { .. })
    }

    pub(super) fn is_unix(&self) -> bool {
        self.family == libc::AF_UNIX
    }

    pub(super) fn is_tcp(&self) -> bool {
        self.kind == libc::SOCK_STREAM && !self.is_unix()
    }

    /// Returns an option that was set to a value other than 0.
    pub(super) fn given(&self, level: i32, name: i32) -> Option<u64> {
        self.options.values.get(&(level, name)).filter(|it| **it > 0).map(|it| *it as u64)
    }

    pub(super) fn has(&self, level: i32, name: i32) -> bool {
        self.given(level, name).is_some()
    }

    /// Returns whether the socket can use the IP version of `ip`.
    pub(super) fn supports(&self, ip: IpAddr) -> bool {
        let own = self.local.ip();
        own.is_ipv4() == ip.is_ipv4()
            || own.is_ipv6() && own.is_unspecified() && !self.has(libc::SOL_IPV6, libc::IPV6_V6ONLY)
    }

    pub(super) fn take_error(&mut self) -> Outcome<()> {
        match std::mem::take(&mut self.error) {
            0 => Ok(()),
            error => errno(error),
        }
    }

    /// Ends a TCP connection or its handshake.
    pub(super) fn finish(&mut self, state: State, error: i32) {
        (self.state, self.error, self.peer) = (state, error, None);
        (self.is_read_shut, self.is_write_shut) = (true, true);
    }

    pub(super) fn events(&self, is_writable: bool) -> u32 {
        (READABLE * u32::from(!self.inbox.is_empty()))
            | (WRITABLE * u32::from(is_writable))
            | (ENDED * u32::from(self.is_read_shut))
            | (HUNG_UP * u32::from(self.is_read_shut && self.is_write_shut))
            | (ERROR * u32::from(self.error != 0))
    }

    /// Returns the result of `FIONREAD`.
    pub(in crate::kernel) fn available(&self) -> Outcome {
        match (&self.state, self.kind) {
            (State::Listening { .. } | State::Accepting { .. }, _) => errno(libc::EINVAL),
            (_, libc::SOCK_DGRAM) => Ok(self.inbox.first().map_or(0, |(bytes, _)| bytes.len())),
            _ => Ok(self.inbox.bytes()),
        }
    }
}

impl Kernel {
    pub(super) fn socket(&mut self, id: ObjectId) -> Outcome<&mut Socket> {
        match &mut self.get(id)?.kind {
            DescriptorKind::Socket(socket) => Ok(socket),
            _ => errno(libc::ENOTSOCK),
        }
    }
}

impl Sys<'_> {
    /// Looks up a socket, after delivering what has arrived.
    pub(super) fn socket_of(&mut self, fd: i32) -> Outcome<(ObjectId, &mut Socket)> {
        let id = self.object(fd)?;
        self.settle();
        Ok((id, self.socket(id)?))
    }
}
