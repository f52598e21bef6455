//! The fault state of the links between real processes: cut, delayed, throttled or refusing connections.
//!
//! All peer and client traffic passes through a relay that consults this state. As in the simulated network, a fault
//! applies to one direction of one link.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{oneshot, watch};

use crate::clock::Now;
use crate::host::Host;
use crate::net::{LinkFault, NetEffect, Reset};
use crate::stream::{FaultId, Latency, Streams, TimeKeyedRng};

/// Delay added for a lost segment: Linux's minimum retransmission timeout (ns).
const RETRANSMITTED_NS: u64 = 200_000_000;

const SECOND_NS: u64 = 1_000_000_000;

/// The links of a run. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Links {
    state: Arc<Mutex<State>>,
    /// Notified whenever a fault is injected or healed.
    changes: Arc<watch::Sender<()>>,
    now: Now,
}

#[derive(Debug)]
struct State {
    faults: Vec<Injected>,
    effects: BTreeMap<FaultId, NetEffect>,
    clients: BTreeSet<Host>,
    /// The open connections, each with its two hosts and a channel that resets it.
    live: BTreeMap<u64, (Host, Host, oneshot::Sender<Reset>)>,
    next: u64,
    dice: TimeKeyedRng,
}

#[derive(Debug)]
struct Injected {
    id: FaultId,
    from: Host,
    to: Host,
    fault: LinkFault,
}

/// The outcome of a connection attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Dial {
    Made,
    Refused,
    Hung,
}

mettle_plans::forward_links!(Links);

