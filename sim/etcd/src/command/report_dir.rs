//! Names report directories, and adds the results of later analyses to a report's HTML page.

use mettle_sweep::flags::{REPORTS, SMALLEST};
use std::path::{Path, PathBuf};

use mettle_cluster::target::executable::Manifest;
use mettle_reports::html::{self, PageAddition};
use mettle_scenarios::Plan;
use mettle_scenarios::planted::Plant;
use serde::Serialize;

use crate::error::HarnessError;
use crate::parent::Program;

/// Returns the name of the directory that has the reports of a scenario.
pub(super) fn scenario_folder(scenario: &str, plants: &[Plant], program: Program) -> String {
    with_suffixes(scenario.replace('/', "-"), plants, program)
}

/// Returns the default report directory of a scenario's plan.
pub(super) fn report_folder(plan: &Plan, program: Program) -> PathBuf {
    Path::new(REPORTS)
        .join(scenario_folder(&plan.scenario, &plan.plants, program))
        .join(format!("seed-{}", plan.seed))
}

fn with_suffixes(name: String, plants: &[Plant], program: Program) -> String {
    let name = program.executables.into_iter().fold(name, |name, it| name + "-" + &it.name());
    plants.iter().fold(name, |name, plant| name + "-" + &plant.to_string().replace('@', "-"))
}

/// Returns the default report directory of a plan from `file`. It is never that of the run which made the plan.
pub(super) fn saved_plan_report_dir(file: &Path, plan: &Plan, program: Program) -> PathBuf {
    let name = if file.ends_with("plan.json") {
        plan.scenario.clone()
    } else {
        mettle_scenarios::name_of(file)
    };
    Path::new(REPORTS)
        .join(scenario_folder(&name, &plan.plants, program))
        .join(format!("plan-seed-{}", plan.seed))
}

/// Appends a hash of the tested executables if `folder` holds a report of others. Releases share their file name.
pub(super) fn disambiguate(mut folder: PathBuf, program: Program) -> PathBuf {
    if let Some(executables) = program.executables
        && let Ok(Some(manifest)) = Manifest::read(&folder)
        && let Some(hash) = manifest.hash_if_different(executables)
    {
        folder.as_mut_os_string().push(format!("-{hash}"));
    }
    folder
}

/// Fails if the directory is neither empty nor an earlier report.
pub(super) fn is_free(folder: &Path) -> Result<(), HarnessError> {
    let is_empty = std::fs::read_dir(folder).map_or(true, |mut files| files.next().is_none());
    if is_empty || [folder, &folder.join(SMALLEST)].iter().any(|it| it.join("plan.json").is_file())
    {
        return Ok(());
    }
    Err(HarnessError::NotAReportFolder { path: folder.to_owned() })
}

/// Makes a path absolute, so that a child with another working directory can use it.
pub(super) fn absolute(path: &Path) -> Result<PathBuf, HarnessError> {
    std::path::absolute(path).map_err(|cause| HarnessError::Path { path: path.to_owned(), cause })
}

/// Embeds the result of `shrink` or `why` in a report's HTML page. `report` is the report directory or its plan file.
/// Does nothing if there is no page.
pub(super) fn add_to_page(
    report: &Path,
    lesson: PageAddition,
    result: &impl Serialize,
) -> Result<(), HarnessError> {
    let path = folder_of(report).join("index.html");
    let Ok(page) = std::fs::read_to_string(&path) else { return Ok(()) };
    let Some(page) = html::learns(&page, lesson, result) else { return Ok(()) };
    std::fs::write(&path, page).map_err(|cause| HarnessError::ReportUnwritten { path, cause })
}

/// Returns the report directory for a path to it or to its plan file.
pub(super) fn folder_of(report: &Path) -> &Path {
    if report.is_dir() { report } else { report.parent().unwrap_or(report) }
}

/// Returns the relative path from one directory to another, such as `../../shrunk/x`.
pub(super) fn relative_path(from: &Path, to: &Path) -> Result<PathBuf, HarnessError> {
    mettle_sweep::relative_path(from, to)
        .map_err(|cause| HarnessError::Path { path: to.to_owned(), cause })
}

#[cfg(test)]
mod tests {
    use mettle_server::probe::NAMES;

    use super::*;
    use crate::planner;

    #[test]
    fn report_names_include_seed_and_planted_bugs() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n";
        let scenario = mettle_scenarios::parse("x", "faults/x", text, NAMES).unwrap();
        let plan = planner::plan(&scenario, 7, &["C1@m2".parse().unwrap(), "R2".parse().unwrap()]);
        let folder = Path::new("target/simulations/faults-x-R2-C1-m2");
        assert_eq!(report_folder(&plan, Program::SIMULATOR), folder.join("seed-7"));
        let saved = |file: &str| saved_plan_report_dir(Path::new(file), &plan, Program::SIMULATOR);
        assert_eq!(saved("any/smallest/plan.json"), folder.join("plan-seed-7"));
        assert!(
            saved("scenarios/regressions/wiped.json")
                .ends_with("regressions-wiped-R2-C1-m2/plan-seed-7")
        );
    }
}
