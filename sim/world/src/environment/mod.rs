//! The simulated environment of a run (network, disks and clocks), and the platform given to each process.

#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use madsim::time::TimeHandle;
use mettle_platform::{Clock, Entropy, Net, Platform};
use rand_chacha::rand_core::RngCore;
use serde::{Deserialize, Serialize};

use crate::clock::{Clocks, Now, SimClock};
use crate::disk::{DiskConfig, DiskHandle, PowerLoss, PowerLossEffect, SimDisk};
use crate::host::{ClientNumber, Host};
use crate::member::Member;
use crate::net::{NetConfig, NetHandle, SimNet};
use crate::stream::{FaultId, Stream, Streams};
use crate::trace::{Event, Kind, Trace};

/// Configuration of an [`Environment`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnvironmentConfig {
    /// Network configuration.
    pub net: NetConfig,
    /// Disk configuration, shared by all members.
    pub disk: DiskConfig,
    /// Simulated CPU time that a member's event loop spends per event (ns).
    pub event_ns: u64,
}

/// The network, disks, clocks and trace of one run. Clones share the same state.
#[derive(Clone, Debug)]
pub struct Environment {
    /// The random streams of the run.
    pub streams: Streams,
    /// The network.
    pub net: NetHandle,
    /// The members' disks.
    pub disk: DiskHandle,
    /// Every host's clocks.
    pub clock: Clocks,
    /// The event trace.
    pub trace: Trace,
    now: Now,
    event_ns: u64,
}

/// The platform of a simulated client: like a member's, but without a disk.
#[derive(Clone)]
pub struct ClientPlatform {
    /// The client's sockets.
    pub net: Arc<dyn Net>,
    /// The client's clocks and timers.
    pub clock: Arc<dyn Clock>,
    /// The client's source of randomness.
    pub entropy: Arc<dyn Entropy>,
}

impl Environment {
    /// Creates the environment of a run. Must be called inside the madsim runtime.
    pub fn new(streams: Streams, config: EnvironmentConfig, trace: Trace) -> Environment {
        let time = TimeHandle::current();
        let now = Now::new(move || time.elapsed().as_nanos() as u64);
        Environment {
            streams,
            net: NetHandle::new(streams, config.net, now.clone(), trace.clone()),
            disk: DiskHandle::new(streams, config.disk, now.clone(), trace.clone()),
            clock: Clocks::new(now.clone(), trace.clone()),
            trace,
            now,
            event_ns: config.event_ns,
        }
    }

    /// Returns the random streams for the current time. They are reseeded once the run has passed its fork point.
    pub fn streams_now(&self) -> Streams {
        self.streams.at(self.now_ns())
    }

    /// Returns the simulated time, in nanoseconds since the start of the run.
    pub fn now_ns(&self) -> u64 {
        self.now.ns()
    }

    /// Sleeps for `duration` of simulated time, but at least 1 ms. Clock faults do not affect it.
    pub async fn sleep(&self, duration: Duration) {
        TimeHandle::current().sleep(duration).await;
    }

    /// Powers on the machine of `member`, starts a new process incarnation and returns its platform.
    pub fn boot(&self, member: Member) -> Platform {
        let host = Host::Member(member);
        let disk = self.disk.boot(member);
        Platform {
            disk: Arc::new(SimDisk::new(&self.disk, member, disk)),
            net: Arc::new(SimNet::new(self.net.clone(), self.net.boot(host))),
            clock: Arc::new(SimClock::new(self.clock.clone(), host, self.event_ns)),
            entropy: Arc::new(self.entropy(host, disk)),
        }
    }

    /// Returns the platform for a simulated client.
    pub fn client_platform(&self, client: ClientNumber) -> ClientPlatform {
        let host = Host::Client(client);
        let process = self.net.boot(host);
        ClientPlatform {
            net: Arc::new(SimNet::new(self.net.clone(), process)),
            clock: Arc::new(SimClock::new(self.clock.clone(), host, 0)),
            entropy: Arc::new(self.entropy(host, process.incarnation)),
        }
    }

    fn entropy(&self, host: Host, incarnation: u64) -> SimEntropy {
        let stream = Mutex::new(self.streams_now().open("entropy", host.number(), incarnation));
        SimEntropy { stream, host, now: self.now.clone(), trace: self.trace.clone() }
    }

    /// Returns whether the process of `member` is running.
    pub fn is_alive(&self, member: Member) -> bool {
        self.disk.is_running(member)
    }

    /// Kills the process of `member`: fences its disk and sockets and resets its connections.
    ///
    /// The caller must then stop its tasks with madsim's `Handle::kill`.
    pub fn kill(&self, member: Member) {
        self.disk.kill(member);
        self.net.kill(Host::Member(member));
    }

    /// Cuts power to the machine of `member`: it stops responding, and `policy` decides which unsynced data survives.
    ///
    /// The caller must then stop its tasks with madsim's `Handle::kill`.
    pub fn power_loss(&self, id: FaultId, member: Member, policy: PowerLoss) -> PowerLossEffect {
        self.net.power_off(Host::Member(member));
        self.disk.power_loss(member, id, policy)
    }
}

/// Deterministic randomness for one process incarnation.
struct SimEntropy {
    stream: Mutex<Stream>,
    host: Host,
    now: Now,
    trace: Trace,
}

impl Entropy for SimEntropy {
    fn next_u64(&self) -> u64 {
        let drawn = self.stream.lock().expect("entropy mutex poisoned").next_u64();
        let numbers = [self.host.number(), drawn, 0];
        let event = Event { verb: "drawn", numbers };
        self.trace.record_bytes(self.now.ns(), self.host.member(), Kind::Entropy, event, &[]);
        drawn
    }
}
