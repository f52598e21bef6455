//! Applies a plan to the simulated world: its latencies, and its faults of the network, disks, clocks and processes.
//!
//! [`start`] and [`waiters`] decide when a fault begins. The other modules implement the fault families of
//! `scenarios/src/fault/`. A harness adds the process faults that depend on how it observes a process, such as a crash
//! at a probe.

pub mod clock;
pub mod config;
pub mod cut;
pub mod disk;
pub mod image;
mod interrupt;
pub mod link;
pub mod links;
pub mod loss;
pub mod network;
mod power;
pub mod process;
mod scheduler;
pub mod start;
pub mod waiters;

use mettle_scenarios::Plan;
use mettle_scenarios::plan::PlannedFault;

use crate::host::Host;
use crate::member::Member;
use crate::net::{LinkFault, NetEffect, NetHandle, Reset};
use crate::stream::{FaultId, Streams};
use crate::target::ResolvedTarget;
pub use interrupt::interrupt;
pub use power::{Power, crash_point, power_loss};
pub use scheduler::{Scheduler, schedule};

/// A run in progress, as a fault sees it.
pub trait Run {
    /// Identifies one activation of a fault.
    type Span;
    /// The network.
    type Net: Links;

    /// Returns the plan.
    fn plan(&self) -> &Plan;
    /// Returns the random streams.
    fn streams(&self) -> Streams;
    /// Returns the network.
    fn net(&self) -> &Self::Net;
    /// Returns the members whose process is running.
    fn running(&self) -> Vec<Member>;
    /// Returns the time since the start of the run (ns).
    fn now_ns(&self) -> u64;
    /// Sleeps until `at_ns`, but no later than the end of the traffic.
    fn sleep_until(&self, at_ns: u64) -> impl Future<Output = ()>;
    /// Records that a fault starts.
    fn fault_begins(&self, planned: &PlannedFault, resolved: &ResolvedTarget) -> Self::Span;
    /// Records that a fault is healed.
    fn fault_ends(&self, planned: &PlannedFault, span: Self::Span);
    /// Records that a fault had an observable effect.
    fn had_effect(&self, planned: &PlannedFault);
}

/// A network whose links can be disturbed. The methods are those of [`NetHandle`].
pub trait Links {
    /// Injects `fault` into the link direction `from` → `to`.
    fn inject(&self, id: FaultId, from: Host, to: Host, fault: LinkFault);
    /// Removes fault `id` from all links.
    fn heal(&self, id: FaultId);
    /// Returns the effects of fault `id` so far.
    fn effect(&self, id: FaultId) -> NetEffect;
    /// Resets the live connections between two hosts and returns their number.
    fn reset(&self, id: FaultId, a: Host, b: Host, how: Reset) -> u64;
    /// Returns the client hosts.
    fn clients(&self) -> Vec<Host>;
}

/// Implements [`Links`] for a type that has inherent methods of the same names.
#[macro_export]
macro_rules! forward_links {
    ($network:ty) => {
        impl $crate::inject::Links for $network {
            fn inject(&self, id: FaultId, from: Host, to: Host, fault: LinkFault) {
                <$network>::inject(self, id, from, to, fault);
            }
            fn heal(&self, id: FaultId) {
                <$network>::heal(self, id);
            }
            fn effect(&self, id: FaultId) -> NetEffect {
                <$network>::effect(self, id)
            }
            fn reset(&self, id: FaultId, a: Host, b: Host, how: Reset) -> u64 {
                <$network>::reset(self, id, a, b, how)
            }
            fn clients(&self) -> Vec<Host> {
                <$network>::clients(self)
            }
        }
    };
}

forward_links!(NetHandle);
