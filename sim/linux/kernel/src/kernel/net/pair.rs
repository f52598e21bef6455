//! Unix sockets that are connected, for streams or for messages.

use super::socket::{Socket, State};
use crate::kernel::descriptor::{CREATION_FLAGS, ObjectId};
use crate::kernel::io::Buffers;
use crate::kernel::poll::READABLE;
use crate::kernel::{Kernel, Outcome, Sys, errno};
use crate::raw::Arg;

impl Kernel {
    pub(in crate::kernel) fn pair_peer(&mut self, id: ObjectId) -> Option<ObjectId> {
        if let State::Paired(peer) = self.socket(id).ok()?.state { peer } else { None }
    }

    pub(super) fn pair_events(&mut self, id: ObjectId) -> Outcome<u32> {
        let peer = self.pair_peer(id).and_then(|peer| self.socket(peer).ok());
        let used = peer.map_or(0, |peer| peer.inbox.memory());
        let socket = self.socket(id)?;
        // Linux wakes a writer only when three quarters are free.
        Ok(socket.events(4 * used <= socket.setting(libc::SOL_SOCKET, libc::SO_SNDBUF)))
    }

    /// Tells `id` that its peer is closed.
    pub(super) fn close_pair(&mut self, id: ObjectId, had_unread: bool) {
        let Ok(socket) = self.socket(id) else { return };
        socket.state = State::Paired(None);
        if socket.kind != libc::SOCK_DGRAM {
            (socket.is_read_shut, socket.is_write_shut) = (true, true);
            socket.error = libc::ECONNRESET * i32::from(had_unread);
        }
        self.refresh(id);
    }

    pub(super) fn write_pair(&mut self, id: ObjectId, buffers: &Buffers, start: usize) -> Outcome {
        let peer = self.pair_peer(id).filter(|peer| self.objects.contains_key(peer));
        let socket = self.socket(id)?;
        let Some(peer) = peer else {
            let error =
                if socket.peer.take().is_some() { libc::ECONNREFUSED } else { libc::ENOTCONN };
            socket.unix.senders.clear();
            std::mem::take(&mut socket.inbox).into_rights().for_each(|object| self.release(object));
            return errno(error);
        };
        self.write_to(id, peer, buffers, start)
    }

    pub(super) fn write_to(
        &mut self,
        id: ObjectId,
        peer_id: ObjectId,
        buffers: &Buffers,
        start: usize,
    ) -> Outcome {
        let (socket, rest) = (self.socket(id)?, buffers.len() - start);
        let (capacity, is_stream) =
            (socket.setting(libc::SOL_SOCKET, libc::SO_SNDBUF), socket.kind == libc::SOCK_STREAM);
        let sender = (!is_stream).then(|| socket.unix.own.name.clone());
        let peer = self.socket(peer_id)?;
        let len = match capacity.saturating_sub(peer.inbox.memory()) {
            _ if peer.is_read_shut => return errno(libc::EPIPE),
            _ if is_stream && rest == 0 => return Ok(0),
            _ if !is_stream && capacity < rest => return errno(libc::EMSGSIZE),
            0 => {
                peer.unix.writers.insert(id);
                return errno(libc::EAGAIN);
            }
            room if is_stream => rest.min(room.max(libc::PIPE_BUF)),
            _ => rest,
        };
        peer.inbox.push(buffers.gather_range(start..start + len)?, None);
        peer.unix.senders.extend(sender);
        if start == 0 && !buffers.rights.is_empty() {
            peer.inbox.attach(buffers.rights.clone());
            self.retain_all(&buffers.rights);
        }
        self.refresh_with_edge(peer_id, READABLE);
        Ok(len)
    }
}

impl Sys<'_> {
    pub(super) fn socketpair(&mut self, family: i32, flags: i32, descriptors: Arg) -> Outcome {
        match (family, flags & !CREATION_FLAGS) {
            (libc::AF_UNIX, libc::SOCK_STREAM | libc::SOCK_DGRAM | libc::SOCK_SEQPACKET) => {
                descriptors.write(self.add_pair(flags)?)?;
            }
            (libc::AF_UNIX, _) => return errno(libc::ESOCKTNOSUPPORT),
            _ => return errno(libc::EOPNOTSUPP),
        }
        Ok(0)
    }

    /// Returns whether two descriptors are the ends of a non-blocking pair that another process has created.
    pub fn is_foreign_pair(&mut self, ends: [i32; 2]) -> bool {
        let [Ok(first), Ok(second)] = ends.map(|fd| self.object(fd)) else { return false };
        let object = &self.objects[&first];
        object.process != self.process_id()
            && !object.blocks()
            && self.pair_peer(first) == Some(second)
    }

    /// Creates a pair of the type that `flags` includes.
    pub fn add_pair(&mut self, flags: i32) -> Outcome<[i32; 2]> {
        self.add_two(|sys, peer, _| {
            let mut socket = sys.unix_socket(flags & !CREATION_FLAGS, State::Paired(Some(peer)));
            socket.unix.peer = socket.unix.own.clone();
            sys.add_socket(Socket { peer: Some(socket.local), ..socket }, flags)
        })
    }
}
