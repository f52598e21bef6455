//! Simulated TCP connections: two ends, each with an ordered queue of incoming segments and their arrival times.

use std::collections::VecDeque;
use std::io::{ErrorKind, IoSlice};
use std::task::Waker;

use bytes::Bytes;

use super::fault::{Injected, LinkFault};
use super::{NetConfig, Network};
use crate::host::Host;
use crate::stream::FaultId;
use crate::trace::{Event, Kind};

/// Identifies one end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndId {
    pub(super) connection: u64,
    /// 0 for the dialing end, 1 for the accepting end.
    pub(super) side: u8,
}

impl EndId {
    /// Returns the other end of the connection.
    #[must_use]
    pub fn peer(self) -> EndId {
        EndId { side: 1 - self.side, ..self }
    }
}

/// The result of reading from a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Read {
    /// The bytes that were read.
    Bytes(Bytes),
    /// End of stream: the other end has shut down its write side.
    End,
    /// The connection is broken.
    Failed(ErrorKind),
    /// No data yet. The waker is registered; poll again no later than this time (ns), if given.
    Wait(Option<u64>),
}

/// The result of writing to a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Write {
    /// The number of bytes accepted.
    Taken(usize),
    /// The connection is broken.
    Failed(ErrorKind),
    /// The send window is full. The waker is registered; poll again no later than this time (ns), if given.
    Wait(Option<u64>),
}

/// The payload of a TCP segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Payload {
    Bytes(Bytes),
    Fin,
    Reset,
}

#[derive(Debug)]
pub(super) struct Segment {
    pub(super) at_ns: u64,
    pub(super) payload: Payload,
}

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) ends: [End; 2],
    /// The fault that silently drops all traffic on this connection, if any.
    pub(super) silenced: Option<FaultId>,
}

/// One end of a connection, with its incoming segments and the outgoing ones that await retransmission.
#[derive(Debug)]
pub(super) struct End {
    pub(super) host: Host,
    pub(super) arrivals: VecDeque<Segment>,
    pub(super) last_arrival_ns: u64,
    /// Bytes sent that the other end has not read.
    pub(super) in_flight: usize,
    /// Outgoing segments that could not be delivered, in order.
    pub(super) held: VecDeque<Payload>,
    /// Time since which sent data has been unacknowledged (ns).
    pub(super) unacked_since_ns: Option<u64>,
    /// How long sent data may stay unacknowledged (ns).
    pub(super) user_timeout_ns: u64,
    /// The faults that blocked this end's data. A timeout is attributed to them.
    pub(super) held_by: Vec<FaultId>,
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
    pub(super) error: Option<ErrorKind>,
    /// The other end's FIN was read.
    pub(super) finished: bool,
    /// A FIN was sent.
    pub(super) shut: bool,
    /// Whether the application has closed the socket.
    pub(super) closed: bool,
    /// Whether the kernel has discarded the socket's state, after a reset or timeout.
    pub(super) gone: bool,
}

impl End {
    fn new(host: Host, user_timeout_ns: u64) -> End {
        End {
            host,
            arrivals: VecDeque::new(),
            last_arrival_ns: 0,
            in_flight: 0,
            held: VecDeque::new(),
            unacked_since_ns: None,
            user_timeout_ns,
            held_by: Vec::new(),
            reader: None,
            writer: None,
            error: None,
            finished: false,
            shut: false,
            closed: false,
            gone: false,
        }
    }

    pub(super) fn timeout_at_ns(&self) -> Option<u64> {
        self.unacked_since_ns.map(|since_ns| since_ns + self.user_timeout_ns)
    }

    /// Returns the time of this end's next segment arrival or timeout.
    fn next_event_ns(&self) -> Option<u64> {
        let timeout_ns = self.timeout_at_ns();
        let arrival_ns = self.arrivals.front().map(|segment| segment.at_ns);
        [timeout_ns, arrival_ns].into_iter().flatten().min()
    }
}

impl Network {
    pub(super) fn open(&mut self, dialler: Host, acceptor: Host) -> EndId {
        let ends = [dialler, acceptor].map(|host| End::new(host, self.config.user_timeout_ns));
        let connection = self.connections.add(Connection { ends, silenced: None });
        EndId { connection, side: 0 }
    }

