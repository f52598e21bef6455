//! Creates, names and closes the sockets of all protocols.

use std::collections::VecDeque;

use super::address::{host_of, read_address, write_address};
use super::socket::{Socket, State};
use super::unix::write_name;
use crate::kernel::descriptor::{CREATION_FLAGS, DescriptorKind, ObjectId};
use crate::kernel::poll::{HUNG_UP, READABLE, Readiness};
use crate::kernel::{Kernel, Outcome, Sys, errno, escape};
use crate::raw::Arg;

impl Kernel {
    /// Lets a socket catch up with the network.
    pub(in crate::kernel) fn advance_socket(&mut self, id: ObjectId) -> Outcome<Readiness> {
        let socket = self.socket(id)?;
        Ok(Readiness::of(match &socket.state {
            State::Connected(_) => return self.advance_connection(id),
            &State::Connecting(dial) => return self.advance_dial(id, dial),
            State::Udp(_) => return Ok(socket.advance_udp()),
            State::Paired(_) => self.pair_events(id)?,
            State::Accepting { waiting, .. } => READABLE * u32::from(!waiting.is_empty()),
            State::Netlink => socket.events(true),
            State::Listening { .. } => return self.advance_listener(id),
            State::New | State::Failed | State::Closed => socket.events(true) | HUNG_UP,
        }))
    }

    pub(in crate::kernel) fn close_socket(&mut self, id: ObjectId, socket: Socket) {
        self.ports.release(socket.owner.host, socket.local.port(), id);
        if socket.is_bridged {
            self.update_bridge(socket.owner, socket.local.port());
        }
        self.release_name(id, &socket);
        match socket.state {
            State::Paired(Some(peer)) if self.pair_peer(peer) == Some(id) => {
                self.close_pair(peer, socket.inbox.bytes() > 0);
            }
            State::Accepting { waiting, .. } => self.reset_waiting(id, waiting),
            State::Connected(connection) => self.close_connection(&socket, connection.end),
            state => self.reset_handshakes(state),
        }
        socket.inbox.into_rights().for_each(|object| self.release(object));
    }
}

