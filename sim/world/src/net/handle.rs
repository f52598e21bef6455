//! The simulator's handle to the network. It supplies the current time to each call.

use std::sync::{Arc, Mutex};

use bytes::Bytes;

use super::{LinkFault, NetConfig, NetEffect, Network, Reset, Wakeup};
use crate::clock::Now;
use crate::host::{Host, Process};
use crate::stream::{FaultId, Latency, Streams};
use crate::trace::Trace;

/// A handle to the simulated network. Clones share the same network.
#[derive(Clone, Debug)]
pub struct NetHandle {
    network: Arc<Mutex<Network>>,
    now: Now,
}

impl NetHandle {
    /// Creates a network without hosts.
    pub fn new(streams: Streams, config: NetConfig, now: Now, trace: Trace) -> NetHandle {
        NetHandle { network: Arc::new(Mutex::new(Network::new(streams, config, trace))), now }
    }

    /// Runs `work` on the network at the current time, then wakes the tasks that it unblocked.
    pub fn with<T>(&self, work: impl FnOnce(&mut Network, u64) -> T) -> T {
        let now_ns = self.now.ns();
        let mut network = self.network.lock().expect("network mutex poisoned");
        let answer = work(&mut network, now_ns);
        network.end_step();
        // Waking under the lock cannot deadlock: a woken task is only scheduled, not run.
        network.wakes.drain(..).for_each(std::task::Waker::wake);
        network.wakeups.drain(..).for_each(ring);
        answer
    }

    /// Returns the network configuration.
    pub fn config(&self) -> NetConfig {
        self.with(|network, _| network.config())
    }

    /// Powers on `host` and attaches a new process incarnation to the network.
    pub fn boot(&self, host: Host) -> Process {
        let incarnation = self.with(|network, now_ns| network.boot(now_ns, host));
        Process { host, incarnation }
    }

    /// Kills the process on `host` and resets its connections.
    pub fn kill(&self, host: Host) {
        self.with(|network, now_ns| network.kill(now_ns, host));
    }

    /// Powers off `host`, which stops responding without resetting its connections.
    pub fn power_off(&self, host: Host) {
        self.with(|network, now_ns| network.power_off(now_ns, host));
    }

    /// Injects `fault` into the link direction `from` → `to`.
    pub fn inject(&self, id: FaultId, from: Host, to: Host, fault: LinkFault) {
        self.with(|network, now_ns| network.inject(now_ns, id, from, to, fault));
    }

    /// Removes fault `id` from all links.
    pub fn heal(&self, id: FaultId) {
        self.with(|network, now_ns| network.heal(now_ns, id));
    }

    /// Resets the live connections between two hosts and returns their number.
    pub fn reset(&self, id: FaultId, a: Host, b: Host, how: Reset) -> u64 {
        self.with(|network, now_ns| network.reset(now_ns, id, a, b, how))
    }

    /// Returns [`Network::corrupted_connections`] after a run, or nothing if a panic left the network locked.
    pub fn corrupted_connections(&self) -> Vec<([Host; 2], std::ops::Range<u64>)> {
        self.network.try_lock().map(|it| it.corrupted_connections()).unwrap_or_default()
    }

    /// Returns the effects of fault `id` so far.
    pub fn effect(&self, id: FaultId) -> NetEffect {
        self.with(|network, _| network.effect(id))
    }

    /// Sets the fault-free latency of the link direction `from` → `to`.
    pub fn set_latency(&self, from: Host, to: Host, latency: Latency) {
        self.with(|network, _| network.set_latency(from, to, latency));
    }

    /// Applies duplication and reordering faults to a peer message. Returns the messages to write now, in order.
    pub fn peer_message(&self, from: Host, to: Host, message: Bytes) -> Vec<Bytes> {
        self.with(|network, now_ns| network.peer_message(now_ns, from, to, message))
    }

    /// Returns all client hosts booted so far, in ascending order.
    pub fn clients(&self) -> Vec<Host> {
        self.with(|network, _| network.clients())
    }

    /// Returns the number of other members from which `here` has read data since `since_ns`.
    pub fn heard_since(&self, here: Host, since_ns: u64) -> usize {
        self.with(|network, _| network.heard_since(here, since_ns))
    }

    /// Returns the number of connections that are not yet closed at both ends.
    pub fn connections(&self) -> usize {
        self.with(|network, _| network.connections())
    }
}

/// Schedules a wakeup at the given simulated time.
#[cfg(madsim)]
fn ring(Wakeup { at_ns, waker }: Wakeup) {
    crate::clock::ring(&madsim::time::TimeHandle::current(), at_ns, &waker);
}

/// Wakes immediately, because there are no simulated timers outside madsim.
#[cfg(not(madsim))]
fn ring(Wakeup { waker, .. }: Wakeup) {
    waker.wake();
}
