//! Finds scenario files: one by path or name, or all below a folder, in a fixed order.

use std::path::{Path, PathBuf};

use crate::error::{LoadError, nearest};

/// Folder of the shipped scenarios, from the workspace root.
pub const FOLDER: &str = "scenarios";

/// All scenario files below a folder, sorted by path.
pub fn below(folder: &Path) -> Result<Vec<PathBuf>, LoadError> {
    let mut files = Vec::new();
    walk(folder, &mut files)?;
    files.sort();
    Ok(files)
}

fn walk(folder: &Path, files: &mut Vec<PathBuf>) -> Result<(), LoadError> {
    let unreadable = |reason: std::io::Error| LoadError::Unreadable {
        file: folder.display().to_string(),
        reason: reason.to_string(),
    };
    for entry in std::fs::read_dir(folder).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        let hidden = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        if hidden || path.ends_with("src") || path.ends_with("target") {
            continue;
        }
        if path.is_dir() {
            walk(&path, files)?;
        } else if path.extension().is_some_and(|ending| ending == "toml")
            && path.file_name().is_some_and(|name| name != "Cargo.toml")
        {
            files.push(path);
        }
    }
    Ok(())
}

/// The files a person means: a file, a folder, or the name of one, such as `faults/standard` and `faults`.
pub fn find(root: &Path, word: &str) -> Result<Vec<PathBuf>, LoadError> {
    let path = Path::new(word);
    if path.is_file() {
        return Ok(vec![path.to_owned()]);
    }
    if path.is_dir() {
        let files = below(path)?;
        if files.is_empty() {
            let reason = "no scenario in this folder".to_owned();
            return Err(LoadError::Unreadable { file: word.to_owned(), reason });
        }
        return Ok(files);
    }
    let named = Path::new(FOLDER).join(format!("{word}.toml"));
    if root.join(&named).is_file() {
        return Ok(vec![named]);
    }
    let shipped = below(&root.join(FOLDER)).unwrap_or_default();
    let shipped = shipped.iter().filter_map(|path| path.strip_prefix(root).ok());
    let shipped: Vec<&Path> = shipped.collect();
    let inside = inside(word, &shipped);
    if !inside.is_empty() {
        return Ok(inside);
    }
    let reason = match meant(word, &shipped) {
        Some(near) => format!("no such file; did you mean {near}?"),
        None => "no such file".to_owned(),
    };
    Err(LoadError::Unreadable { file: word.to_owned(), reason })
}

/// The scenarios of a folder that is named as `faults` is.
fn inside(word: &str, shipped: &[&Path]) -> Vec<PathBuf> {
    let folder = Path::new(FOLDER).join(word);
    shipped.iter().filter(|path| path.starts_with(&folder)).map(Into::into).collect()
}

/// The scenario whose path, name or last word is nearest to what was written.
fn meant(word: &str, shipped: &[&Path]) -> Option<String> {
    let path = |path: &Path| path.display().to_string();
    let name = |path: &Path| {
        path.strip_prefix(FOLDER).unwrap_or(path).with_extension("").display().to_string()
    };
    let last = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let ways: [&dyn Fn(&Path) -> String; 3] = [&path, &name, &last];
    ways.into_iter().find_map(|way| {
        let words: Vec<String> = shipped.iter().map(|path| way(path)).collect();
        let near = nearest(word, &words.iter().map(String::as_str).collect::<Vec<_>>())?;
        let place = words.iter().position(|word| word == near)?;
        Some(path(shipped[place]))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::planted::Bug;
    use crate::{Scenario, load};

    /// Those that shipped scenarios wait for; that the server has them is the simulator's test.
    const PROBES: [&str; 13] = [
        "compaction applied",
        "consensus follower needs a snapshot",
        "consensus vote given",
        "damaged record mended for a reader",
        "damaged records mended",
        "damaged records mended at a start",
        "log cut",
        "snapshot goes on over another connection",
        "snapshot in place",
        "snapshot sent",
        "state defragmented",
        "wal synced",
        "wal written, not yet synced",
    ];

    fn shipped() -> Vec<Scenario> {
        let files = below(Path::new(env!("CARGO_MANIFEST_DIR"))).unwrap();
        files
            .iter()
            .map(|file| load(file, &PROBES).unwrap_or_else(|error| panic!("{error}")))
            .collect()
    }

    #[test]
    fn every_shipped_scenario_loads() {
        let names: Vec<String> = shipped().into_iter().map(|scenario| scenario.name).collect();
        assert!(names.len() >= 12, "{names:?}");
        for name in ["faults/standard", "faults/leader-partition", "smoke/basic-3"] {
            assert!(names.iter().any(|found| found == name), "{name} is missing");
        }
    }

    #[test]
    fn every_planted_bug_has_a_scenario_and_none_stands_there_without_a_bug() {
        let shipped: BTreeSet<String> = shipped().into_iter().map(|one| one.name).collect();
        let hunted = Bug::all().filter(|bug| !bug.is_regression());
        let catching: BTreeSet<&str> = hunted.map(Bug::scenario).collect();
        for scenario in &catching {
            assert!(shipped.contains(*scenario), "{scenario} is to catch a bug and is not there");
        }
        let names: BTreeSet<&str> = Bug::all().map(Bug::name).collect();
        assert_eq!(names.len(), Bug::all().count(), "each bug has one row");
        for scenario in shipped.iter().filter(|name| name.starts_with("planted/")) {
            assert!(catching.contains(&scenario[..]), "{scenario} catches no bug");
        }
    }

    #[test]
    fn small_floors_are_for_smoke_and_planted() {
        for scenario in shipped() {
            let small = scenario.floor.ok_operations.is_some_and(|floor| floor < 200);
            assert!(!small || !scenario.name.starts_with("faults/"), "{}", scenario.name);
        }
    }

    #[test]
    fn a_scenario_is_found_by_path_and_by_name() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let found = find(root, "faults/standard").unwrap();
        assert_eq!(found, [Path::new("scenarios/faults/standard.toml")]);
        let error = find(root, "scenarios/faults/standart.toml").unwrap_err().to_string();
        assert!(error.contains("did you mean scenarios/faults/standard.toml?"), "{error}");
        for word in ["standard", "faults/standrd"] {
            let error = find(root, word).unwrap_err().to_string();
            assert!(error.contains("did you mean scenarios/faults/standard.toml?"), "{error}");
        }
        let shipped = below(&root.join(FOLDER)).unwrap();
        let shipped = shipped.iter().map(|path| path.strip_prefix(root).unwrap());
        let smoke = inside("smoke", &shipped.collect::<Vec<_>>());
        assert!(smoke.len() > 3 && smoke.iter().all(|path| path.starts_with("scenarios/smoke")));
    }
}
