//! The calls that TCP and UDP have in common, socket addresses, and name lookup.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use mettle_world::host::Host;
use mettle_world::member::Member;

use super::descriptor::Kind;
use super::io::{Buffers, Direction};
use super::{Outcome, Sys, errno, escape, tcp, udp};
use crate::outcome::Event;
use crate::raw::{Arg, zeroed};

/// The lowest port that a socket gets if it asks for none.
pub(super) const FIRST_FREE_PORT: u16 = 32_768;

/// Returns the address of a host name. The only names are `localhost`, and `m1`, `m2`, … for the members.
pub(super) fn resolve(name: &str) -> Option<String> {
    let number = name.strip_prefix('m').and_then(|digits| digits.parse().ok()).filter(|it| *it > 0);
    let member = number.map(|number| Host::Member(Member::new(number)).ip());
    let local = (name == "localhost").then_some(Ipv4Addr::LOCALHOST.into());
    member.or(local).or_else(|| name.parse().ok()).map(|ip: IpAddr| ip.to_string())
}

fn read_address(address: Arg) -> Outcome<SocketAddr> {
    match i32::from(address.read::<u16>()?) {
        libc::AF_INET => {
            let libc::sockaddr_in { sin_addr, sin_port, .. } = address.read()?;
            Ok((sin_addr.s_addr.to_ne_bytes(), u16::from_be(sin_port)).into())
        }
        libc::AF_INET6 => {
            let libc::sockaddr_in6 { sin6_addr, sin6_port, .. } = address.read()?;
            Ok((Ipv6Addr::from(sin6_addr.s6_addr).to_canonical(), u16::from_be(sin6_port)).into())
        }
        _ => errno(libc::EAFNOSUPPORT),
    }
}

/// Stores an address in the caller's buffer, which may be null or too short. Hosts have only IPv4 addresses.
pub(super) fn write_address(address: SocketAddr, [buffer, len]: [Arg; 2]) -> Outcome {
    let (true, IpAddr::V4(ip)) = (buffer != Arg::NULL, address.ip()) else { return Ok(0) };
    let mut bytes = [0; size_of::<libc::sockaddr_in>()];
    bytes[..2].copy_from_slice(&(libc::AF_INET as u16).to_ne_bytes());
    bytes[2..4].copy_from_slice(&address.port().to_be_bytes());
    bytes[4..8].copy_from_slice(&ip.octets());
    buffer.write_bytes(&bytes[..bytes.len().min(len.read::<u32>()? as usize)])?;
    len.write(bytes.len() as u32)?;
    Ok(0)
}

