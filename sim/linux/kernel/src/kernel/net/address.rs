//! Socket addresses and name lookup. Within the kernel, an IPv4-mapped address is an IPv4 address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use mettle_world::host::Host;
use mettle_world::member::Member;

use crate::kernel::{Outcome, errno, escape};
use crate::raw::Arg;

/// Returns the address of a host name. The only names are `localhost`, and `m1`, `m2`, … for the members.
pub fn resolve(name: &str) -> Option<String> {
    let number = name.strip_prefix('m').and_then(|digits| digits.parse().ok()).filter(|it| *it > 0);
    let member = number.map(|number| Host::Member(Member::new(number)).ip());
    let local = (name == "localhost").then_some(Ipv4Addr::LOCALHOST.into());
    member.or(local).or_else(|| name.parse().ok()).map(|ip: IpAddr| ip.to_string())
}

/// The source and the destination of a packet.
#[derive(Clone, Copy)]
pub(super) struct Route {
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
}

/// Returns the host that `address` means on the host `own`.
pub(super) fn host_of(own: Host, address: SocketAddr) -> Outcome<Host> {
    let is_local = address.ip().is_loopback() || address.ip().is_unspecified();
    let host = if is_local { Some(own) } else { Host::of(address.ip()) };
    host.map_or_else(|| escape(format!("{address} is outside the simulated network")), Ok)
}

pub(super) fn wildcard(family: i32) -> IpAddr {
    if family == libc::AF_INET6 {
        Ipv6Addr::UNSPECIFIED.into()
    } else {
        Ipv4Addr::UNSPECIFIED.into()
    }
}

pub(super) fn as_v6(ip: IpAddr) -> Ipv6Addr {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    }
}

/// Reads an address for a socket of `family`.
pub(super) fn read_address(family: i32, [address, len]: [Arg; 2]) -> Outcome<SocketAddr> {
    if len.int() < size_of::<libc::sockaddr_in>() as i32 {
        return errno(libc::EINVAL);
    }
    match (i32::from(address.read::<u16>()?), family) {
        (libc::AF_INET, _) => {
            let libc::sockaddr_in { sin_addr, sin_port, .. } = address.read()?;
            Ok((sin_addr.s_addr.to_ne_bytes(), u16::from_be(sin_port)).into())
        }
        (libc::AF_INET6, libc::AF_INET6) if len.int() < size_of::<libc::sockaddr_in6>() as i32 => {
            errno(libc::EINVAL)
        }
        (libc::AF_INET6, libc::AF_INET6) => {
            let libc::sockaddr_in6 { sin6_addr, sin6_port, .. } = address.read()?;
            Ok((Ipv6Addr::from(sin6_addr.s6_addr).to_canonical(), u16::from_be(sin6_port)).into())
        }
        _ => errno(libc::EAFNOSUPPORT),
    }
}

/// Stores an address, or an empty one, in the caller's buffer, which may be null or too short.
pub(super) fn write_address(family: i32, address: Option<SocketAddr>, buffer: [Arg; 2]) -> Outcome {
    let tag: &[u8] = &(family as u16).to_ne_bytes();
    let bytes = match (family, address.map(|it| (it.ip(), it.port().to_be_bytes()))) {
        (_, None) => Vec::new(),
        (libc::AF_NETLINK, Some((_, port))) => {
            [tag, &[0; 2], &u32::from(u16::from_be_bytes(port)).to_ne_bytes(), &[0; 4]].concat()
        }
        (libc::AF_INET, Some((IpAddr::V4(ip), port))) => {
            [tag, &port, &ip.octets(), &[0; 8]].concat()
        }
        (_, Some((ip, port))) => [tag, &port, &[0; 4], &as_v6(ip).octets(), &[0; 4]].concat(),
    };
    write_encoded(&bytes, buffer)
}

pub(super) fn write_encoded(address: &[u8], [buffer, len]: [Arg; 2]) -> Outcome {
    if buffer != Arg::NULL {
        buffer.write_bytes(&address[..address.len().min(len.read::<u32>()? as usize)])?;
        len.write(address.len() as u32)?;
    }
    Ok(0)
}
