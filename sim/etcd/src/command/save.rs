//! `save`: writes a plan for version control, with only the settings that differ from the defaults.

use std::path::Path;

use mettle_scenarios::Plan;
use mettle_scenarios::plan::SAVED_BYTES_MAX;
use mettle_server::probe::NAMES;

use super::{repro, shrink};
use crate::error::HarnessError;
use mettle_sweep::command::verify::FailureRate;
use mettle_sweep::flags::SaveFlags;

pub(crate) fn save(
    SaveFlags { report, file, max_seconds }: &SaveFlags,
) -> Result<String, HarnessError> {
    let plan = shrink::read(report, NAMES)?;
    let rate = super::verify::rate(report, &plan, std::time::Duration::from_secs(*max_seconds))?;
    write(&plan, file, rate.as_ref())?;
    let run = repro::planted(repro::kept(file), &plan.plants);
    let rate = rate.map(|rate| format!("\n{rate}")).unwrap_or_default();
    Ok(format!("wrote {}; `{run}` runs it{rate}", file.display()))
}

/// Writes a saved plan, with its planted bugs disabled.
pub(super) fn write(
    plan: &Plan,
    path: &Path,
    rate: Option<&FailureRate>,
) -> Result<(), HarnessError> {
    let text = Plan { plants: Vec::new(), ..plan.clone() }
        .print_saved_with(None, rate.map(|rate| serde_json::json!(rate)));
    if text.len() > SAVED_BYTES_MAX {
        return Err(HarnessError::PlanTooLarge { bytes: text.len() });
    }
    mettle_output::write_with_parents(path, mettle_output::OutputKind::SavedPlan, text)
        .map_err(|cause| HarnessError::Path { path: path.to_owned(), cause })
}