impl Sys {
    pub(super) fn socket(&mut self, domain: i32, kind: i32) -> Outcome {
        if !matches!(domain, libc::AF_INET | libc::AF_INET6) {
            return escape(format!(
                "socket: address family {domain} is not simulated, only TCP and UDP are"
            ));
        }
        let flags = libc::O_RDWR | kind & libc::SOCK_NONBLOCK;
        match kind & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) {
            libc::SOCK_STREAM => self.add(Kind::Tcp(tcp::Socket::default()), flags),
            libc::SOCK_DGRAM => self.add(Kind::Udp(udp::Socket::default()), flags),
            other => escape(format!("socket: type {other} is not simulated, only TCP and UDP are")),
        }
    }

    /// Reads a destination. One that is not a simulated host is an escape.
    fn destination(&self, call: &str, address: Arg) -> Outcome<(Host, u16)> {
        let address = read_address(address)?;
        let is_local = address.ip().is_loopback() || address.ip().is_unspecified();
        match if is_local { Some(self.host()) } else { Host::of(address.ip()) } {
            Some(host) => Ok((host, address.port())),
            None => escape(format!("{call}: {address} is outside the simulated network")),
        }
    }

    pub(super) fn bind(&mut self, fd: i32, address: Arg) -> Outcome {
        let (id, (host, port)) = (self.object(fd)?, self.destination("bind", address)?);
        if host != self.host() {
            return errno(libc::EADDRNOTAVAIL);
        }
        match self.get(id)?.kind {
            Kind::Tcp(_) => self.bind_tcp(id, port),
            Kind::Udp(_) => self.bind_udp(id, port),
            _ => errno(libc::ENOTSOCK),
        }
    }

    pub(super) fn connect(&mut self, fd: i32, address: Arg) -> Outcome {
        let (id, to) = (self.object(fd)?, self.destination("connect", address)?);
        match self.get(id)?.kind {
            Kind::Tcp(_) => self.connect_tcp(id, to),
            Kind::Udp(_) => self.connect_udp(id, to),
            _ => errno(libc::ENOTSOCK),
        }
    }

    pub(super) fn shutdown(&mut self, fd: i32, how: i32) -> Outcome {
        let id = self.object(fd)?;
        match self.get(id)?.kind {
            Kind::Tcp(_) => return self.shut_tcp(id, how),
            Kind::Pipe(_) if how != libc::SHUT_RD => self.shut_pipe(id),
            _ => {}
        }
        Ok(0)
    }

    pub(super) fn socket_name(&mut self, fd: i32, buffer: [Arg; 2], of_peer: bool) -> Outcome {
        let (port, peer) = match self.kind(fd)? {
            Kind::Tcp(socket) => (socket.port, socket.connected_to()),
            Kind::Udp(socket) => {
                (socket.port, socket.peer.map(|(host, port)| (host.ip(), port).into()))
            }
            _ => return errno(libc::ENOTSOCK),
        };
        let address = if of_peer { peer } else { Some((self.host().ip(), port).into()) };
        address.map_or_else(|| errno(libc::ENOTCONN), |address| write_address(address, buffer))
    }

    /// Sets a timeout. Other options only tune the real network stack, and are ignored.
    pub(super) fn set_option(&mut self, fd: i32, option: (i32, i32), value: Arg) -> Outcome {
        let id = self.object(fd)?;
        let direction = match option {
            (libc::SOL_SOCKET, libc::SO_RCVTIMEO) => Direction::In,
            (libc::SOL_SOCKET, libc::SO_SNDTIMEO) => Direction::Out,
            _ => return Ok(0),
        };
        let libc::timeval { tv_sec, tv_usec } = value.read()?;
        let ns =
            (tv_sec as u64).saturating_mul(1_000_000_000).saturating_add(tv_usec as u64 * 1000);
        self.get(id)?.timeouts_ns[direction as usize] = ns;
        Ok(0)
    }

    /// Returns a socket's error or type. Every other option reads as zero.
    pub(super) fn option(
        &mut self,
        fd: i32,
        option: (i32, i32),
        [buffer, len]: [Arg; 2],
    ) -> Outcome {
        let value = match (option, self.kind(fd)?) {
            ((libc::SOL_SOCKET, libc::SO_ERROR), Kind::Tcp(socket)) => socket.error(),
            ((libc::SOL_SOCKET, libc::SO_TYPE), Kind::Udp(_)) => libc::SOCK_DGRAM,
            ((libc::SOL_SOCKET, libc::SO_TYPE), _) => libc::SOCK_STREAM,
            _ => 0,
        };
        let mut bytes = value.to_ne_bytes().to_vec();
        bytes.resize(len.read::<u32>()? as usize, 0);
        buffer.write_bytes(&bytes)?;
        Ok(0)
    }

    pub(super) fn send(&mut self, fd: i32, buffers: &Buffers, flags: i32, address: Arg) -> Outcome {
        let (id, bytes) = (self.object(fd)?, buffers.gather()?);
        let len = match self.get(id)?.kind {
            Kind::Pipe(_) => {
                return self.blocking(id, Direction::Out, flags, |sys| sys.write_pipe(id, &bytes));
            }
            Kind::Tcp(_) => {
                self.blocking(id, Direction::Out, flags, |sys| sys.write_tcp(id, &bytes))?
            }
            Kind::Udp(_) => {
                let to = (address != Arg::NULL)
                    .then(|| self.destination("sendto", address))
                    .transpose()?;
                self.send_udp(id, bytes, to)?
            }
            _ => return errno(libc::ENOTSOCK),
        };
        self.totals.bytes_sent += len as u64;
        if self.process().syncing > 0 {
            self.tell(Event::SentDuringSync);
        }
        Ok(len)
    }

    pub(super) fn receive(
        &mut self,
        fd: i32,
        buffers: &Buffers,
        flags: i32,
        from: [Arg; 2],
    ) -> Outcome {
        let (id, peeks) = (self.object(fd)?, flags & libc::MSG_PEEK != 0);
        if flags & libc::MSG_WAITALL != 0 {
            return escape("recv: MSG_WAITALL is not simulated");
        }
        self.blocking(id, Direction::In, flags, |sys| match sys.get(id)?.kind {
            Kind::Pipe(_) if !peeks => sys.read_pipe(id, buffers),
            Kind::Tcp(_) => sys.read_tcp(id, buffers, peeks),
            Kind::Udp(_) => sys.receive_udp(id, buffers, peeks, from),
            _ => errno(libc::EINVAL),
        })
    }

    // A `msghdr` is seven words: the address and its length, the buffers and their number, the control data and its
    // length, and the flags.
    pub(super) fn send_message(&mut self, fd: i32, header: Arg, flags: i32) -> Outcome {
        let [address, _, array, count, ..] = header.read::<[Arg; 7]>()?;
        self.send(fd, &Buffers::many(array, count)?, flags, address)
    }

    pub(super) fn receive_message(&mut self, fd: i32, header: Arg, flags: i32) -> Outcome {
        let [address, _, array, count, ..] = header.read::<[Arg; 7]>()?;
        let len =
            self.receive(fd, &Buffers::many(array, count)?, flags, [address, header.at::<Arg>(1)])?;
        header.at::<Arg>(5).write(zeroed::<[Arg; 2]>())?;
        Ok(len)
    }
}
