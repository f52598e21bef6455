//! Names report directories, and adds the results of later analyses to a report's HTML page.

use std::path::{Path, PathBuf};

use mettle_cluster::target::executable::Manifest;
use mettle_reports::html::{self, PageAddition};
use mettle_scenarios::Plan;
use mettle_scenarios::planted::Plant;
use serde::Serialize;

use crate::error::HarnessError;
use crate::parent::Program;

/// Default parent of report directories, relative to the current directory.
pub(super) const REPORTS: &str = "target/reports";

/// Returns a plan's report directory under `parent`, or under the default parent.
pub(super) fn report_folder(parent: Option<&Path>, plan: &Plan, program: Program) -> PathBuf {
    let name = format!("{}-{}", plan.scenario.replace('/', "-"), plan.seed);
    parent.unwrap_or(Path::new(REPORTS)).join(with_suffixes(name, &plan.plants, program))
}

fn with_suffixes(name: String, plants: &[Plant], program: Program) -> String {
    let name = program.executables.into_iter().fold(name, |name, it| name + "-" + &it.name());
    plants.iter().fold(name, |name, plant| name + "-" + &plant.to_string().replace('@', "-"))
}

/// Returns the default report directory for a saved plan: `regressions-x` for `regressions/x.json`, and `shrunk-x` for
/// `shrunk/x/plan.json`. Neither a shrunk plan nor a run with `extra_plants` may overwrite the original report.
pub(super) fn saved_plan_report_dir(
    file: &Path,
    extra_plants: &[Plant],
    program: Program,
) -> PathBuf {
    let name = |path: Option<&Path>| {
        let stem = path.and_then(Path::file_stem).unwrap_or_default();
        stem.to_string_lossy().into_owned()
    };
    let holder = file.parent();
    let (above, own) = (name(holder.and_then(Path::parent)), name(holder));
    let folder = match name(Some(file)) {
        stem if stem != "plan" => [own, stem].join("-"),
        _ if above == "reports" => own,
        _ => [above, own].join("-"),
    };
    Path::new(REPORTS).join(with_suffixes(folder, extra_plants, program))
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
    if is_empty || folder.join("plan.json").is_file() {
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

/// Returns a link to a check's finding on a report's HTML page.
pub(super) fn page_at(report: &Path, checker: &str) -> String {
    format!("{}/index.html#finding={}", report.display(), mettle_scenarios::checks::id(checker))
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
        let default = report_folder(None, &plan, Program::SIMULATOR);
        assert_eq!(default, Path::new("target/reports/faults-x-7-R2-C1-m2"));
        let below = report_folder(Some(Path::new("a/b")), &plan, Program::SIMULATOR);
        assert_eq!(below, Path::new("a/b/faults-x-7-R2-C1-m2"));
    }

    #[test]
    fn a_saved_plan_has_its_own_report_directory() {
        let folder = |file: &str| {
            let folder = saved_plan_report_dir(Path::new(file), &[], Program::SIMULATOR);
            folder.strip_prefix(REPORTS).unwrap().to_str().unwrap().to_owned()
        };
        assert_eq!(folder("scenarios/regressions/wiped.json"), "regressions-wiped");
        let extra_plants = saved_plan_report_dir(
            Path::new("reports/x/plan.json"),
            &["S5".parse().unwrap()],
            Program::SIMULATOR,
        );
        assert!(extra_plants.ends_with("x-S5"), "{extra_plants:?}");
        assert_eq!(folder("target/shrunk/faults-x-7/plan.json"), "shrunk-faults-x-7");
        assert_eq!(folder("target/reports/faults-x-7/plan.json"), "faults-x-7", "the same run");
    }
}