impl Sys<'_> {
    pub(super) fn create_socket(&mut self, family: i32, flags: i32, protocol: i32) -> Outcome {
        match family {
            libc::AF_INET | libc::AF_INET6 => {}
            libc::AF_UNIX => return self.create_unix(flags, protocol),
            libc::AF_NETLINK => return self.create_netlink(flags, protocol),
            _ => {
                return escape(format!("address family {family} is not simulated"));
            }
        }
        let kind = flags & !CREATION_FLAGS;
        let state = match (kind, protocol) {
            (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => State::New,
            (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => State::Udp(VecDeque::new()),
            (
                libc::SOCK_STREAM | libc::SOCK_DGRAM,
                libc::IPPROTO_TCP | libc::IPPROTO_UDP | libc::IPPROTO_MPTCP,
            ) => return errno(libc::EPROTONOSUPPORT),
            _ => {
                return escape(format!(
                    "type {kind} with protocol {protocol} is not simulated, only TCP and UDP are"
                ));
            }
        };
        self.add_socket(Socket::new(self.process().socket_owner, family, kind, state), flags)
    }

    pub(super) fn add_socket(&mut self, socket: Socket, flags: i32) -> Outcome {
        self.add(DescriptorKind::Socket(Box::new(socket)), libc::O_RDWR | flags & CREATION_FLAGS)
    }

    pub(super) fn bind(&mut self, fd: i32, address: [Arg; 2]) -> Outcome {
        let (id, socket) = self.socket_of(fd)?;
        match socket.family {
            libc::AF_UNIX => return self.bind_unix(id, address),
            // The interfaces never change, so no group has a message.
            libc::AF_NETLINK => return Ok(0),
            _ => {}
        }
        let (address, family) = (read_address(socket.family, address)?, address[0].read::<u16>()?);
        if host_of(socket.owner.host, address)? != socket.owner.host {
            if socket.given(libc::SOL_IP, libc::IP_FREEBIND).is_some() {
                return escape("binding the address of another host is not simulated");
            }
            return errno(libc::EADDRNOTAVAIL);
        }
        if socket.local.port() != 0
            || socket.family != i32::from(family)
            || !socket.supports(address.ip())
        {
            return errno(libc::EINVAL);
        }
        self.claim_port(id, address)?;
        self.socket(id)?.requested = address;
        Ok(0)
    }

    pub(super) fn connect(&mut self, fd: i32, address: [Arg; 2]) -> Outcome {
        let (id, socket) = self.socket_of(fd)?;
        let family = i32::from(address[0].read::<u16>()?);
        match (&socket.state, family) {
            _ if socket.is_unix() => return self.connect_unix(id, address),
            (State::Netlink, _) => return Ok(0),
            (State::Udp(_), libc::AF_UNSPEC) => return self.disconnect(id),
            (_, libc::AF_UNSPEC) => return escape("AF_UNSPEC is not simulated for TCP"),
            _ => {}
        }
        let to = read_address(socket.family, address)?;
        if socket.is_tcp() {
            return if family == socket.family {
                self.connect_tcp(id, to)
            } else {
                errno(libc::EINVAL)
            };
        }
        let (_, route) = self.route(id, to)?;
        let socket = self.socket(id)?;
        (socket.local, socket.peer) = (route.from, Some(route.to));
        Ok(0)
    }

    /// Forgets the peer, and the parts of the local address that the kernel chose.
    pub(super) fn disconnect(&mut self, id: ObjectId) -> Outcome {
        let (host, socket) = (self.host(), self.socket(id)?);
        let port = socket.local.port();
        (socket.local, socket.peer) = (socket.requested, None);
        if socket.local.port() == 0 {
            self.ports.release(host, port, id);
        }
        self.refresh(id);
        Ok(0)
    }

    pub(super) fn shutdown(&mut self, fd: i32, how: i32) -> Outcome {
        let (id, socket) = self.socket_of(fd)?;
        if !(libc::SHUT_RD..=libc::SHUT_RDWR).contains(&how) {
            return errno(libc::EINVAL);
        }
        let (reads, writes) = (how != libc::SHUT_WR, how != libc::SHUT_RD);
        let is_connected = socket.peer.is_some() || socket.is_unix();
        match socket.state {
            State::New | State::Failed | State::Closed => return errno(libc::ENOTCONN),
            State::Listening { .. } if !reads => return Ok(0),
            State::Listening { .. } | State::Connecting(_) => {
                socket.error = libc::ECONNRESET * i32::from(socket.is_connect_pending);
                let state = std::mem::replace(&mut socket.state, State::New);
                let (owner, port) = (socket.owner, socket.local.port());
                self.reset_handshakes(state);
                self.update_bridge(owner, port);
                self.refresh(id);
                return Ok(0);
            }
            State::Connected(_) if writes => self.send_fin(id)?,
            State::Paired(Some(peer)) if socket.kind != libc::SOCK_DGRAM => {
                self.shut(peer, writes, reads)?;
            }
            _ => {}
        }
        // Even an unconnected UDP socket is shut, which wakes its readers.
        self.shut(id, reads, writes)?;
        if is_connected { Ok(0) } else { errno(libc::ENOTCONN) }
    }

    fn shut(&mut self, id: ObjectId, reads: bool, writes: bool) -> Outcome<()> {
        let socket = self.socket(id)?;
        socket.is_read_shut |= reads;
        socket.is_write_shut |= writes;
        self.refresh_with_edge(id, u32::MAX);
        Ok(())
    }

    pub(super) fn socket_name(&mut self, fd: i32, buffer: [Arg; 2], of_peer: bool) -> Outcome {
        let (_, socket) = self.socket_of(fd)?;
        match if of_peer { socket.peer } else { Some(socket.local) } {
            None => errno(libc::ENOTCONN),
            _ if socket.is_unix() && of_peer => write_name(&socket.unix.peer.name, buffer),
            _ if socket.is_unix() => write_name(&socket.unix.own.name, buffer),
            address => write_address(socket.family, address, buffer),
        }
    }
}
