//! The parent's side of a run: one process for each seed, its times, and its answer.
//!
//! Nothing here is simulated: real processes, real threads, real clocks. Static counters, the order
//! of `select!` and hash seeds leak between two simulations in one process; so a process runs one
//! simulation.

mod interrupt;
mod pool;
mod process;
mod program;

pub(crate) use interrupt::Interrupt;
pub(crate) use mettle_harness::child::{Answer, Judged, Strike};
pub(crate) use pool::{all, cores, each, first, in_order};
pub(crate) use process::{Cost, RunEnd, RunJob, Says, listed, run, run_judged};
pub(crate) use program::{Program, myself, words_of_a_test};