    pub(super) fn end(&mut self, id: EndId) -> Option<&mut End> {
        self.connections
            .get_mut(id.connection)
            .map(|connection| &mut connection.ends[usize::from(id.side)])
    }

    /// Returns both ends of the connection, with `id` first.
    pub(super) fn pair(&mut self, id: EndId) -> Option<(&mut End, &mut End)> {
        let [dialler, acceptor] = &mut self.connections.get_mut(id.connection)?.ends;
        Some(if id.side == 0 { (dialler, acceptor) } else { (acceptor, dialler) })
    }

    /// Returns the ends on host `from` of all connections with host `to`.
    pub(super) fn ends_between(&self, from: Host, to: Host) -> Vec<EndId> {
        self.select(|here, there| here == from && there == to)
    }

    /// Returns all connection ends on `host`.
    pub(super) fn ends_of(&self, host: Host) -> Vec<EndId> {
        self.select(|here, _| here == host)
    }

    fn select(&self, wanted: impl Fn(Host, Host) -> bool) -> Vec<EndId> {
        let mut found = Vec::new();
        for (connection, Connection { ends: [dialler, acceptor], .. }) in self.connections.iter() {
            if wanted(dialler.host, acceptor.host) {
                found.push(EndId { connection, side: 0 });
            }
            if wanted(acceptor.host, dialler.host) {
                found.push(EndId { connection, side: 1 });
            }
        }
        found
    }

    /// Returns whether this end is neither closed nor broken.
    pub(super) fn is_live(&mut self, id: EndId) -> bool {
        self.end(id).is_some_and(|end| !end.closed && !end.gone)
    }

    /// Reads up to `limit` bytes that have arrived.
    pub fn read(&mut self, now_ns: u64, id: EndId, limit: usize, waker: &Waker) -> Read {
        self.expire(now_ns, id);
        let Some((end, peer)) = self.pair(id) else {
            return Read::Failed(ErrorKind::ConnectionReset);
        };
        if let Some(kind) = end.error {
            return Read::Failed(kind);
        }
        if end.finished {
            return Read::End;
        }
        let (here, there) = (end.host, peer.host);
        let has_bytes = end.arrivals.front().is_some_and(|segment| segment.at_ns <= now_ns);
        if has_bytes && let Some(fault) = self.unread_by(there, here) {
            self.credit(fault, |effect| effect.reads_refused += 1);
            if let Some(end) = self.end(id) {
                keep(&mut end.reader, waker);
            }
            return Read::Wait(None);
        }
        let Some((end, peer)) = self.pair(id) else {
            return Read::Failed(ErrorKind::ConnectionReset);
        };
        match end.arrivals.front_mut() {
            Some(segment) if segment.at_ns <= now_ns => match &mut segment.payload {
                Payload::Bytes(bytes) => {
                    let is_all = bytes.len() <= limit;
                    let taken = if is_all { std::mem::take(bytes) } else { bytes.split_to(limit) };
                    if bytes.is_empty() {
                        end.arrivals.pop_front();
                    }
                    assert!(
                        taken.len() <= peer.in_flight,
                        "read {} bytes, but only {} were in flight",
                        taken.len(),
                        peer.in_flight
                    );
                    peer.in_flight -= taken.len();
                    let (member, writer) = (end.host.member(), peer.writer.take());
                    self.wakes.extend(writer);
                    self.link(there, here).heard_ns = now_ns;
                    self.note(now_ns, member, "rx", id, taken.len());
                    Read::Bytes(taken)
                }
                Payload::Fin => {
                    end.arrivals.pop_front();
                    end.finished = true;
                    let member = end.host.member();
                    self.note(now_ns, member, "end", id, 0);
                    Read::End
                }
                Payload::Reset => {
                    self.abort(id, ErrorKind::ConnectionReset);
                    Read::Failed(ErrorKind::ConnectionReset)
                }
            },
            _ => {
                keep(&mut end.reader, waker);
                Read::Wait(end.next_event_ns())
            }
        }
    }

