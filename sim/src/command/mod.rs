//! The commands, one file each. None of them is simulated: each run is a child process.
//!
//! | file | what |
//! |---|---|
//! | `run` | one scenario, one seed, one verdict, one report |
//! | `real` | the same on real processes |
//! | `sweep` | many seeds of many scenarios |
//! | `merge` | the shares of a sweep together |
//! | `same` | seeds twice, in different surroundings |
//! | `replay` | the plan of a report again |
//! | `recorded` | checks that this build reproduces a report |
//! | `shrink` | the smallest run that fails like another one |
//! | `why` | since when a failure was certain, and which faults decided it |
//! | `planted` | every planted bug is caught |
//! | `track_record` | how many runs it takes until each is caught |
//! | `kept_plans`, `renew` | each bug's saved plan still catches it; replaces one that does not |
//! | `save` | writes a saved plan |
//! | `ablate` | which fault alone catches which planted bug |
//! | `list` | the scenarios there are |
//! | `new` | a scenario file to begin with |
//! | `plan` | what a seed makes of a scenario |
//! | `faults` | the page of faults |
//! | `schema` | the JSON Schema of scenario files |

mod ablate;
mod chosen;
mod faults;
mod hunt;
mod kept_plans;
mod list;
mod moment;
mod new;
mod plan;
mod planted;
mod real;
mod recorded;
mod renew;
mod replay;
mod report_folder;
mod repro;
mod run;
mod same;
mod save;
mod schema;
mod shipped;
mod shown;
mod shrink;
mod sweep;
mod track_record;
mod twice;
mod why;

pub(crate) use ablate::ablate;
pub(crate) use faults::faults;
pub(crate) use list::list;
pub(crate) use new::new;
pub(crate) use plan::plan;
pub(crate) use planted::planted;
pub(crate) use real::real;
pub(crate) use replay::replay;
pub(crate) use repro::{PLAN, quoted};
pub(crate) use run::run;
pub(crate) use same::same;
pub(crate) use save::save;
pub(crate) use schema::schema;
pub(crate) use shrink::{Left, read, shrink, shrink_of_test};
pub(crate) use sweep::{merge, sweep};
pub(crate) use why::why;
