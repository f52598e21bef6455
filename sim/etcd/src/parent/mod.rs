//! The parent's side of a run: starts one child process per seed and collects its result and resource usage.
//!
//! Nothing here is simulated. Each process runs only one simulation, because static counters, `select!` order and hash
//! seeds would leak from one simulation into the next.

mod process;
mod program;
mod snapshots;

pub(crate) use crate::child::{ChildResult, FaultActivation, Judged};

pub(crate) use process::{RunEnd, RunJob, check_report, listed, run, run_judged};
pub(crate) use program::{Program, current_binary};
pub(crate) use snapshots::Snapshots;
