//! The parent's side of a run: starts one child process per seed and collects its result and resource usage.
//!
//! Nothing here is simulated. Each process runs only one simulation, because static counters, `select!` order and hash
//! seeds would leak from one simulation into the next.

mod interrupt;
mod pool;
mod process;
mod program;

pub(crate) use interrupt::Interrupt;
pub(crate) use mettle_harness::child::{ChildResult, FaultActivation, Judged};
pub(crate) use pool::{all, cores, each, first, in_order};
pub(crate) use process::{Cost, RunEnd, RunJob, StderrMode, listed, run, run_judged};
pub(crate) use program::{Program, current_binary, test_child_args};
