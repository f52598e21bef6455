//! The ports of each host: which socket may bind one, and which gets a packet.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use mettle_world::host::Host;

use super::address::{Route, as_v6, host_of};
use super::socket::{Socket, State};
use crate::kernel::descriptor::{DescriptorKind, ObjectId};
use crate::kernel::{Kernel, Outcome, errno, now_ns};

/// Linux's default range of ephemeral ports.
const FIRST_EPHEMERAL: u16 = 32_768;
const EPHEMERAL_COUNT: u16 = 28_232;
const TIME_WAIT_NS: u64 = 60_000_000_000;

#[derive(Default)]
pub(in crate::kernel) struct Ports {
    bound: BTreeSet<(Host, u16, ObjectId)>,
    /// The connections in TIME_WAIT, and when the last of each kind leaves it (ns).
    time_wait: BTreeMap<(Host, u16), BTreeMap<Claim, u64>>,
    /// Where each host continues in the ephemeral range.
    next: BTreeMap<Host, u16>,
}

/// How a socket uses its port.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    ip: IpAddr,
    is_v6_only: bool,
    reuses_address: bool,
    reuses_port: bool,
}

impl Claim {
    fn of(socket: &Socket) -> Claim {
        Claim {
            ip: socket.local.ip(),
            is_v6_only: socket.has(libc::SOL_IPV6, libc::IPV6_V6ONLY),
            reuses_address: socket.has(libc::SOL_SOCKET, libc::SO_REUSEADDR)
                && !matches!(socket.state, State::Listening { .. }),
            reuses_port: socket.has(libc::SOL_SOCKET, libc::SO_REUSEPORT),
        }
    }

    fn covers(self, ip: IpAddr) -> bool {
        let has_version =
            if self.ip.is_ipv4() { ip.is_ipv4() } else { ip.is_ipv6() || !self.is_v6_only };
        self.ip == ip || self.ip.is_unspecified() && has_version
    }

    fn conflicts(self, other: Claim) -> bool {
        let is_shared =
            self.reuses_address && other.reuses_address || self.reuses_port && other.reuses_port;
        !is_shared && (self.covers(other.ip) || other.covers(self.ip))
    }
}

impl Ports {
    pub(super) fn hold(&mut self, host: Host, port: u16, id: ObjectId) {
        self.bound.insert((host, port, id));
    }

    pub(super) fn release(&mut self, host: Host, port: u16, id: ObjectId) {
        self.bound.remove(&(host, port, id));
    }

    pub(super) fn enter_time_wait(&mut self, socket: &Socket) {
        let claims = self.time_wait.entry((socket.owner.host, socket.local.port())).or_default();
        claims.insert(Claim::of(socket), now_ns() + TIME_WAIT_NS);
    }
}

impl Kernel {
    pub(in crate::kernel) fn clear_time_wait(&mut self, host: Host) {
        self.ports.time_wait.retain(|(other, _), _| *other != host);
    }

    fn sockets_at(
        &self,
        host: Host,
        port: u16,
        kind: i32,
    ) -> impl Iterator<Item = (ObjectId, &Socket)> {
        let bound = self.ports.bound.range((host, port, 0)..=(host, port, ObjectId::MAX));
        bound.filter_map(move |(_, _, id)| match &self.objects.get(id)?.kind {
            DescriptorKind::Socket(socket) if socket.kind == kind => Some((*id, &**socket)),
            _ => None,
        })
    }

    /// Binds a socket to `address`, with a free port in place of 0.
    pub(super) fn claim_port(&mut self, id: ObjectId, address: SocketAddr) -> Outcome<u16> {
        let socket = self.socket(id)?;
        let (host, kind, mut port) = (socket.owner.host, socket.kind, address.port());
        let claim = Claim { ip: address.ip(), ..Claim::of(socket) };
        if port == 0 {
            let next = self.ports.next.get(&host).copied().unwrap_or(0);
            let mut ports =
                (next..next + EPHEMERAL_COUNT).map(|it| FIRST_EPHEMERAL + it % EPHEMERAL_COUNT);
            let free = ports.find(|port| self.sockets_at(host, *port, kind).next().is_none());
            port = free.map_or_else(|| errno(libc::EADDRINUSE), Ok)?;
            self.ports.next.insert(host, port - FIRST_EPHEMERAL + 1);
            self.ports.time_wait.remove(&(host, port));
        }
        let closed = self.ports.time_wait.get(&(host, port)).into_iter().flatten();
        let closed =
            closed.filter(|(_, until_ns)| kind == libc::SOCK_STREAM && now_ns() < **until_ns);
        let open = self.sockets_at(host, port, kind).filter(|(other, _)| *other != id);
        if open
            .map(|(_, it)| Claim::of(it))
            .chain(closed.map(|(it, _)| *it))
            .any(|it| claim.conflicts(it))
        {
            return errno(libc::EADDRINUSE);
        }
        self.ports.hold(host, port, id);
        self.socket(id)?.local = SocketAddr::new(address.ip(), port);
        Ok(port)
    }

    /// Returns the host and the route of a socket's packets to `to`. Binds the socket if it has no port.
    pub(super) fn route(&mut self, id: ObjectId, mut to: SocketAddr) -> Outcome<(Host, Route)> {
        let socket = self.socket(id)?;
        let (own, mut from) = (socket.owner.host, socket.local);
        let host = host_of(own, to)?;
        if !socket.supports(to.ip()) {
            return errno(libc::ENETUNREACH);
        }
        if from.ip().is_loopback() && host != own {
            return errno(libc::EINVAL);
        }
        if from.port() == 0 {
            from.set_port(self.claim_port(id, from)?);
        }
        let loopback =
            if to.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
        if to.ip().is_unspecified() {
            to.set_ip(loopback);
        }
        if from.ip().is_unspecified() {
            from.set_ip(if to.ip().is_loopback() { loopback } else { own.ip() });
        }
        Ok((host, Route { from, to }))
    }

    /// Returns the most specific listener or UDP socket for a packet. `SO_REUSEPORT` spreads the sources over equals.
    pub(super) fn receiver(
        &self,
        host: Host,
        kind: i32,
        Route { from, to }: Route,
    ) -> Option<ObjectId> {
        let matching = self.sockets_at(host, to.port(), kind).filter(|(_, it)| {
            matches!(it.state, State::Listening { .. } | State::Udp(_))
                && Claim::of(it).covers(to.ip())
                && it.peer.is_none_or(|peer| peer == from)
        });
        let source = (as_v6(from.ip()).to_bits() as u64) << 16 | u64::from(from.port());
        let best = matching.max_by_key(|(id, it)| {
            let hash = it
                .has(libc::SOL_SOCKET, libc::SO_REUSEPORT)
                .then(|| self.streams.open("reuse port", source, *id).below(1 << 32));
            (it.peer.is_some(), !it.local.ip().is_unspecified(), it.local.is_ipv4(), hash)
        });
        best.map(|(id, _)| id)
    }
}
