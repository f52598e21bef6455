//! The simulated network: TCP-like byte streams between hosts.
//!
//! [`Network`] is a plain state machine: every method takes the simulated time, and nothing awaits. Wakers are
//! collected and woken at the end of each step. `adapter` implements [`mettle_platform::Net`] on top.
//!
//! **Delivery.** A segment's arrival time is fixed when it is sent: the current time plus a latency drawn for that
//! link direction, but never before the previous segment. A blocked reader is woken when the segment arrives, and a
//! reader that polls early gets the arrival time. At most one window of data is in flight or unread per direction;
//! beyond that the writer blocks.
//!
//! **Cuts.** Data sent over a cut link, or in flight when the link is cut, is queued at the sender. After healing it
//! is resent at the next retransmission timeout (200 ms from the first loss, then doubling). An end is aborted if its
//! data stays unacknowledged for the user timeout. A FIN is retransmitted like data; a RST is lost permanently.
//!
//! **Crashes.** Killing a process resets its connections. A machine without power does not respond at all. Once
//! rebooted, it replies to segments of old connections with a RST, as does a closed socket.
//!
//! **Dials.** A SYN sent over a cut link or to a powered-off machine is dropped and retried after 1, 2, 4 … seconds.
//! A host without a listener replies with a RST.
//!
//! **Datagrams** share the links and their faults, but are neither ordered nor resent.
//!
//! **Incarnations.** Each [`Network::boot`] increments the host's incarnation. Handles of earlier incarnations cannot
//! listen, accept or dial.

#[cfg(madsim)]
mod adapter;
mod connection;
mod corruption;
mod datagram;
mod delivery;
mod dial;
mod fault;
mod handle;
mod invariants;
mod link;
mod linux;
mod table;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;
use std::task::Waker;

use crate::host::Host;
use crate::host::Process;
use crate::stream::{FaultId, Streams};
use crate::trace::{Kind, Trace};

use link::Link;
use table::Connections;

#[cfg(madsim)]
pub use adapter::SimNet;
pub use connection::{EndId, Read, Write};
pub use dial::{Answer, Syn};
pub use fault::{LinkFault, NetEffect, Reset};
pub use handle::NetHandle;
pub use link::NetConfig;

/// The state of the whole network.
#[derive(Debug)]
pub struct Network {
    streams: Streams,
    config: NetConfig,
    trace: Trace,
    machines: BTreeMap<Host, Machine>,
    links: BTreeMap<(Host, Host), Link>,
    connections: Connections,
    corrupted: corruption::Corrupted,
    effects: BTreeMap<FaultId, NetEffect>,
    /// Tasks to wake at the end of the current step.
    wakes: Vec<Waker>,
    /// Tasks to wake at a future time.
    wakeups: Vec<Wakeup>,
    /// Step counter that schedules the periodic invariant check.
    steps: u64,
    /// See [`Network::behave_as_linux`].
    is_linux: bool,
    /// The longest interval between two retransmissions (ns).
    backoff_max_ns: u64,
}

/// A scheduled wakeup for a task that waits for a segment.
#[derive(Debug)]
pub(crate) struct Wakeup {
    /// Arrival time of the segment (ns).
    #[cfg_attr(not(madsim), expect(dead_code, reason = "timers exist only under madsim"))]
    pub(crate) at_ns: u64,
    /// The waiting task.
    pub(crate) waker: Waker,
}

/// One host's sockets.
#[derive(Debug)]
struct Machine {
    incarnation: u64,
    /// Whether the machine is on. A powered-off machine sends nothing, not even RSTs.
    powered: bool,
    power_offs: u64,
    /// Whether a process is running on the machine.
    running: bool,
    listeners: BTreeMap<u16, Backlog>,
    next_port: u16,
}

/// Connections that wait to be accepted.
#[derive(Debug, Default)]
struct Backlog {
    waiting: VecDeque<(EndId, std::net::SocketAddr)>,
    acceptor: Option<Waker>,
}

/// The lowest ephemeral port.
const FIRST_PORT: u16 = 40_000;

impl Network {
    /// Creates a network without hosts.
    pub fn new(streams: Streams, config: NetConfig, trace: Trace) -> Network {
        Network {
            streams,
            config,
            trace,
            machines: BTreeMap::new(),
            links: BTreeMap::new(),
            connections: Connections::default(),
            corrupted: corruption::Corrupted::default(),
            effects: BTreeMap::new(),
            wakes: Vec::new(),
            wakeups: Vec::new(),
            steps: 0,
            is_linux: false,
            backoff_max_ns: u64::MAX,
        }
    }

