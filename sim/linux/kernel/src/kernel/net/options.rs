//! Socket options. One that is not listed here is an escape.

use libc::{SOL_IP, SOL_IPV6, SOL_SOCKET, SOL_TCP, SOL_UDP};

use super::inbox::BUFFER_BYTES;
use super::segments::{MSS, SEND_BUFFER_BYTES};
use super::socket::Socket;
use crate::kernel::time::{SECOND, timeval};
use crate::kernel::{Outcome, Sys, errno, escape};
use crate::raw::Arg;

/// Linux's `rmem_max` and `wmem_max`, in bytes.
const BUFFER_MAX: u32 = 4 << 20;

/// The values that an integer option takes.
enum Values {
    Flag,
    Between(i32, i32),
    /// A size, which Linux doubles and raises to this minimum.
    Buffer(i32),
    ReadOnly,
}

/// Returns the value that restores the default of an option.
fn reset_value(option: (i32, i32)) -> Option<i32> {
    match option {
        (SOL_IP, libc::IP_TTL | libc::IP_MULTICAST_TTL)
        | (SOL_IPV6, libc::IPV6_UNICAST_HOPS | libc::IPV6_MULTICAST_HOPS | libc::IPV6_TCLASS) => {
            Some(-1)
        }
        (SOL_TCP, libc::TCP_MAXSEG) => Some(0),
        _ => None,
    }
}

/// Returns whether an option is a flag that is off by default.
fn is_unset_flag(option: (i32, i32)) -> bool {
    use libc::{IP_BIND_ADDRESS_NO_PORT, IP_FREEBIND, IP_PKTINFO, IP_RECVTOS, IP_TRANSPARENT};
    let flags: &[i32] = match option.0 {
        SOL_SOCKET => &[
            libc::SO_BROADCAST,
            libc::SO_DEBUG,
            libc::SO_DONTROUTE,
            libc::SO_KEEPALIVE,
            libc::SO_NO_CHECK,
            libc::SO_OOBINLINE,
            libc::SO_REUSEADDR,
            libc::SO_REUSEPORT,
        ],
        SOL_TCP => &[libc::TCP_CORK, libc::TCP_NODELAY, libc::TCP_THIN_LINEAR_TIMEOUTS],
        SOL_IP => &[
            IP_BIND_ADDRESS_NO_PORT,
            IP_FREEBIND,
            IP_PKTINFO,
            IP_RECVTOS,
            libc::IP_RECVTTL,
            IP_TRANSPARENT,
        ],
        SOL_IPV6 => &[
            libc::IPV6_DONTFRAG,
            libc::IPV6_FREEBIND,
            libc::IPV6_RECVHOPLIMIT,
            libc::IPV6_RECVPKTINFO,
            libc::IPV6_RECVTCLASS,
            libc::IPV6_TRANSPARENT,
            libc::IPV6_V6ONLY,
        ],
        _ => &[],
    };
    flags.contains(&option.1)
}

/// Returns the escape for an option that is not listed, with the header that gives its name.
fn unknown<T>((level, name): (i32, i32)) -> Outcome<T> {
    let header = match level {
        SOL_SOCKET => " (see SO_* in asm-generic/socket.h)",
        SOL_IP => " (see IP_* in linux/in.h)",
        SOL_IPV6 => " (see IPV6_* in linux/in6.h)",
        SOL_TCP => " (see TCP_* in linux/tcp.h)",
        _ => "",
    };
    escape(format!("option {name} of level {level} is not simulated{header}"))
}

