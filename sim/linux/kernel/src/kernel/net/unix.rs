//! The names of Unix sockets, in the file system or abstract, and the connections that are made through them.

use std::collections::{BTreeSet, VecDeque};

use super::address::write_encoded;
use super::socket::{Socket, State};
use crate::kernel::descriptor::{CREATION_FLAGS, DescriptorKind, ObjectId};
use crate::kernel::fs::Node;
use crate::kernel::io::{Buffers, Direction};
use crate::kernel::poll::{READABLE, WRITABLE};
use crate::kernel::scheduler::{Deadline, Wait};
use crate::kernel::{Kernel, Outcome, Sys, errno};
use crate::outcome::Event;
use crate::raw::Arg;

const FAMILY: [u8; 2] = (libc::AF_UNIX as u16).to_ne_bytes();

/// What a socket is found by. A file may be renamed or linked, so its path does not count.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::kernel) enum UnixName {
    File(Node),
    /// Each type of socket has its own abstract names.
    Abstract(Vec<u8>, i32),
}

#[derive(Clone, Default)]
pub(super) struct Identity {
    /// The `sun_path` that it was bound with, or nothing.
    pub(super) name: Vec<u8>,
    /// Its process, user and group.
    pub(super) credentials: [u32; 3],
}

#[derive(Default)]
pub(super) struct Unix {
    pub(super) own: Identity,
    pub(super) peer: Identity,
    key: Option<UnixName>,
    /// The name of the sender of each message in the inbox.
    pub(super) senders: VecDeque<Vec<u8>>,
    /// The sockets that have found the inbox full.
    pub(super) writers: BTreeSet<ObjectId>,
}

/// Reads a `sun_path`. A path gets exactly one null at its end.
fn read_name([address, len]: [Arg; 2]) -> Outcome<Vec<u8>> {
    let mut bytes = Vec::new();
    if (FAMILY.len()..=size_of::<libc::sockaddr_un>()).contains(&(len.int() as usize)) {
        address.read_into(len.int() as usize, &mut bytes)?;
    }
    match bytes.strip_prefix(&FAMILY) {
        Some(name @ ([] | [0, ..])) => Ok(name.to_vec()),
        Some(path) => Ok(path.iter().copied().take_while(|byte| *byte != 0).chain([0]).collect()),
        None => errno(libc::EINVAL),
    }
}

pub(super) fn write_name(name: &[u8], buffer: [Arg; 2]) -> Outcome {
    write_encoded(&[&FAMILY, name].concat(), buffer)
}

impl Kernel {
    pub(super) fn release_name(&mut self, id: ObjectId, socket: &Socket) {
        if let (Some(key), Some(machine)) =
            (&socket.unix.key, self.machines.get_mut(&socket.owner.host))
            && machine.unix_names.get(key) == Some(&id)
        {
            machine.unix_names.remove(key);
        }
        for writer in &socket.unix.writers {
            self.refresh_with_edge(*writer, WRITABLE);
        }
    }

    /// Resets the connections that a closed listener had not yet given to its process.
    pub(super) fn reset_waiting(&mut self, id: ObjectId, waiting: VecDeque<ObjectId>) {
        for end in waiting {
            let client = self.pair_peer(end);
            self.release(end);
            if let Some(client) = client {
                self.close_pair(client, true);
            }
        }
        self.wake_all(Wait::Object(id));
    }

    /// Wakes the sockets that wait for room in an inbox. Its `peer` notices by itself.
    pub(super) fn wake_writers(&mut self, id: ObjectId, peer: Option<ObjectId>) {
        let writers = self.socket(id).map(|it| std::mem::take(&mut it.unix.writers));
        for writer in writers.unwrap_or_default().into_iter().filter(|it| Some(*it) != peer) {
            self.refresh_with_edge(writer, WRITABLE);
        }
    }
}

