//! The fault state of the links between real processes: cut, delayed, throttled or refusing connections.
//!
//! All peer and client traffic passes through a relay that consults this state. As in the simulated network, a fault
//! applies to one direction of one link.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_scenarios::time::SECOND;
use mettle_world::clock::Now;
use mettle_world::host::Host;
use mettle_world::net::{LinkFault, NetEffect, Reset};
use mettle_world::stream::{FaultId, Latency, Streams, TimeKeyedRng};
use tokio::sync::{oneshot, watch};

/// Delay added for a lost segment: Linux's minimum retransmission timeout (ns).
const RETRANSMITTED_NS: u64 = 200_000_000;

/// The links of a run. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Links {
    state: Arc<Mutex<State>>,
    /// Notified whenever a fault is injected or healed.
    changes: Arc<watch::Sender<()>>,
    pub(super) now: Now,
}

#[derive(Debug)]
struct State {
    faults: BTreeMap<(Host, Host), Vec<(FaultId, LinkFault)>>,
    effects: BTreeMap<FaultId, NetEffect>,
    clients: BTreeSet<Host>,
    /// The open connections, each with its two hosts and a channel that resets it.
    live: BTreeMap<u64, (Host, Host, oneshot::Sender<Reset>)>,
    next: u64,
    dice: TimeKeyedRng,
}

impl State {
    /// Returns the faults in the direction `from` → `to`, oldest first.
    fn on(&self, from: Host, to: Host) -> Vec<(FaultId, LinkFault)> {
        self.faults.get(&(from, to)).cloned().unwrap_or_default()
    }
}

mettle_plans::forward_links!(Links);

impl Links {
    /// Creates links without any fault.
    pub(super) fn new(streams: Streams, now: Now) -> Links {
        let state = State {
            faults: BTreeMap::new(),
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
        self.state().faults.entry((from, to)).or_default().push((id, fault));
        self.changes.send_replace(());
    }

    /// Removes the fault `id` from every link.
    pub fn heal(&self, id: FaultId) {
        self.state().faults.values_mut().for_each(|link| link.retain(|(other, _)| *other != id));
        self.changes.send_replace(());
    }

    /// Returns the effect counters of a fault.
    pub fn effect(&self, id: FaultId) -> NetEffect {
        self.state().effects.get(&id).copied().unwrap_or_default()
    }

    /// Resets the open connections between two hosts, and returns their number.
    pub fn reset(&self, id: FaultId, a: Host, b: Host, how: Reset) -> u64 {
        let mut state = self.state();
        let open =
            state.live.extract_if(.., |_, (from, to, _)| [(a, b), (b, a)].contains(&(*from, *to)));
        let hit = open.filter_map(|(_, (_, _, reset))| reset.send(how).ok()).count() as u64;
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
        let blocks = |fault| matches!(fault, LinkFault::RefuseConnect | LinkFault::HangConnect);
        let blocker = || self.state().on(from, to).into_iter().rfind(|(_, fault)| blocks(*fault));
        match blocker() {
            Some((id, LinkFault::RefuseConnect)) => self.count(id, |it| it.dials_refused += 1),
            Some((id, _)) => self.count(id, |it| it.dials_hung += 1),
            None => {}
        }
        while let Some((_, LinkFault::HangConnect)) = blocker() {
            let _ = changes.changed().await;
        }
        blocker().is_none()
    }

    /// Waits until no fault blocks traffic from `from` to `to`.
    pub(super) async fn pass(&self, from: Host, to: Host, bytes: usize) {
        let mut changes = self.changes.subscribe();
        let blocks = |fault| matches!(fault, LinkFault::Cut | LinkFault::Clog | LinkFault::Unread);
        let blocker = || self.state().on(from, to).into_iter().find(|(_, fault)| blocks(*fault));
        match blocker() {
            Some((id, LinkFault::Unread)) => self.count(id, |it| it.reads_refused += 1),
            Some((id, _)) => self.count(id, |it| {
                it.bytes_held += bytes as u64;
                it.bytes_held_down += if to < from { bytes as u64 } else { 0 };
            }),
            None => {}
        }
        while blocker().is_some() {
            let _ = changes.changed().await;
        }
    }

    fn count(&self, id: FaultId, update: impl FnOnce(&mut NetEffect)) {
        update(self.state().effects.entry(id).or_default());
    }

    /// Returns the arrival time of bytes sent now. It is no earlier than `last_ns`, the arrival of the previous bytes.
    pub(super) fn arrival_ns(&self, from: Host, to: Host, bytes: usize, last_ns: u64) -> u64 {
        let now_ns = self.now.ns();
        let mut state = self.state();
        let State { faults, effects, dice, .. } = &mut *state;
        let mut arrival_ns = now_ns.max(last_ns);
        for (id, fault) in faults.get(&(from, to)).into_iter().flatten() {
            let effect = effects.entry(*id).or_default();
            match fault {
                LinkFault::Slow(latency) => {
                    let late_ns = Latency::draw(latency, dice.at(now_ns));
                    arrival_ns = arrival_ns.max(now_ns + late_ns);
                    effect.bytes_delayed += bytes as u64;
                    effect.delay_ns += late_ns;
                }
                LinkFault::Bandwidth { bytes_per_s } => {
                    arrival_ns += bytes as u64 * SECOND / (*bytes_per_s).max(1);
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
}