impl Socket {
    /// Returns the default and the possible values of an integer option.
    fn describe(&self, option: (i32, i32)) -> Outcome<(i32, Values)> {
        use Values::{Between, Buffer, Flag, ReadOnly};
        Ok(match option {
            (SOL_SOCKET, libc::SO_TYPE) => (self.kind, ReadOnly),
            (SOL_SOCKET, libc::SO_DOMAIN) => (self.family, ReadOnly),
            (SOL_SOCKET, libc::SO_ERROR) => (self.error, ReadOnly),
            (SOL_SOCKET, libc::SO_PROTOCOL) if self.is_unix() => (0, ReadOnly),
            (SOL_SOCKET, libc::SO_PROTOCOL) => {
                (if self.is_tcp() { SOL_TCP } else { SOL_UDP }, ReadOnly)
            }
            (SOL_SOCKET, libc::SO_ACCEPTCONN) => (self.is_listening().into(), ReadOnly),
            (SOL_SOCKET, libc::SO_RCVLOWAT | libc::SO_SNDLOWAT) => (1, ReadOnly),
            (SOL_SOCKET, libc::SO_INCOMING_NAPI_ID | libc::SO_INCOMING_CPU) => (0, ReadOnly),
            (SOL_SOCKET, libc::SO_RCVBUF) => {
                (if self.is_tcp() { 128 << 10 } else { BUFFER_BYTES } as i32, Buffer(2304))
            }
            (SOL_SOCKET, libc::SO_SNDBUF) => {
                (if self.is_tcp() { SEND_BUFFER_BYTES } else { BUFFER_BYTES } as i32, Buffer(4608))
            }
            _ if is_unset_flag(option) => (0, Flag),
            (SOL_TCP, libc::TCP_QUICKACK)
            | (SOL_IP, libc::IP_MULTICAST_LOOP | libc::IP_MULTICAST_ALL)
            | (SOL_IPV6, libc::IPV6_MULTICAST_LOOP | libc::IPV6_MULTICAST_ALL) => (1, Flag),
            (SOL_SOCKET, libc::SO_PRIORITY | libc::SO_MARK | libc::SO_BUSY_POLL)
            | (
                SOL_TCP,
                libc::TCP_USER_TIMEOUT
                | libc::TCP_NOTSENT_LOWAT
                | libc::TCP_FASTOPEN
                | libc::TCP_DEFER_ACCEPT,
            ) => (0, Between(0, i32::MAX)),
            (SOL_TCP, libc::TCP_KEEPIDLE) => (7200, Between(1, 32_767)),
            (SOL_TCP, libc::TCP_KEEPINTVL) => (75, Between(1, 32_767)),
            (SOL_TCP, libc::TCP_KEEPCNT) => (9, Between(1, 127)),
            (SOL_TCP, libc::TCP_SYNCNT) => (6, Between(1, 127)),
            (SOL_TCP, libc::TCP_MAXSEG) => {
                (if self.peer.is_some() { MSS as i32 } else { 536 }, Between(88, 32_767))
            }
            (SOL_IP, libc::IP_TTL) => (64, Between(1, 255)),
            (SOL_IPV6, libc::IPV6_UNICAST_HOPS) => (64, Between(0, 255)),
            (SOL_IP, libc::IP_MULTICAST_TTL) | (SOL_IPV6, libc::IPV6_MULTICAST_HOPS) => {
                (1, Between(0, 255))
            }
            (SOL_IP, libc::IP_TOS) | (SOL_IPV6, libc::IPV6_TCLASS) => (0, Between(0, 255)),
            (SOL_IP, libc::IP_MTU_DISCOVER) | (SOL_IPV6, libc::IPV6_MTU_DISCOVER) => {
                (1, Between(0, 5))
            }
            // As on an older kernel. Callers probe for these.
            (SOL_UDP, libc::UDP_SEGMENT | libc::UDP_GRO)
            | (SOL_TCP, libc::TCP_FASTOPEN_CONNECT | libc::TCP_INQ)
            | (SOL_SOCKET, libc::SO_ZEROCOPY)
            | (libc::SOL_NETLINK, _) => return errno(libc::ENOPROTOOPT),
            _ => return unknown(option),
        })
    }

    fn value(&self, option: (i32, i32)) -> Outcome<i32> {
        self.options.values.get(&option).map_or_else(|| Ok(self.describe(option)?.0), |it| Ok(*it))
    }

    /// Returns the value of an option that the kernel acts on.
    pub(super) fn setting(&self, level: i32, name: i32) -> usize {
        let Ok(value) = self.value((level, name)) else { unreachable!("option {name} is listed") };
        value as usize
    }

    fn has_level(&self, level: i32) -> bool {
        match level {
            SOL_SOCKET => true,
            SOL_TCP => self.is_tcp(),
            SOL_IPV6 => self.family == libc::AF_INET6,
            _ => !self.is_unix(),
        }
    }

