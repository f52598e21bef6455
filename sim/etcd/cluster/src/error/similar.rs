//! Suggests similarly named report directories when the requested one does not exist.

use std::path::Path;

use mettle_scenarios::nearest;

/// Maximum number of suggestions.
const SUGGESTIONS_MAX: usize = 3;

/// Returns the remedy for a report, or a file in it, that cannot be read.
pub(super) fn remedy(path: &Path) -> String {
    match similar(path).filter(|directories| !directories.is_empty()) {
        Some(directories) => format!("did you mean {}?", directories.join(" or ")),
        None => "name a directory under target/simulations".to_owned(),
    }
}

/// Returns the sibling reports whose names start with the missing directory's name, or else the closest match.
fn similar(path: &Path) -> Option<Vec<String>> {
    let is_missing = |path: &&Path| path.file_name().is_some() && !path.exists();
    let missing = path.ancestors().take_while(is_missing).last()?;
    let (above, wrong) = (missing.parent()?, missing.file_name()?.to_str()?);
    let entries = std::fs::read_dir(Path::new(".").join(above)).ok()?.flatten();
    let reports = entries.filter(|entry| entry.path().join("plan.json").is_file());
    let mut names: Vec<String> =
        reports.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let longer = names.iter().copied().filter(|name| name.starts_with(wrong));
    let mut meant: Vec<&str> = longer.take(SUGGESTIONS_MAX).collect();
    if meant.is_empty() {
        meant.extend(nearest(wrong, &names));
    }
    Some(meant.into_iter().map(|name| above.join(name).display().to_string()).collect())
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use super::super::HarnessError;

    #[test]
    fn a_missing_report_suggests_similar_names() {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path().join("root");
        for name in ["faults-x-1-R2", "faults-x-1-C1", "smoke-y-7"] {
            std::fs::create_dir_all(root.join(name)).unwrap();
            std::fs::write(root.join(name).join("plan.json"), "").unwrap();
        }
        let remedy = |path: &str| {
            let cause = ErrorKind::NotFound.into();
            let text = HarnessError::NoReport { path: root.join(path), cause }.to_string();
            text.split_once("remedy: ").unwrap().1.replace(&format!("{}/", root.display()), "")
        };
        assert_eq!(remedy("faults-x-1/plan.json"), "did you mean faults-x-1-C1 or faults-x-1-R2?");
        assert_eq!(remedy("smoke-y-8"), "did you mean smoke-y-7?");
        assert_eq!(remedy("nothing/plan.json"), "name a directory under target/simulations");
    }
}
