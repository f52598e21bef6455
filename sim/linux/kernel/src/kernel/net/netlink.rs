//! The netlink requests that list a host's interfaces, addresses and routes.
//!
//! Those for its sockets fail as on a kernel without their modules, and `ss` then reads `/proc/net`.

use std::net::{Ipv4Addr, Ipv6Addr};

use libc::{AF_INET, AF_INET6, AF_UNSPEC, RT_SCOPE_HOST, RT_SCOPE_LINK, RT_SCOPE_UNIVERSE};

use super::interfaces::Interface;
use super::socket::{Socket, State};
use crate::kernel::descriptor::{CREATION_FLAGS, ObjectId};
use crate::kernel::poll::READABLE;
use crate::kernel::{Outcome, Sys, errno};

/// The size of an `nlmsghdr`: a length, a type, flags, a sequence number and a port.
const HEADER_BYTES: usize = 16;

/// Returns the fixed part of a message, followed by attributes.
fn payload(fixed: &[&[u8]], attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let mut bytes = fixed.concat();
    for (kind, value) in attributes {
        bytes.extend(
            [&(4 + value.len() as u16).to_ne_bytes(), &kind.to_ne_bytes(), *value].concat(),
        );
        bytes.resize(bytes.len().next_multiple_of(4), 0);
    }
    bytes
}

fn link(it: &Interface) -> Vec<u8> {
    let (kind, flags) =
        (it.hardware.0.to_ne_bytes(), (it.flags | libc::IFF_LOWER_UP).to_ne_bytes());
    let broadcast = [if it.broadcast().is_some() { u8::MAX } else { 0 }; 6];
    payload(
        &[&[0; 2], &kind, &it.index.to_ne_bytes(), &flags, &[0; 4]],
        &[
            (libc::IFLA_IFNAME, format!("{}\0", it.name).as_bytes()),
            (libc::IFLA_MTU, &it.mtu.to_ne_bytes()),
            (libc::IFLA_TXQLEN, &1000_u32.to_ne_bytes()),
            (libc::IFLA_OPERSTATE, &[libc::IF_OPER_UP as u8]),
            (libc::IFLA_ADDRESS, &it.hardware.1),
            (libc::IFLA_BROADCAST, &broadcast),
        ],
    )
}

fn address(it: &Interface) -> Vec<u8> {
    let (ip, label) = (it.ip.octets(), format!("{}\0", it.name));
    let scope = if it.ip.is_loopback() { RT_SCOPE_HOST } else { RT_SCOPE_UNIVERSE };
    let broadcast = it.broadcast().map(|it| it.octets());
    let mut attributes = vec![(libc::IFA_ADDRESS, &ip[..]), (libc::IFA_LOCAL, &ip)];
    attributes.extend(broadcast.iter().map(|it| (libc::IFA_BROADCAST, &it[..])));
    attributes.push((libc::IFA_LABEL, label.as_bytes()));
    let fixed = [AF_INET as u8, it.prefix_len, libc::IFA_F_PERMANENT as u8, scope];
    payload(&[&fixed, &it.index.to_ne_bytes()], &attributes)
}

fn loopback_v6(it: &Interface) -> Vec<u8> {
    let fixed = [AF_INET6 as u8, 128, libc::IFA_F_PERMANENT as u8, RT_SCOPE_HOST];
    payload(
        &[&fixed, &it.index.to_ne_bytes()],
        &[(libc::IFA_ADDRESS, &Ipv6Addr::LOCALHOST.octets())],
    )
}

/// All hosts are on one link, and there is no gateway.
fn route(it: &Interface, target: Ipv4Addr, prefix_len: u8) -> Vec<u8> {
    let kind = [libc::RT_TABLE_MAIN, libc::RTPROT_KERNEL, RT_SCOPE_LINK, libc::RTN_UNICAST];
    payload(
        &[&[AF_INET as u8, prefix_len, 0, 0], &kind, &[0; 4]],
        &[
            (libc::RTA_DST, &target.octets()),
            (libc::RTA_PREFSRC, &it.ip.octets()),
            (libc::RTA_OIF, &it.index.to_ne_bytes()),
        ],
    )
}

/// Returns the type and the payloads of the replies to a request for a whole table.
fn dump(request: u16, family: i32, [lo, eth0]: &[Interface; 2]) -> Option<(u16, Vec<Vec<u8>>)> {
    let (kind, all) = match request {
        libc::RTM_GETLINK => return Some((libc::RTM_NEWLINK, vec![link(lo), link(eth0)])),
        libc::RTM_GETADDR => (libc::RTM_NEWADDR, vec![address(lo), address(eth0), loopback_v6(lo)]),
        libc::RTM_GETROUTE => {
            (libc::RTM_NEWROUTE, vec![route(eth0, eth0.ip & eth0.mask(), eth0.prefix_len)])
        }
        libc::RTM_GETNEIGH => (libc::RTM_NEWNEIGH, Vec::new()),
        libc::RTM_GETRULE => (libc::RTM_NEWRULE, Vec::new()),
        _ => return None,
    };
    Some((kind, all.into_iter().filter(|it| [AF_UNSPEC, it[0].into()].contains(&family)).collect()))
}

