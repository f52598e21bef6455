//! Runs the members as real processes on this machine instead of in the simulator.
//!
//! In a build without `cfg(madsim)`, this module replaces the simulated environment, `members` and the observer with types of the same
//! names and methods. Clients, faults and the converge phase therefore share their code between both modes.
//!
//! - `Environment` provides the host's clock and the links between hosts.
//! - `Cluster` starts, kills, pauses and stops the member processes.
//! - `Observer` tracks the leader from `Status` responses.
//!
//! Members listen on loopback. Peer traffic goes through a proxy that cuts, delays and resets connections according to
//! the plan, so no Linux capability is needed. `can_inject` rejects the faults that only the simulator can inject.
//!
//! **Invariant:** no member outlives the run, because the kernel kills the members when the harness process exits.

#[cfg(not(madsim))]
mod cleanup;
#[cfg(not(madsim))]
mod environment;
#[cfg(not(madsim))]
mod leader_poller;
#[cfg(not(madsim))]
mod links;
#[cfg(not(madsim))]
mod members;
#[cfg(not(madsim))]
mod ports;
#[cfg(not(madsim))]
mod process;
#[cfg(not(madsim))]
mod proxy;
#[cfg(not(madsim))]
mod relay;
#[cfg(not(madsim))]
mod run_queue;
mod servers;
mod settings;
#[cfg(not(madsim))]
mod socket_owner;
#[cfg(not(madsim))]
mod stalls;
mod supported_faults;

#[cfg(not(madsim))]
pub use self::{
    environment::ClientPlatform, environment::Environment, leader_poller::Observer, links::Links,
    members::Cluster, process::Server, servers::Launched, stalls::Stalls,
};
pub use servers::RealServers;
pub use settings::{Address, Allowed, Endpoints, Real, Servers};
pub use supported_faults::can_inject;
