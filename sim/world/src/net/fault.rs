//! Network faults and the counters that record their effects.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::link::{Hold, Link};
use super::{EndId, Network};
use crate::host::Host;
use crate::sabotaged;
use crate::stream::{FaultId, Latency, TimeKeyedRng};
use crate::trace::Kind;

/// A fault on one direction of a link. Several can be active at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkFault {
    /// All segments are dropped. After healing, data and FINs are resent at the next retransmission timeout; RSTs are
    /// lost permanently.
    Cut,
    /// All segments are held back, then delivered immediately on healing.
    Clog,
    /// The link uses this latency instead of its normal one.
    Slow(Latency),
    /// Segments are dropped at random and resent after the retransmission timeout.
    Loss {
        /// Probability per segment, in parts per million.
        ppm: u32,
    },
    /// Bandwidth is limited, so segments queue.
    Bandwidth {
        /// The limit, in bytes per second.
        bytes_per_s: u64,
    },
    /// One bit of a segment is flipped without the TCP checksum detecting it.
    Corrupt {
        /// Probability per segment, in parts per million.
        ppm: u32,
    },
    /// A peer message is delivered twice.
    Duplicate {
        /// Probability per message, in parts per million.
        ppm: u32,
    },
    /// A peer message is overtaken by the next one.
    Reorder {
        /// Probability per message, in parts per million.
        ppm: u32,
    },
    /// New connections are refused.
    RefuseConnect,
    /// New connections hang.
    HangConnect,
    /// The receiver stops reading, so data accumulates in its socket buffer.
    Unread,
}

impl LinkFault {
    /// Returns how blocked data resumes after healing, or `None` if this fault does not block connections.
    pub(super) fn holds(&self) -> Option<Hold> {
        match self {
            LinkFault::Cut => Some(Hold::UntilRetransmitted),
            LinkFault::Clog => Some(Hold::UntilHealed),
            _ => None,
        }
    }

    /// Returns how delayed data resumes after healing, or `None` if this fault leaves no long delays behind.
    fn delays(&self) -> Option<Hold> {
        match self {
            LinkFault::Loss { .. } => Some(Hold::UntilRetransmitted),
            LinkFault::Bandwidth { .. } => Some(Hold::UntilHealed),
            _ => None,
        }
    }
}

/// How a live connection is reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reset {
    /// Both ends see the reset immediately.
    Both,
    /// Only the first host's end is reset. The other end gets a RST when it next sends.
    HalfOpen,
    /// All further traffic is dropped in both directions, and neither end is notified.
    Silent,
}

/// Counters for the effects of one network fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetEffect {
    /// Bytes held back by a cut or clogged link.
    pub bytes_held: u64,
    /// The part of `bytes_held` sent to the lower-numbered host. Shows whether both directions were affected.
    pub bytes_held_down: u64,
    /// Bytes delivered with added latency.
    pub bytes_delayed: u64,
    /// Total added latency (ns).
    pub delay_ns: u64,
    /// Segments lost (and sent again).
    pub segments_lost: u64,
    /// Bytes that queued for bandwidth.
    pub bytes_queued: u64,
    /// Bits flipped.
    pub bits_flipped: u64,
    /// Connections reset.
    pub connections_reset: u64,
    /// Connections aborted by the TCP user timeout.
    pub connections_timed_out: u64,
    /// New connections refused.
    pub dials_refused: u64,
    /// Connection attempts whose SYN or reply was dropped.
    pub dials_hung: u64,
    /// Peer messages delivered twice.
    pub messages_duplicated: u64,
    /// Peer messages overtaken by a later one.
    pub messages_reordered: u64,
    /// Reads that were blocked although data had arrived.
    pub reads_refused: u64,
}

impl NetEffect {
    /// Returns how much traffic a cut has blocked. A program that connects for each request has no bytes to hold.
    pub fn blocked(self) -> u64 {
        self.bytes_held + self.dials_hung
    }

    pub(super) fn add(&mut self, more: &NetEffect) {
        self.bytes_held += more.bytes_held;
        self.bytes_held_down += more.bytes_held_down;
        self.bytes_delayed += more.bytes_delayed;
        self.delay_ns += more.delay_ns;
        self.segments_lost += more.segments_lost;
        self.bytes_queued += more.bytes_queued;
        self.bits_flipped += more.bits_flipped;
        self.connections_reset += more.connections_reset;
        self.connections_timed_out += more.connections_timed_out;
        self.dials_refused += more.dials_refused;
        self.dials_hung += more.dials_hung;
        self.messages_duplicated += more.messages_duplicated;
        self.messages_reordered += more.messages_reordered;
        self.reads_refused += more.reads_refused;
    }
}

/// An active link fault.
#[derive(Debug)]
pub(super) struct Injected {
    pub(super) id: FaultId,
    pub(super) fault: LinkFault,
    pub(super) dice: TimeKeyedRng,
}

