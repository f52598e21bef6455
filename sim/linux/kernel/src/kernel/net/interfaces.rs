//! The two network interfaces of a host, and the `ioctl` requests that describe them.

use std::net::{IpAddr, Ipv4Addr};

use libc::{IFF_BROADCAST, IFF_LOOPBACK, IFF_MULTICAST, IFF_RUNNING, IFF_UP};
use mettle_world::host::Host;

use crate::kernel::{Outcome, Sys, errno, escape};
use crate::raw::Arg;

/// The size of an `ifreq`, and that of the name at its start, in bytes.
const REQUEST_BYTES: usize = 40;
const NAME_BYTES: usize = libc::IFNAMSIZ;

pub(super) struct Interface {
    pub(super) index: i32,
    pub(super) name: &'static str,
    pub(super) flags: i32,
    pub(super) mtu: i32,
    /// The type of its hardware, and its address.
    pub(super) hardware: (u16, [u8; 6]),
    pub(super) ip: Ipv4Addr,
    pub(super) prefix_len: u8,
}

impl Interface {
    pub(super) fn all(host: Host) -> [Interface; 2] {
        let IpAddr::V4(ip) = host.ip() else { unreachable!("hosts have IPv4 addresses") };
        let ([a, b, c, d], up) = (ip.octets(), IFF_UP | IFF_RUNNING);
        [
            Interface {
                index: 1,
                name: "lo",
                flags: up | IFF_LOOPBACK,
                mtu: 65_536,
                hardware: (libc::ARPHRD_LOOPBACK, [0; 6]),
                ip: Ipv4Addr::LOCALHOST,
                prefix_len: 8,
            },
            Interface {
                index: 2,
                name: "eth0",
                flags: up | IFF_BROADCAST | IFF_MULTICAST,
                mtu: 1500,
                hardware: (libc::ARPHRD_ETHER, [2, 0, a, b, c, d]),
                ip,
                prefix_len: 16,
            },
        ]
    }

    pub(super) fn mask(&self) -> Ipv4Addr {
        Ipv4Addr::from_bits(u32::MAX << (32 - self.prefix_len))
    }

    pub(super) fn broadcast(&self) -> Option<Ipv4Addr> {
        (self.flags & IFF_BROADCAST != 0).then(|| self.ip | !self.mask())
    }

    /// Returns an `ifreq` with its name and this value.
    fn answer(&self, value: &[u8]) -> [u8; REQUEST_BYTES] {
        let mut bytes = [0; REQUEST_BYTES];
        bytes[..self.name.len()].copy_from_slice(self.name.as_bytes());
        bytes[NAME_BYTES..][..value.len()].copy_from_slice(value);
        bytes
    }
}

fn socket_address(ip: Ipv4Addr) -> Vec<u8> {
    [&(libc::AF_INET as u16).to_ne_bytes()[..], &[0; 2], &ip.octets()].concat()
}

impl Sys<'_> {
    pub(in crate::kernel) fn interface_ioctl(
        &mut self,
        request: libc::Ioctl,
        argument: Arg,
    ) -> Outcome {
        let all = Interface::all(self.host());
        let value: fn(&Interface) -> Vec<u8> = match request {
            libc::SIOCGIFCONF => return list(&all, argument),
            libc::SIOCGIFNAME | libc::SIOCGIFINDEX => |it| it.index.to_ne_bytes().into(),
            libc::SIOCGIFFLAGS => |it| (it.flags as u16).to_ne_bytes().into(),
            libc::SIOCGIFMTU => |it| it.mtu.to_ne_bytes().into(),
            libc::SIOCGIFMETRIC => |_| Vec::new(),
            libc::SIOCGIFTXQLEN => |_| 1000_i32.to_ne_bytes().into(),
            libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => |it| socket_address(it.ip),
            libc::SIOCGIFNETMASK => |it| socket_address(it.mask()),
            libc::SIOCGIFBRDADDR => {
                |it| socket_address(it.broadcast().unwrap_or(Ipv4Addr::UNSPECIFIED))
            }
            libc::SIOCGIFHWADDR => |it| [&it.hardware.0.to_ne_bytes()[..], &it.hardware.1].concat(),
            // As for a virtual device without a driver's settings.
            libc::SIOCETHTOOL => return errno(libc::EOPNOTSUPP),
            _ => return escape(format!("request {request:#x} is not simulated")),
        };
        let mut given = Vec::new();
        argument.read_into(REQUEST_BYTES, &mut given)?;
        let found = all.iter().find(|it| match request {
            libc::SIOCGIFNAME => given[NAME_BYTES..].starts_with(&it.index.to_ne_bytes()),
            _ => given.split(|byte| *byte == 0).next() == Some(it.name.as_bytes()),
        });
        let Some(interface) = found else { return errno(libc::ENODEV) };
        argument.write_bytes(&interface.answer(&value(interface)))?;
        Ok(0)
    }
}

/// Fills an `ifconf`: a length, and a buffer that is null if only the length is wanted.
fn list(all: &[Interface], argument: Arg) -> Outcome {
    let [room, buffer] = argument.read::<[Arg; 2]>()?;
    let count =
        if buffer == Arg::NULL { all.len() } else { room.int().max(0) as usize / REQUEST_BYTES };
    let bytes: Vec<u8> =
        all.iter().take(count).flat_map(|it| it.answer(&socket_address(it.ip))).collect();
    if buffer != Arg::NULL {
        buffer.write_bytes(&bytes)?;
    }
    argument.write(bytes.len() as i32)?;
    Ok(0)
}