    /// Powers on `host`, starts a new process on it and returns the process's incarnation.
    pub fn boot(&mut self, now_ns: u64, host: Host) -> u64 {
        let machine = self.machines.entry(host).or_insert_with(|| Machine {
            incarnation: 0,
            powered: false,
            power_offs: 0,
            running: false,
            listeners: BTreeMap::new(),
            next_port: FIRST_PORT,
        });
        machine.incarnation += 1;
        machine.running = true;
        let incarnation = machine.incarnation;
        if !std::mem::replace(&mut machine.powered, true) {
            for end in self.ends_of(host) {
                self.resume(now_ns, end.peer(), link::Hold::UntilRetransmitted);
            }
        }
        self.trace.record(
            now_ns,
            host.member(),
            Kind::Process,
            format_args!("boot {host} incarnation {incarnation}"),
        );
        incarnation
    }

    /// Kills the process on `host`. Its kernel resets existing connections and refuses new ones.
    pub fn kill(&mut self, now_ns: u64, host: Host) {
        self.trace.record(now_ns, host.member(), Kind::Process, format_args!("kill {host}"));
        for end in self.stop(host) {
            self.refuse(now_ns, end);
        }
        let incarnation = self.machines.get(&host).map_or(0, |machine| machine.incarnation);
        let mut tails = self.streams.at(now_ns).open("tail lost", host.number(), incarnation);
        for end in self.ends_of(host) {
            if self.is_live(end) {
                self.lose_tail(now_ns, end, &mut tails);
                self.send_reset(now_ns, end);
                self.abort(end, ErrorKind::ConnectionAborted);
            }
        }
    }

    /// Powers off `host`, which stops responding without resetting its connections.
    pub fn power_off(&mut self, now_ns: u64, host: Host) {
        self.trace.record(now_ns, host.member(), Kind::Process, format_args!("power off {host}"));
        let unaccepted = self.stop(host);
        if let Some(machine) = self.machines.get_mut(&host) {
            machine.powered = false;
            machine.power_offs += 1;
        }
        for end in self.ends_of(host) {
            self.pull_back(now_ns, end.peer());
            self.abort(end, ErrorKind::ConnectionAborted);
        }
        for end in unaccepted {
            self.close(now_ns, end);
        }
    }

    /// Stops the process on `host`, closes its listeners and returns the connections in their backlogs.
    fn stop(&mut self, host: Host) -> Vec<EndId> {
        let Some(machine) = self.machines.get_mut(&host) else { return Vec::new() };
        machine.running = false;
        let mut unaccepted = Vec::new();
        for backlog in std::mem::take(&mut machine.listeners).into_values() {
            self.wakes.extend(backlog.acceptor);
            unaccepted.extend(backlog.waiting.into_iter().map(|(end, _)| end));
        }
        unaccepted
    }

    /// Sets the fault-free latency of the link direction `from` → `to`.
    pub fn set_latency(&mut self, from: Host, to: Host, latency: crate::stream::Latency) {
        self.link(from, to).latency = latency;
    }

    /// Returns the network configuration.
    pub fn config(&self) -> NetConfig {
        self.config
    }

    /// Returns all client hosts booted so far, in ascending order.
    pub fn clients(&self) -> Vec<Host> {
        self.machines.keys().copied().filter(|host| host.member().is_none()).collect()
    }

    /// Returns the number of other members from which `here` has read data since `since_ns`.
    pub fn heard_since(&self, here: Host, since_ns: u64) -> usize {
        let is_heard = |((from, to), link): &(&(Host, Host), &Link)| {
            *to == here && *from != here && from.member().is_some() && link.heard_ns >= since_ns
        };
        self.links.iter().filter(is_heard).count()
    }

    /// Returns the number of connections that are not yet closed at both ends.
    pub fn connections(&self) -> usize {
        self.connections.iter().count()
    }

    /// Returns the other host of each connection that `host` keeps open.
    pub fn connected_to(&self, host: Host) -> Vec<Host> {
        let ends = self.connections.iter().map(|(_, it)| &it.ends);
        let pairs = ends.flat_map(|[one, other]| [(one, other), (other, one)]);
        let open = pairs.filter(|(own, _)| own.host == host && !own.closed && !own.gone);
        open.map(|(_, other)| other.host).collect()
    }

    fn link(&mut self, from: Host, to: Host) -> &mut Link {
        let Network { links, streams, config, backoff_max_ns, .. } = self;
        links.entry((from, to)).or_insert_with(|| {
            let latency = if from == to { config.loopback } else { config.latency };
            Link::new(latency, streams.dice("latency", from.number(), to.number()), *backoff_max_ns)
        })
    }

    fn is_powered(&self, host: Host) -> bool {
        self.machines.get(&host).is_some_and(|machine| machine.powered)
    }

    /// Returns the machine of `process`, if that incarnation is still running.
    fn running(&mut self, process: Process) -> Option<&mut Machine> {
        let Process { host, incarnation } = process;
        self.machines
            .get_mut(&host)
            .filter(|machine| machine.running && machine.incarnation == incarnation)
    }
}
