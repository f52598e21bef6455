//! The subcommands. They are not simulated themselves: each run is a child process.
//!
//! | module | purpose |
//! |---|---|
//! | `run` | runs one scenario with one seed and writes a report; `plan` only prints its plan |
//! | `real` | does the same on real processes |
//! | `sweep` | runs many seeds of many scenarios; `merge` combines its shards |
//! | `same` | checks determinism by running each seed twice |
//! | `replay` | repeats the run of a report |
//! | `export` | writes the data directories of a report's run |
//! | `recorded` | checks that this build reproduces a report |
//! | `shrink` | finds the smallest run that fails the same way |
//! | `why` | finds when a failure became inevitable, and which faults caused it |
//! | `verify` | tells whether a change has fixed a failure |
//! | `planted` | checks that every planted bug is caught |
//! | `track_record` | measures how many runs it takes to catch each planted bug |
//! | `saved_plans`, `renew` | check that each saved plan still catches its bug, and replace stale plans |
//! | `known` | loads `--known`, and drafts an entry for a report |
//! | `save` | writes a saved plan |
//! | `ablate` | finds which single kind of fault catches a planted bug |
//! | `list` | lists the scenarios |
//! | `new` | creates a scenario file from a template |

mod ablate;
mod bug_search;
mod debug;
mod determinism;
mod export;
mod known;
mod list;
mod load;
mod new;
mod output;
mod planted;
mod real;
mod recorded;
mod renew;
mod replay;
mod report_dir;
mod repro;
mod run;
mod same;
mod save;
mod saved_plans;
mod shipped;
mod shrink;
mod stop_point;
mod sweep;
mod track_record;
mod verify;
mod why;

pub(crate) use ablate::ablate;
pub(crate) use export::export;
pub(crate) use known::{draft, with_known};
pub(crate) use list::list;
pub(crate) use new::new;
pub(crate) use planted::planted;
pub(crate) use real::real;
pub(crate) use replay::replay;
pub(crate) use repro::{PLAN, quoted, with_server};
pub(crate) use run::{plan, run};
pub(crate) use same::same;
pub(crate) use save::save;
pub(crate) use shrink::{read, shrink, shrink_of_test};
pub(crate) use sweep::{merge, sweep};
pub(crate) use verify::verify;
pub(crate) use why::why;