    /// Returns the fault that prevents `to` from reading data sent by `from`, if any.
    fn unread_by(&self, from: Host, to: Host) -> Option<FaultId> {
        let link = self.links.get(&(from, to))?;
        let unread = |fault: &&Injected| fault.fault == LinkFault::Unread;
        link.faults.iter().find(unread).map(|fault| fault.id)
    }

    /// Writes as many bytes as fit in the send window and in one segment.
    pub fn write(&mut self, now_ns: u64, id: EndId, parts: &[IoSlice<'_>], waker: &Waker) -> Write {
        self.expire(now_ns, id);
        let NetConfig { window, segment, .. } = self.config;
        let Some(end) = self.end(id) else { return Write::Failed(ErrorKind::BrokenPipe) };
        if let Some(kind) = end.error {
            return Write::Failed(kind);
        }
        if end.shut {
            return Write::Failed(ErrorKind::BrokenPipe);
        }
        let reset = end.arrivals.back().filter(|last| last.payload == Payload::Reset);
        if reset.is_some_and(|last| last.at_ns <= now_ns) {
            self.abort(id, ErrorKind::ConnectionReset);
            return Write::Failed(ErrorKind::ConnectionReset);
        }
        assert!(
            end.in_flight <= window,
            "{} bytes in flight exceed the window of {window}",
            end.in_flight
        );
        let len: usize = parts.iter().map(|part| part.len()).sum();
        let room = len.min(window - end.in_flight).min(segment);
        if room == 0 && len > 0 {
            let reset_ns = reset.map(|last| last.at_ns);
            let timeout_ns = end.timeout_at_ns();
            let until_ns = [reset_ns, timeout_ns].into_iter().flatten().min();
            keep(&mut end.writer, waker);
            return Write::Wait(until_ns);
        }
        end.in_flight += room;
        let member = end.host.member();
        let bytes = first_bytes(parts, room);
        let numbers = [id.connection, u64::from(id.side), room as u64];
        let event = Event { verb: "tx", numbers };
        self.trace.record_bytes(now_ns, member, Kind::Net, event, &bytes);
        self.send(now_ns, id, Payload::Bytes(bytes), 0);
        self.check_end(id);
        self.check_end(id.peer());
        Write::Taken(room)
    }

    /// Returns whether a write would make progress or fail. If not, registers `waker` for when the window opens.
    pub fn is_writable(&mut self, id: EndId, waker: &Waker) -> bool {
        let window = self.config.window;
        let Some(end) = self.end(id) else { return true };
        let is_writable = end.in_flight < window || end.error.is_some() || end.shut;
        if !is_writable {
            keep(&mut end.writer, waker);
        }
        is_writable
    }

    /// Shuts down the write side of this end by sending a FIN.
    pub fn shut(&mut self, now_ns: u64, id: EndId) {
        self.record_close(now_ns, id);
        let Some(end) = self.end(id) else { return };
        if end.shut || end.gone || end.error.is_some() {
            return;
        }
        end.shut = true;
        let member = end.host.member();
        self.note(now_ns, member, "fin", id, 0);
        self.send(now_ns, id, Payload::Fin, 0);
        self.check_end(id);
    }

    /// Closes this end. As on Linux, closing with unread data sends a RST.
    pub fn close(&mut self, now_ns: u64, id: EndId) {
        self.record_close(now_ns, id);
        let Some(end) = self.end(id) else { return };
        let unread =
            end.arrivals.iter().any(|segment| matches!(segment.payload, Payload::Bytes(_)));
        if unread && !end.gone {
            self.send_reset(now_ns, id);
            self.abort(id, ErrorKind::ConnectionAborted);
        } else {
            self.shut(now_ns, id);
        }
        if let Some(end) = self.end(id) {
            end.closed = true;
        }
        self.forget(id);
    }
}

/// Concatenates the first `len` bytes of `parts`.
fn first_bytes(parts: &[IoSlice<'_>], len: usize) -> Bytes {
    let mut bytes = Vec::with_capacity(len);
    for part in parts {
        bytes.extend_from_slice(&part[..part.len().min(len - bytes.len())]);
    }
    bytes.into()
}

/// Stores `waker` in `slot`.
pub(super) fn keep(slot: &mut Option<Waker>, waker: &Waker) {
    match slot {
        Some(kept) => kept.clone_from(waker),
        None => *slot = Some(waker.clone()),
    }
}