impl Links {
    /// Creates links without any fault.
    pub(super) fn new(streams: Streams, now: Now) -> Links {
        let state = State {
            faults: Vec::new(),
            effects: BTreeMap::new(),
            clients: BTreeSet::new(),
            live: BTreeMap::new(),
            next: 0,
            dice: streams.dice("proxy", 0, 0),
        };
        let (state, changes) = (Arc::new(Mutex::new(state)), Arc::new(watch::Sender::new(())));
        Links { state, changes, now }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Injects a fault in the direction `from` → `to`.
    pub fn inject(&self, id: FaultId, from: Host, to: Host, fault: LinkFault) {
        self.state().faults.push(Injected { id, from, to, fault });
        self.changes.send_replace(());
    }

    /// Removes the fault `id` from every link.
    pub fn heal(&self, id: FaultId) {
        self.state().faults.retain(|injected| injected.id != id);
        self.changes.send_replace(());
    }

    /// Returns the effect counters of a fault.
    pub fn effect(&self, id: FaultId) -> NetEffect {
        self.state().effects.get(&id).copied().unwrap_or_default()
    }

    /// Resets the open connections between two hosts, and returns their number.
    pub fn reset(&self, id: FaultId, a: Host, b: Host, how: Reset) -> u64 {
        let mut state = self.state();
        let between = |(one, other, _): &(Host, Host, oneshot::Sender<Reset>)| {
            (*one, *other) == (a, b) || (*one, *other) == (b, a)
        };
        let matching: Vec<u64> = state
            .live
            .iter()
            .filter(|(_, ends)| between(ends))
            .map(|(number, _)| *number)
            .collect();
        let mut hit = 0;
        for (_, _, reset) in matching.iter().filter_map(|number| state.live.remove(number)) {
            hit += u64::from(reset.send(how).is_ok());
        }
        state.effects.entry(id).or_default().connections_reset += hit;
        hit
    }

    /// Returns the registered client hosts, in ascending order.
    pub fn clients(&self) -> Vec<Host> {
        self.state().clients.iter().copied().collect()
    }

    /// Registers a client host.
    pub(super) fn introduce(&self, client: Host) {
        self.state().clients.insert(client);
    }

    /// Registers an open connection. Returns its id, and a receiver that fires if it is reset.
    pub(super) fn opened(&self, from: Host, to: Host) -> (u64, oneshot::Receiver<Reset>) {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.state();
        state.next += 1;
        let number = state.next;
        state.live.insert(number, (from, to, sender));
        (number, receiver)
    }

    /// Unregisters a closed connection.
    pub(super) fn closed(&self, number: u64) {
        self.state().live.remove(&number);
    }

    /// Returns whether `from` may connect to `to`. Blocks while a fault makes connection attempts hang.
    pub(super) async fn dial(&self, from: Host, to: Host) -> bool {
        let mut changes = self.changes.subscribe();
        let mut counted = false;
        loop {
            match self.dialled(from, to, &mut counted) {
                Dial::Made => return true,
                Dial::Refused => return false,
                Dial::Hung => drop(changes.changed().await),
            }
        }
    }

    fn dialled(&self, from: Host, to: Host, counted: &mut bool) -> Dial {
        let mut state = self.state();
        let on = |injected: &&Injected| (injected.from, injected.to) == (from, to);
        let mut outcomes =
            state.faults.iter().filter(on).filter_map(|injected| match injected.fault {
                LinkFault::RefuseConnect => Some((injected.id, Dial::Refused)),
                LinkFault::HangConnect => Some((injected.id, Dial::Hung)),
                _ => None,
            });
        let Some((id, dial)) = outcomes.next_back() else { return Dial::Made };
        if !std::mem::replace(counted, true) {
            let effect = state.effects.entry(id).or_default();
            effect.dials_refused += u64::from(dial == Dial::Refused);
            effect.dials_hung += u64::from(dial == Dial::Hung);
        }
        dial
    }

    /// Waits until no fault blocks traffic from `from` to `to`.
    pub(super) async fn pass(&self, from: Host, to: Host, bytes: usize) {
        let mut changes = self.changes.subscribe();
        let mut counted = false;
        while self.is_held(from, to, bytes, &mut counted) {
            let _ = changes.changed().await;
        }
    }

    fn is_held(&self, from: Host, to: Host, bytes: usize, counted: &mut bool) -> bool {
        let mut state = self.state();
        let holds = |injected: &&Injected| {
            let fault =
                matches!(injected.fault, LinkFault::Cut | LinkFault::Clog | LinkFault::Unread);
            fault && (injected.from, injected.to) == (from, to)
        };
        let Some((id, fault)) =
            state.faults.iter().find(holds).map(|injected| (injected.id, injected.fault))
        else {
            return false;
        };
        if !std::mem::replace(counted, true) {
            let effect = state.effects.entry(id).or_default();
            if fault == LinkFault::Unread {
                effect.reads_refused += 1;
            } else {
                effect.bytes_held += bytes as u64;
                effect.bytes_held_down += if to < from { bytes as u64 } else { 0 };
            }
        }
        true
    }

    /// Returns the arrival time of bytes sent now. It is no earlier than `last_ns`, the arrival of the previous bytes.
    pub(super) fn arrival_ns(&self, from: Host, to: Host, bytes: usize, last_ns: u64) -> u64 {
        let now_ns = self.now.ns();
        let mut state = self.state();
        let State { faults, effects, dice, .. } = &mut *state;
        let mut arrival_ns = now_ns.max(last_ns);
        for Injected { id, fault, .. } in
            faults.iter().filter(|injected| (injected.from, injected.to) == (from, to))
        {
            let effect = effects.entry(*id).or_default();
            match fault {
                LinkFault::Slow(latency) => {
                    let late_ns = Latency::draw(latency, dice.at(now_ns));
                    arrival_ns = arrival_ns.max(now_ns + late_ns);
                    effect.bytes_delayed += bytes as u64;
                    effect.delay_ns += late_ns;
                }
                LinkFault::Bandwidth { bytes_per_s } => {
                    arrival_ns += bytes as u64 * SECOND_NS / (*bytes_per_s).max(1);
                    effect.bytes_queued += bytes as u64;
                }
                LinkFault::Loss { ppm } if dice.at(now_ns).chance(*ppm) => {
                    arrival_ns += RETRANSMITTED_NS;
                    effect.segments_lost += 1;
                }
                _ => {}
            }
        }
        arrival_ns
    }

    /// Returns the nanoseconds since the start of the run.
    pub(super) fn now_ns(&self) -> u64 {
        self.now.ns()
    }
}
