//! Sockets: TCP and UDP on the simulated network, Unix sockets, and netlink for the list of interfaces.
//!
//! Each protocol moves what has arrived into its socket's inbox, so that all of them share the code that receives.

mod address;
mod bridge;
mod catch_up;
mod connect;
mod inbox;
mod interfaces;
mod lifecycle;
mod listing;
mod message;
mod netlink;
mod options;
mod pair;
mod ports;
mod segments;
mod socket;
mod tables;
mod tcp;
mod transfer;
mod udp;
mod unix;

use super::io::Buffers;
use super::{Outcome, Sys};
use crate::raw::Call;
pub use address::resolve;
pub(super) use ports::Ports;
pub(super) use segments::Segmenter;
pub(super) use socket::Socket;
pub(super) use unix::UnixName;

impl Sys<'_> {
    #[allow(
        clippy::many_single_char_names,
        reason = "the six arguments mean something else in each call"
    )]
    pub(super) fn socket_call(
        &mut self,
        Call { number, args: [a, b, c, d, e, f] }: Call,
    ) -> Option<Outcome> {
        let fd = a.int();
        Some(match number {
            libc::SYS_socket => self.create_socket(a.int(), b.int(), c.int()),
            libc::SYS_socketpair => self.socketpair(a.int(), b.int(), d),
            libc::SYS_bind => self.bind(fd, [b, c]),
            libc::SYS_listen => self.listen(fd, b.int()),
            libc::SYS_accept => self.accept(fd, [b, c], 0),
            libc::SYS_accept4 => self.accept(fd, [b, c], d.int()),
            libc::SYS_connect => self.connect(fd, [b, c]),
            libc::SYS_shutdown => self.shutdown(fd, b.int()),
            libc::SYS_getsockname => self.socket_name(fd, [b, c], false),
            libc::SYS_getpeername => self.socket_name(fd, [b, c], true),
            libc::SYS_setsockopt => self.set_option(fd, (b.int(), c.int()), d, e.int()),
            libc::SYS_getsockopt => self.option(fd, (b.int(), c.int()), [d, e]),
            libc::SYS_sendto => {
                Buffers::one(b, c).and_then(|it| self.send(fd, &it, d.int(), [e, f]))
            }
            libc::SYS_recvfrom => self.receive(fd, &Buffers::clamped(b, c), d.int(), [e, f]),
            libc::SYS_sendmsg => self.send_message(fd, b, c.int()),
            libc::SYS_recvmsg => self.receive_message(fd, b, c.int()),
            libc::SYS_sendmmsg => self.send_messages(fd, [b, c], d.int()),
            libc::SYS_recvmmsg => self.receive_messages(fd, [b, c], d.int(), e),
            _ => return None,
        })
    }
}
