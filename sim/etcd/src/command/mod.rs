//! The subcommands. They are not simulated themselves: each run is a child process.
//!
//! | module | purpose |
//! |---|---|
//! | `run` | runs one scenario with one seed and writes a report |
//! | `real` | does the same on real processes |
//! | `sweep` | runs many seeds of many scenarios; `merge` combines its shards |
//! | `crashes` | cuts the power at each disk operation of a scenario |
//! | `same` | checks determinism by running each seed twice |
//! | `replay` | repeats the run of a report |
//! | `export` | writes the data directories of a report's run |
//! | `recorded` | checks that this build reproduces a report |
//! | `shrink` | finds the smallest run that fails the same way |
//! | `why` | finds when a failure became inevitable, and which faults caused it |
//! | `planted` | checks that every planted bug is caught |
//! | `track_record` | measures how many runs it takes to catch each planted bug |
//! | `saved_plans`, `renew` | check that each saved plan still catches its bug, and replace stale plans |
//! | `known` | loads `--known`, and drafts an entry for a report |
//! | `save` | writes a saved plan |
//! | `ablate` | finds which single kind of fault catches a planted bug |
//! | `list` | lists the scenarios |
//! | `new` | creates a scenario file from a template |
//! | `plan` | prints the plan for a scenario and seed |
//! | `faults` | lists the kinds of fault |
//! | `schema` | prints the JSON Schema of scenario files |

mod ablate;
mod bug_search;
mod crashes;
mod debug;
mod determinism;
mod export;
mod faults;
mod known;
mod list;
mod load;
mod new;
mod output;
mod plan;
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
mod schema;
mod shipped;
mod shrink;
mod stop_point;
mod sweep;
mod track_record;
mod why;

pub(crate) use ablate::ablate;
pub(crate) use crashes::crashes;
pub(crate) use export::export;
pub(crate) use faults::faults;
pub(crate) use known::{draft, with_known};
pub(crate) use list::list;
pub(crate) use new::new;
pub(crate) use plan::plan;
pub(crate) use planted::planted;
pub(crate) use real::real;
pub(crate) use replay::replay;
pub(crate) use repro::{PLAN, quoted, with_server};
pub(crate) use run::run;
pub(crate) use same::same;
pub(crate) use save::save;
pub(crate) use schema::schema;
pub(crate) use shrink::{read, shrink, shrink_of_test};
pub(crate) use sweep::{merge, sweep};
pub(crate) use why::why;
