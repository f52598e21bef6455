//! The parent's side of a run: starts one child process per seed and collects its result and resource usage.
//!
//! Nothing here is simulated. Each process runs only one simulation, because static counters, `select!` order and hash
//! seeds would leak from one simulation into the next.

mod process;
mod program;

use mettle_sweep::Interrupt;

pub(crate) use crate::child::{ChildResult, FaultActivation, Judged};
use crate::error::HarnessError;
pub(crate) use process::{RunEnd, RunJob, check_report, listed, run, run_judged};
pub(crate) use program::{Program, current_binary};

/// Returns the flag that Ctrl-C or SIGTERM sets from now on, instead of ending the process.
pub(crate) fn interrupt() -> Result<Interrupt, HarnessError> {
    Interrupt::install().map_err(|cause| HarnessError::NoSignals { cause })
}
