//! The files of `/proc/net`, in which `ss`, `netstat` and `ifconfig` find a host's sockets and interfaces.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::address::{as_v6, wildcard};
use super::interfaces::Interface;
use super::socket::{Socket, State};
use crate::kernel::Sys;
use crate::kernel::descriptor::{DescriptorKind, ObjectId};

/// Linux's numbers for the states of TCP.
const ESTABLISHED: u8 = 1;
const SYN_SENT: u8 = 2;
const FIN_WAIT2: u8 = 5;
const CLOSE: u8 = 7;
const CLOSE_WAIT: u8 = 8;
const LISTEN: u8 = 10;

/// Linux prints each four bytes of an address as a number of the machine.
fn hex(octets: &[u8]) -> String {
    let words =
        octets.as_chunks().0.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word)));
    words.collect::<Vec<_>>().concat()
}

fn endpoint(family: i32, address: SocketAddr) -> String {
    let ip = match address.ip() {
        IpAddr::V4(ip) if family == libc::AF_INET => hex(&ip.octets()),
        ip => hex(&as_v6(ip).octets()),
    };
    format!("{ip}:{:04X}", address.port())
}

/// Returns the state of a TCP or UDP socket and the length of its receive queue, if Linux lists it.
fn standing(socket: &Socket) -> Option<(u8, usize)> {
    let state = match &socket.state {
        State::Listening { waiting, .. } => return Some((LISTEN, waiting.len())),
        State::Connecting(_) => SYN_SENT,
        State::Connected(_) if socket.has_fin => CLOSE_WAIT,
        State::Connected(_) if socket.is_write_shut => FIN_WAIT2,
        State::Connected(_) => ESTABLISHED,
        State::Udp(_) if socket.peer.is_some() => ESTABLISHED,
        State::Udp(_) if socket.local.port() != 0 => CLOSE,
        _ => return None,
    };
    Some((state, socket.inbox.bytes()))
}

fn table(header: &str, rows: impl Iterator<Item = String>) -> String {
    rows.fold(header.to_owned(), |text, row| text + "\n" + &row)
}

impl Sys<'_> {
    fn own_sockets(&self, family: i32) -> impl Iterator<Item = (ObjectId, &Socket)> {
        let owner = self.process().socket_owner;
        self.objects.iter().filter_map(move |(id, object)| match &object.kind {
            DescriptorKind::Socket(socket) if socket.owner == owner && socket.family == family => {
                Some((*id, &**socket))
            }
            _ => None,
        })
    }

    pub(in crate::kernel) fn socket_table(&mut self, family: i32, kind: i32) -> String {
        self.settle();
        let sockets = self.own_sockets(family).filter(|(_, socket)| socket.kind == kind);
        let listed = sockets.filter_map(|(id, socket)| Some((id, socket, standing(socket)?)));
        let rows = listed.enumerate().map(|(slot, (id, socket, (state, queued)))| {
            let local = endpoint(family, socket.local);
            let peer = endpoint(family, socket.peer.unwrap_or(SocketAddr::new(wildcard(family), 0)));
            format!("{slot:4}: {local} {peer} {state:02X} 00000000:{queued:08X} 00:00000000 00000000     0        0 {id} 1 0")
        });
        table(
            "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode",
            rows,
        )
    }

    pub(in crate::kernel) fn unix_table(&self) -> String {
        let rows = self.own_sockets(libc::AF_UNIX).map(|(id, socket)| {
            let flags = if socket.is_listening() { 1 << 16 } else { 0 };
            let state = if socket.peer.is_some() { 3 } else { 1 };
            let name = String::from_utf8_lossy(&socket.unix.own.name);
            let name = name.strip_suffix('\0').unwrap_or(&name).replace('\0', "@");
            let row = format!(
                "0000000000000000: 00000002 00000000 {flags:08X} {:04X} {state:02X} {id:5} {name}",
                socket.kind
            );
            row.trim_end().to_owned()
        });
        table("Num       RefCount Protocol Flags    Type St Inode Path", rows)
    }

    pub(in crate::kernel) fn device_table(&self) -> String {
        let header = "Inter-|   Receive                                                |  Transmit\n \
             face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed";
        let row = |interface: Interface| format!("{:>6}:{}", interface.name, " 0".repeat(16));
        table(header, Interface::all(self.host()).into_iter().map(row))
    }

    pub(in crate::kernel) fn route_table(&self) -> String {
        let [_, link] = Interface::all(self.host());
        let [network, gateway, mask] =
            [link.ip & link.mask(), Ipv4Addr::UNSPECIFIED, link.mask()].map(|ip| hex(&ip.octets()));
        format!(
            "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
             {}\t{network}\t{gateway}\t0001\t0\t0\t0\t{mask}\t0\t0\t0",
            link.name
        )
    }
}
