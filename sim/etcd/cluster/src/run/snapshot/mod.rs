//! Keeps a run as a snapshot, whose copies continue it with other seeds.
//!
//! A copy has only the simulation's thread, so that thread also checks the run.

#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod server;

#[cfg(madsim)]
use mettle_world::environment::Environment;
#[cfg(madsim)]
use mettle_world::stream::{Fork, LateSeeds, Streams};
use serde::{Deserialize, Serialize};
#[cfg(all(madsim, target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
use server::serve;

#[cfg(madsim)]
static LATE_SEEDS: LateSeeds = LateSeeds::none();

/// What a copy is to do. It reads this as one line of JSON.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Order {
    /// What becomes of the copy.
    pub goal: Goal,
    /// The real time after which it ends without an answer, because it has no watchdog.
    pub seconds: u32,
}

/// What becomes of a copy.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Goal {
    /// Another snapshot.
    Snapshot(Request),
    /// A continuation, as with `--fork`. Its time must be after that of the snapshot.
    Continuation {
        /// The time from which it is reseeded (ns).
        at_ns: u64,
        /// Selects its seeds.
        number: u64,
    },
}

/// Asks for a snapshot.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Request {
    /// It is taken at the first event at or after this time (ns).
    pub from_ns: u64,
    /// The memory that it may use.
    pub bytes_max: u64,
}

/// Returns streams that a copy can reseed.
#[cfg(madsim)]
pub(super) fn streams(seed: u64) -> Streams {
    Streams::with_late(seed, &LATE_SEEDS)
}

/// Makes the run become a snapshot.
#[cfg(madsim)]
pub(super) fn install(environment: &Environment, mut request: Request) {
    let clock = environment.clone();
    environment.trace.pause_at(request.from_ns, move || {
        // Without an answer, the parent runs from the start.
        match serve(clock.now_ns(), request.bytes_max).unwrap_or_else(|_| super::child::exit_now())
        {
            Goal::Snapshot(next) => {
                request = next;
                next.from_ns
            }
            Goal::Continuation { at_ns, number } => {
                LATE_SEEDS.set_fork(Fork { at_ns, number });
                u64::MAX
            }
        }
    });
}

#[cfg(all(madsim, not(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))))]
fn serve(_at_ns: u64, _bytes_max: u64) -> std::io::Result<Goal> {
    Err(std::io::ErrorKind::Unsupported.into())
}