impl Network {
    /// Injects `fault` into the link direction `from` → `to`.
    pub fn inject(&mut self, now_ns: u64, id: FaultId, from: Host, to: Host, fault: LinkFault) {
        self.trace.record(
            now_ns,
            None,
            Kind::Fault,
            format_args!("inject {} {from}->{to} {fault:?}", id.0),
        );
        self.effects.entry(id).or_default();
        let entity = from.number() << 16 | to.number();
        let dice = self.streams.dice("net fault", entity, u64::from(id.0));
        self.link(from, to).faults.push(Injected { id, fault, dice });
        if fault.holds().is_some() {
            for end in self.ends_between(from, to) {
                self.pull_back(now_ns, end);
                if !sabotaged!("a cut loses no acknowledgement") {
                    self.lose_acks(now_ns, end);
                }
            }
        }
    }

    /// Removes fault `id` from all links.
    pub fn heal(&mut self, now_ns: u64, id: FaultId) {
        self.trace.record(now_ns, None, Kind::Fault, format_args!("heal {}", id.0));
        let (mut healed, mut late, mut unread) = (Vec::new(), Vec::new(), Vec::new());
        for (&(from, to), link) in &mut self.links {
            let reads_again = |f: &Injected| f.id == id && f.fault == LinkFault::Unread;
            unread.extend(link.faults.iter().any(reads_again).then_some((from, to)));
            let mut own = link.faults.iter().filter(|f| f.id == id);
            let hold = own.clone().find_map(|f| f.fault.holds());
            late.extend(own.find_map(|f| f.fault.delays()).map(|hold| (from, to, hold)));
            link.faults.retain(|fault| fault.id != id);
            link.empty_queue(now_ns);
            healed.extend(hold.map(|hold| (from, to, hold)));
        }
        for (from, to, hold) in late {
            for end in self.ends_between(from, to) {
                self.resend_now(now_ns, end, hold);
            }
        }
        for (from, to) in unread {
            for end in self.ends_between(to, from) {
                self.wake(end);
            }
        }
        for (from, to, hold) in healed {
            for end in self.ends_between(from, to) {
                self.resume(now_ns, end, hold);
                self.resume(now_ns, end.peer(), Hold::UntilRetransmitted);
            }
        }
    }

    /// Returns the effects of fault `id` so far.
    pub fn effect(&self, id: FaultId) -> NetEffect {
        self.effects.get(&id).copied().unwrap_or_default()
    }

    pub(super) fn credit(&mut self, id: FaultId, add: impl FnOnce(&mut NetEffect)) {
        add(self.effects.entry(id).or_default());
    }

    /// Resets the live connections between two hosts and returns their number.
    pub fn reset(&mut self, now_ns: u64, id: FaultId, a: Host, b: Host, how: Reset) -> u64 {
        self.trace.record(
            now_ns,
            None,
            Kind::Fault,
            format_args!("reset {} {a}-{b} {how:?}", id.0),
        );
        let ends: Vec<EndId> =
            self.ends_between(a, b).into_iter().filter(|end| self.is_live(*end)).collect();
        let count = ends.len() as u64;
        self.credit(id, |effect| effect.connections_reset += count);
        for end in ends {
            match how {
                Reset::Both => {
                    self.abort(end, std::io::ErrorKind::ConnectionReset);
                    self.abort(end.peer(), std::io::ErrorKind::ConnectionReset);
                }
                Reset::HalfOpen => self.abort(end, std::io::ErrorKind::ConnectionReset),
                Reset::Silent => self.silence(now_ns, end, id),
            }
        }
        count
    }

    /// Applies duplication and reordering faults to a peer message. Returns the messages to write now, in order.
    pub fn peer_message(
        &mut self,
        now_ns: u64,
        from: Host,
        to: Host,
        message: Bytes,
    ) -> Vec<Bytes> {
        let link = self.link(from, to);
        let mut messages = vec![message];
        let mut duplicated = None;
        let mut held_back = None;
        for fault in &mut link.faults {
            match fault.fault {
                LinkFault::Duplicate { ppm } if fault.dice.at(now_ns).chance(ppm) => {
                    duplicated = Some(fault.id);
                }
                LinkFault::Reorder { ppm } if fault.dice.at(now_ns).chance(ppm) => {
                    held_back = Some(fault.id);
                }
                _ => {}
            }
        }
        if let Some(id) = duplicated {
            messages.push(messages[0].clone());
            self.credit(id, |effect| effect.messages_duplicated += 1);
        }
        let link = self.link(from, to);
        match (link.held_message.take(), held_back) {
            (Some((id, earlier)), _) => {
                messages.push(earlier);
                self.credit(id, |effect| effect.messages_reordered += 1);
            }
            (None, Some(id)) => link.held_message = Some((id, messages.remove(0))),
            (None, None) => {}
        }
        messages
    }
}

impl Link {
    /// Returns the faults that currently block this link.
    pub(super) fn holding(&self) -> impl Iterator<Item = FaultId> {
        self.faults.iter().filter(|fault| fault.fault.holds().is_some()).map(|fault| fault.id)
    }

    /// Returns whether any fault currently blocks this link.
    pub(super) fn is_held(&self) -> bool {
        self.holding().next().is_some()
    }
}
