//! Members as real processes on this machine, instead of the simulated world.
//!
//! A plain build (without `cfg(madsim)`) finds here what the simulated build has in `environment`,
//! `cluster` and `observe`, under the same names and with the same methods. So clients, faults and the
//! converge phase are one source, and a scenario is the same story in both worlds.
//!
//! - `Environment` has the clock of this machine, and the links between hosts.
//! - `Cluster` starts, kills, freezes and stops the processes of the members.
//! - `Observer` asks the members who leads.
//!
//! Members listen on loopback. What a member sends to another goes through a proxy of ours, which
//! cuts, slows and resets as the faults of the plan say ([`can_do`] names those that nobody can do
//! here). No capability of Linux is needed.
//!
//! **Invariant:** no process outlives the run: the kernel kills the members when the run's process ends.

#[cfg(not(madsim))]
mod caller;
mod can_do;
#[cfg(not(madsim))]
mod doors;
#[cfg(not(madsim))]
mod environment;
#[cfg(not(madsim))]
mod farewell;
#[cfg(not(madsim))]
mod links;
#[cfg(not(madsim))]
mod lookout;
#[cfg(not(madsim))]
mod members;
mod orphans;
#[cfg(not(madsim))]
mod process;
#[cfg(not(madsim))]
mod proxy;
#[cfg(not(madsim))]
mod queued;
mod real;
#[cfg(not(madsim))]
mod relay;
#[cfg(not(madsim))]
mod stalls;

pub use can_do::can_do;
#[cfg(not(madsim))]
pub use environment::{ClientPlatform, Environment};
#[cfg(not(madsim))]
pub use links::Links;
#[cfg(not(madsim))]
pub use lookout::Observer;
#[cfg(not(madsim))]
pub use members::Cluster;
pub use orphans::end_with_parent;
#[cfg(not(madsim))]
pub use process::Server;
pub use real::{Address, Allowed, Endpoints, Real, Servers};
#[cfg(not(madsim))]
pub use stalls::Stalls;
