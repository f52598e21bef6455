//! Finds the system file of a report, after the report or its project has moved.

use std::path::{Path, PathBuf};

use mettle_reports::program::{Program, moved};

use crate::origin::is_recorded;

/// Returns the system file to run for a report, whose path is absolute.
pub(super) fn system_file(recorded: &Program, report: &Path) -> PathBuf {
    let (original, directory) = (Path::new(&recorded.test), &recorded.directory);
    let first = recorded.first_location(report, &directory.join("target"));
    let has_moved = first.as_deref() != Some(report);
    let project = original.parent().unwrap_or(original);
    let was_inside = |first: &&Path| first.starts_with(directory) || first.starts_with(project);
    let first = first.as_deref().filter(|first| has_moved || was_inside(first));
    if let Some(file) =
        first.and_then(|first| moved(original, first, report)).filter(|it| it.is_file())
    {
        return file;
    }
    // The report has moved alone, or never was in the project. A file nearby may belong to another system.
    let current = std::env::current_dir().ok();
    let places = report.ancestors().filter(|_| has_moved).chain(current.as_deref());
    let nearby: Vec<PathBuf> = places
        .filter_map(|place| moved(original, directory, place))
        .filter(|it| it.is_file())
        .collect();
    let same = nearby.iter().find(|file| is_recorded(file, report));
    let chosen = same.or(nearby.first().filter(|_| !original.is_file()));
    chosen.map_or(original, PathBuf::as_path).to_owned()
}
