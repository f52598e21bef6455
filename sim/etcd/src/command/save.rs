//! `save`: writes a plan for version control, with only the settings that differ from the defaults.

use std::path::Path;

use mettle_scenarios::Plan;
use mettle_scenarios::plan::SAVED_BYTES_MAX;
use mettle_server::probe::NAMES;

use super::{repro, shrink};
use crate::args::SaveArgs;
use crate::console::Console;
use crate::error::HarnessError;

/// Saves the plan of a report.
pub(crate) fn save(args: &SaveArgs, console: Console) -> Result<u8, HarnessError> {
    let plan = shrink::read(&args.plan, NAMES)?;
    write(&plan, &args.file)?;
    let run = repro::planted(repro::kept(&args.file), &plan.plants);
    console.text(&format!("{}\n  run it   {run}", args.file.display()));
    Ok(0)
}

/// Writes a saved plan, with its planted bugs disabled.
pub(super) fn write(plan: &Plan, path: &Path) -> Result<(), HarnessError> {
    let text = Plan { plants: Vec::new(), ..plan.clone() }.print_saved();
    if text.len() > SAVED_BYTES_MAX {
        return Err(HarnessError::PlanTooLarge { bytes: text.len() });
    }
    mettle_output::write_with_parents(path, mettle_output::OutputKind::SavedPlan, text)
        .map_err(|cause| HarnessError::Path { path: path.to_owned(), cause })
}