    fn set(&mut self, option: (i32, i32), value: i32) -> Outcome<()> {
        if reset_value(option) == Some(value) {
            self.options.values.remove(&option);
            return Ok(());
        }
        let value = match (option, self.describe(option)?.1) {
            ((SOL_SOCKET, libc::SO_RCVLOWAT), _) if matches!(value, 0 | 1) => 1,
            ((SOL_SOCKET, libc::SO_RCVLOWAT), _) => return escape("SO_RCVLOWAT is not simulated"),
            ((SOL_IPV6, libc::IPV6_V6ONLY), _) if self.local.port() != 0 => {
                return errno(libc::EINVAL);
            }
            ((SOL_IP, libc::IP_TOS), _) => value & 0xff,
            (_, Values::Flag) => (value != 0).into(),
            (_, Values::Between(low, high)) if (low..=high).contains(&value) => value,
            (_, Values::Between(..)) => return errno(libc::EINVAL),
            (_, Values::Buffer(least)) => least.max(2 * BUFFER_MAX.min(value as u32) as i32),
            (_, Values::ReadOnly) => return errno(libc::ENOPROTOOPT),
        };
        self.options.values.insert(option, value);
        Ok(())
    }
}

impl Sys<'_> {
    pub(super) fn set_option(
        &mut self,
        fd: i32,
        option: (i32, i32),
        value: Arg,
        len: i32,
    ) -> Outcome {
        let (id, socket) = self.socket_of(fd)?;
        if !socket.has_level(option.0) {
            return errno(if socket.is_unix() { libc::EOPNOTSUPP } else { libc::ENOPROTOOPT });
        }
        match (option, len) {
            ((SOL_SOCKET, name @ (libc::SO_RCVTIMEO | libc::SO_SNDTIMEO)), 16..) => {
                let libc::timeval { tv_sec, tv_usec: us @ 0..1_000_000 } = value.read()? else {
                    return errno(libc::EDOM);
                };
                // A negative timeout expires at once.
                let ns = u64::try_from(tv_sec)
                    .map_or(1, |it| it.saturating_mul(SECOND).saturating_add(us as u64 * 1000));
                self.get(id)?.timeouts_ns[usize::from(name == libc::SO_SNDTIMEO)] = ns;
            }
            ((SOL_SOCKET, libc::SO_LINGER), 8..) => match value.read::<[i32; 2]>()? {
                [0, _] => socket.options.linger[0] = 0,
                [_, seconds] => socket.options.linger = [1, seconds],
            },
            ((SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO | libc::SO_LINGER), _) => {
                return errno(libc::EINVAL);
            }
            (_, 4..) => socket.set(option, value.read()?)?,
            ((SOL_IP, _), 1..) => socket.set(option, value.read::<u8>()?.into())?,
            _ => return socket.describe(option).and(errno(libc::EINVAL)),
        }
        self.apply_tcp_options(id)?;
        self.refresh(id);
        Ok(0)
    }

    pub(super) fn option(
        &mut self,
        fd: i32,
        option: (i32, i32),
        [buffer, len]: [Arg; 2],
    ) -> Outcome {
        let (id, socket) = self.socket_of(fd)?;
        let Ok(room) = usize::try_from(len.read::<i32>()?) else { return errno(libc::EINVAL) };
        let mut bytes = match option {
            (level, _) if !socket.has_level(level) => return errno(libc::EOPNOTSUPP),
            (SOL_SOCKET, name @ (libc::SO_RCVTIMEO | libc::SO_SNDTIMEO)) => {
                let time =
                    timeval(self.get(id)?.timeouts_ns[usize::from(name == libc::SO_SNDTIMEO)]);
                [time.tv_sec, time.tv_usec].map(i64::to_ne_bytes).concat()
            }
            (SOL_SOCKET, libc::SO_LINGER) => socket.options.linger.map(i32::to_ne_bytes).concat(),
            (SOL_SOCKET, libc::SO_PEERCRED) => {
                socket.unix.peer.credentials.map(u32::to_ne_bytes).concat()
            }
            (SOL_SOCKET, libc::SO_ERROR) => {
                std::mem::take(&mut socket.error).to_ne_bytes().to_vec()
            }
            _ => socket.value(option)?.to_ne_bytes().to_vec(),
        };
        self.refresh(id);
        bytes.truncate(room);
        buffer.write_bytes(&bytes)?;
        len.write(bytes.len() as u32)?;
        Ok(0)
    }
}