impl Sys<'_> {
    pub(super) fn unix_socket(&self, kind: i32, state: State) -> Socket {
        let mut socket = Socket::new(self.process().socket_owner, libc::AF_UNIX, kind, state);
        let [user, group] = self.credentials().effective();
        socket.unix.own.credentials = [self.pid() as u32, user, group];
        socket
    }

    pub(super) fn create_unix(&mut self, flags: i32, protocol: i32) -> Outcome {
        let (kind, state) = match (flags & !CREATION_FLAGS, protocol) {
            (kind @ (libc::SOCK_STREAM | libc::SOCK_SEQPACKET), 0 | libc::PF_UNIX) => {
                (kind, State::New)
            }
            (libc::SOCK_DGRAM | libc::SOCK_RAW, 0 | libc::PF_UNIX) => {
                (libc::SOCK_DGRAM, State::Paired(None))
            }
            (_, 0 | libc::PF_UNIX) => return errno(libc::ESOCKTNOSUPPORT),
            _ => return errno(libc::EPROTONOSUPPORT),
        };
        self.add_socket(self.unix_socket(kind, state), flags)
    }

    pub(super) fn bind_unix(&mut self, id: ObjectId, address: [Arg; 2]) -> Outcome {
        let (mut name, socket) = (read_name(address)?, self.socket(id)?);
        let kind = socket.kind;
        if socket.unix.key.is_some() {
            return errno(libc::EINVAL);
        }
        if name.is_empty() {
            name = format!("\0{id:05x}").into();
        }
        let key = match &name[..] {
            [1..=u8::MAX, ..] => UnixName::File(self.create_socket_file(&name[..name.len() - 1])?),
            _ => UnixName::Abstract(name.clone(), kind),
        };
        if self.machine().unix_names.contains_key(&key) {
            return errno(libc::EADDRINUSE);
        }
        let unix = &mut self.socket(id)?.unix;
        (unix.own.name, unix.key) = (name, Some(key.clone()));
        self.machine().unix_names.insert(key, id);
        Ok(0)
    }

    /// Returns the socket that has a name, if it has the same type as socket `id`.
    fn find_by_name(&mut self, id: ObjectId, address: [Arg; 2]) -> Outcome<ObjectId> {
        let (name, kind) = (read_name(address)?, self.socket(id)?.kind);
        let key = match &name[..] {
            [] => return errno(libc::EINVAL),
            [0, ..] => UnixName::Abstract(name, kind),
            path => UnixName::File(self.find_socket_file(&path[..path.len() - 1])?),
        };
        let Some(&found) = self.machine().unix_names.get(&key) else {
            return errno(libc::ECONNREFUSED);
        };
        if self.socket(found)?.kind == kind { Ok(found) } else { errno(libc::EPROTOTYPE) }
    }

    pub(super) fn listen_unix(&mut self, id: ObjectId, backlog: usize) -> Outcome {
        let socket = self.socket(id)?;
        match &mut socket.state {
            State::Accepting { backlog: old, .. } => *old = backlog,
            State::New if socket.unix.key.is_some() => {
                socket.state = State::Accepting { backlog, waiting: VecDeque::new() };
            }
            _ if socket.kind == libc::SOCK_DGRAM => return errno(libc::EOPNOTSUPP),
            _ => return errno(libc::EINVAL),
        }
        self.refresh(id);
        Ok(0)
    }

    pub(super) fn connect_unix(&mut self, id: ObjectId, address: [Arg; 2]) -> Outcome {
        loop {
            let (target, blocks) = (self.find_by_name(id, address)?, self.get(id)?.blocks());
            let is_new = matches!(self.socket(id)?.state, State::New);
            let Socket { kind, state, unix, .. } = self.socket(target)?;
            let (kind, identity) = (*kind, unix.own.clone());
            let peer = match state {
                _ if kind == libc::SOCK_DGRAM => target,
                State::Accepting { .. } if !is_new => return errno(libc::EISCONN),
                State::Accepting { backlog, waiting } if waiting.len() <= *backlog => {
                    self.add_waiting(target, id)?
                }
                State::Accepting { .. } if !blocks => return errno(libc::EAGAIN),
                State::Accepting { .. } => {
                    self.wait_or_restart(Wait::Object(target), Deadline::Never)?;
                    continue;
                }
                _ => return errno(libc::ECONNREFUSED),
            };
            let socket = self.socket(id)?;
            (socket.state, socket.peer, socket.unix.peer) =
                (State::Paired(Some(peer)), Some(socket.local), identity);
            self.refresh(id);
            return Ok(0);
        }
    }

    /// Creates the end of a connection from `client` that a listener will accept.
    fn add_waiting(&mut self, listener: ObjectId, client: ObjectId) -> Outcome<ObjectId> {
        let (process, kind) = (self.get(listener)?.process, self.socket(listener)?.kind);
        let mut socket = self.unix_socket(kind, State::Paired(Some(client)));
        socket.peer = Some(socket.local);
        socket.unix.peer =
            Identity { name: self.socket(client)?.unix.own.name.clone(), ..socket.unix.own };
        socket.unix.own = self.socket(listener)?.unix.own.clone();
        let end = self.hold(DescriptorKind::Socket(Box::new(socket)), process, libc::O_RDWR);
        if let State::Accepting { waiting, .. } = &mut self.socket(listener)?.state {
            waiting.push_back(end);
        }
        self.refresh_with_edge(listener, READABLE);
        Ok(end)
    }

    pub(super) fn accept_unix(
        &mut self,
        listener: ObjectId,
        address: [Arg; 2],
        flags: i32,
    ) -> Outcome {
        let end = self.blocking(listener, Direction::In, 0, |sys| {
            sys.check_descriptor_limit()?;
            match sys.socket(listener)? {
                Socket { state: State::Accepting { waiting, .. }, .. }
                    if flags & !CREATION_FLAGS == 0 =>
                {
                    waiting.pop_front().map_or_else(|| errno(libc::EAGAIN), Ok)
                }
                Socket { kind: libc::SOCK_DGRAM, .. } => errno(libc::EOPNOTSUPP),
                _ => errno(libc::EINVAL),
            }
        })?;
        self.wake_all(Wait::Object(listener));
        self.tell(Event::ConnectionAccepted);
        let fd = self.add_held(end, flags)?;
        write_name(&self.socket(end)?.unix.peer.name, address).and(Ok(fd))
    }

    pub(super) fn send_to_name(
        &mut self,
        id: ObjectId,
        buffers: &Buffers,
        flags: i32,
        address: [Arg; 2],
    ) -> Outcome {
        match self.socket(id)? {
            Socket { kind: libc::SOCK_DGRAM, .. } => {
                self.blocking(id, Direction::Out, flags, |sys| {
                    let target = sys.find_by_name(id, address)?;
                    sys.write_to(id, target, buffers, 0)
                })
            }
            Socket { peer: Some(_), .. } => errno(libc::EISCONN),
            _ => errno(libc::EOPNOTSUPP),
        }
    }
}
