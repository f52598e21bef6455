//! Lets hosts that use the network directly, without this kernel, connect to an isolated process.
//!
//! The network has its own table of listeners, by port only. Its backlog counts towards no limit.

use std::net::SocketAddr;
use std::task::Poll;

use mettle_world::host::Process;

use super::address::Route;
use super::socket::{Socket, State};
use crate::kernel::descriptor::{DescriptorKind, Object, ObjectId};
use crate::kernel::poll::{READABLE, Readiness};
use crate::kernel::{Kernel, Outcome, errno};

impl Kernel {
    /// Enters the port in the network's table while a socket accepts connections to it from other hosts.
    pub(super) fn update_bridge(&mut self, owner: Process, port: u16) {
        let process = self.running_on(owner.host);
        if process.is_none_or(|id| self.processes[id].isolation.is_none()) {
            return;
        }
        let to = SocketAddr::new(owner.host.ip(), port);
        match self.receiver(owner.host, libc::SOCK_STREAM, Route { from: to, to }) {
            Some(id) => {
                // It fails if the port is in the table already.
                let _ = self.net.with(|net, now_ns| net.listen(now_ns, owner, port));
                if let Ok(socket) = self.socket(id) {
                    socket.is_bridged = true;
                }
                self.refresh(id);
            }
            None => self.net.with(|net, now_ns| net.stop_listening(now_ns, owner, port)),
        }
    }

    pub(super) fn advance_listener(&mut self, id: ObjectId) -> Outcome<Readiness> {
        let Some(Object { kind: DescriptorKind::Socket(socket), waker, .. }) =
            self.objects.get_mut(&id)
        else {
            return errno(libc::EBADF);
        };
        let Socket { owner, local, is_bridged, state: State::Listening { waiting, .. }, .. } =
            &mut **socket
        else {
            return errno(libc::EINVAL);
        };
        let (to, mut edges) = (SocketAddr::new(owner.host.ip(), local.port()), 0);
        while *is_bridged
            && let Poll::Ready(Ok((end, from))) =
                self.net.with(|net, _| net.accept(*owner, to.port(), waker))
        {
            waiting.push_back((end, Route { from, to }));
            edges = READABLE;
        }
        Ok(Readiness { edges, ..Readiness::of(READABLE * u32::from(!waiting.is_empty())) })
    }
}