/// Returns the value of an attribute among those that follow the fixed part of a request.
fn attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let [len, kind] =
            [0, 2].map(|at| Some(u16::from_ne_bytes(*attributes.get(at..)?.first_chunk()?)));
        let value = attributes.get(4..usize::from(len?))?;
        if kind? == wanted {
            return Some(value);
        }
        attributes = attributes.get((4 + value.len()).next_multiple_of(4)..)?;
    }
}

/// Returns the type and the payload of the reply to a request for one interface or route, or else an errno.
fn look_up(
    request: u16,
    body: &[u8],
    all @ [lo, eth0]: &[Interface; 2],
) -> Result<(u16, Vec<u8>), i32> {
    match request {
        libc::RTM_GETLINK => {
            let name =
                body.get(16..).and_then(|attributes| attribute(attributes, libc::IFLA_IFNAME));
            let is_meant = |interface: &&Interface| {
                body.get(4..8) == Some(&interface.index.to_ne_bytes())
                    || name.and_then(|name| name.strip_suffix(b"\0"))
                        == Some(interface.name.as_bytes())
            };
            Ok((libc::RTM_NEWLINK, link(all.iter().find(is_meant).ok_or(libc::ENODEV)?)))
        }
        libc::RTM_GETROUTE => {
            let target = body.get(12..).and_then(|attributes| attribute(attributes, libc::RTA_DST));
            let target: [u8; 4] =
                target.and_then(|octets| octets.try_into().ok()).ok_or(libc::ENETUNREACH)?;
            let reaches = |interface: &&Interface| {
                Ipv4Addr::from(target) & interface.mask() == interface.ip & interface.mask()
            };
            let interface = [lo, eth0].into_iter().find(reaches).ok_or(libc::ENETUNREACH)?;
            Ok((libc::RTM_NEWROUTE, route(interface, target.into(), 32)))
        }
        _ => Err(libc::EOPNOTSUPP),
    }
}

impl Sys<'_> {
    pub(super) fn create_netlink(&mut self, flags: i32, protocol: i32) -> Outcome {
        match (flags & !CREATION_FLAGS, protocol) {
            (libc::SOCK_RAW | libc::SOCK_DGRAM, libc::NETLINK_ROUTE | libc::NETLINK_SOCK_DIAG) => {}
            (libc::SOCK_RAW | libc::SOCK_DGRAM, _) => return errno(libc::EPROTONOSUPPORT),
            _ => return errno(libc::ESOCKTNOSUPPORT),
        }
        let owner = self.process().socket_owner;
        let mut socket = Socket::new(owner, libc::AF_NETLINK, libc::SOCK_DGRAM, State::Netlink);
        // Only the kernel sends to it, so its port need not be unique.
        socket.local.set_port(1);
        socket.options.values.insert((libc::SOL_SOCKET, libc::SO_PROTOCOL), protocol);
        self.add_socket(socket, flags)
    }

    pub(super) fn answer_netlink(&mut self, id: ObjectId, request: &[u8]) -> Outcome {
        let Some((header, body @ [family, ..])) = request.split_first_chunk::<HEADER_BYTES>()
        else {
            return Ok(request.len());
        };
        let [kind, flags] = [4, 6].map(|at| u16::from_ne_bytes([header[at], header[at + 1]]));
        // The requests for sockets reuse the numbers of those for routes.
        let is_of_sockets = self.socket(id)?.has(libc::SOL_SOCKET, libc::SO_PROTOCOL);
        let kind = if is_of_sockets { libc::NLMSG_NOOP as u16 } else { kind };
        let message = |kind: u16, flags: i32, payload: &[u8]| {
            let len = ((HEADER_BYTES + payload.len()) as u32).to_ne_bytes();
            let [kind, flags] = [kind, flags as u16].map(u16::to_ne_bytes);
            [&len[..], &kind, &flags, &header[8..12], &1_u32.to_ne_bytes(), payload].concat()
        };
        let interfaces = Interface::all(self.host());
        let is_dump = i32::from(flags) & libc::NLM_F_DUMP != 0;
        let replies = if let Some((kind, rows)) =
            dump(kind, (*family).into(), &interfaces).filter(|_| is_dump)
        {
            vec![
                rows.iter().flat_map(|row| message(kind, libc::NLM_F_MULTI, row)).collect(),
                message(libc::NLMSG_DONE as u16, libc::NLM_F_MULTI, &[0; 4]),
            ]
        } else {
            let status = |error: i32| {
                message(
                    libc::NLMSG_ERROR as u16,
                    0,
                    &[&(-error).to_ne_bytes()[..], header].concat(),
                )
            };
            match look_up(kind, body, &interfaces) {
                Ok((kind, row)) if i32::from(flags) & libc::NLM_F_ACK != 0 => {
                    vec![message(kind, 0, &row), status(0)]
                }
                Ok((kind, row)) => vec![message(kind, 0, &row)],
                Err(error) => vec![status(error)],
            }
        };
        let socket = self.socket(id)?;
        if socket.setting(libc::SOL_SOCKET, libc::SO_RCVBUF) <= socket.inbox.memory() {
            return errno(libc::ENOBUFS);
        }
        for reply in replies.into_iter().filter(|it| !it.is_empty()) {
            socket.inbox.push(reply.into(), None);
        }
        self.refresh_with_edge(id, READABLE);
        Ok(request.len())
    }
}
