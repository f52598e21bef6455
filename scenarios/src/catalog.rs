//! Finds scenario files by path, name or directory, and returns them in sorted order.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::error::{LoadError, nearest};
use crate::reader::Layers;
use crate::scenario::{CheckScript, Scenario, name_of, read, text_of};
use crate::settings::MEMBERS_MAX;

/// The directory of the shipped scenarios, relative to the workspace root.
pub const FOLDER: &str = crate::file::FOLDER;

/// Returns all scenario files under a directory, sorted by path.
pub fn below(folder: &Path) -> Result<Vec<PathBuf>, LoadError> {
    let mut files = Vec::new();
    walk(folder, &mut files)?;
    files.sort();
    Ok(files)
}

/// Returns whether a search of a directory skips this entry: it is hidden, or has a crate's sources, builds or reports.
pub fn is_passed_over(path: &Path) -> bool {
    let is_of_crate = || path.with_file_name("Cargo.toml").exists();
    // Earlier releases stored their reports in `target/reports`.
    let has_reports = || ["simulations", "reports"].iter().any(|name| path.join(name).is_dir());
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'))
        || path.ends_with("src") && is_of_crate()
        || path.ends_with("target") && (is_of_crate() || has_reports())
}

fn walk(folder: &Path, files: &mut Vec<PathBuf>) -> Result<(), LoadError> {
    let unreadable = |reason: std::io::Error| LoadError::Unreadable {
        file: folder.display().to_string(),
        reason: reason.to_string(),
    };
    for entry in std::fs::read_dir(folder).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        if is_passed_over(&path) {
            continue;
        }
        if path.is_dir() {
            walk(&path, files)?;
        } else if path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("toml"))
            && path.file_name().is_some_and(|name| name != "Cargo.toml")
        {
            files.push(path);
        }
    }
    Ok(())
}

/// Resolves a path or scenario name to existing files under `root`. See [`Catalog::find`].
pub fn find(root: &Path, word: &str) -> Result<Vec<PathBuf>, LoadError> {
    Catalog { root, built_in: &[] }.find(word)
}

/// The scenarios and plans that a command can name: files on disk, and files built into the binary.
///
/// A file on disk takes precedence over a built-in file with the same path.
#[derive(Clone, Copy, Debug)]
pub struct Catalog<'a> {
    /// The directory that holds [`FOLDER`], if there is one.
    pub root: &'a Path,
    /// Path and text of each built-in file. Paths begin with [`FOLDER`].
    pub built_in: &'a [(&'a str, &'a str)],
}

impl<'a> Catalog<'a> {
    /// Returns the sorted paths of all scenarios, under [`FOLDER`] or built in, relative to the root.
    pub fn all(self) -> Result<Vec<PathBuf>, LoadError> {
        let folder = self.root.join(FOLDER);
        let on_disk = if folder.is_dir() { below(&folder)? } else { Vec::new() };
        let on_disk = on_disk.iter().filter_map(|path| path.strip_prefix(self.root).ok());
        let built_in = self.built_in.iter().map(|(path, _)| Path::new(path));
        let built_in = built_in.filter(|path| path.extension().is_some_and(|it| it == "toml"));
        let all: BTreeSet<&Path> = on_disk.chain(built_in).collect();
        Ok(all.into_iter().map(Path::to_owned).collect())
    }

    /// Resolves a path, or a name such as `faults/standard` or `faults`, to scenario files.
    pub fn find(self, word: &str) -> Result<Vec<PathBuf>, LoadError> {
        let unreadable = |reason| Err(LoadError::Unreadable { file: word.to_owned(), reason });
        let path = Path::new(word);
        if path.is_file() {
            return Ok(vec![path.to_owned()]);
        }
        if path.is_dir() {
            let files = below(path)?;
            if files.is_empty() {
                return unreadable("the directory contains no scenarios".to_owned());
            }
            return Ok(files);
        }
        let all = self.all().unwrap_or_default();
        let all: Vec<&Path> = all.iter().map(PathBuf::as_path).collect();
        let found = named(word, &all);
        if !found.is_empty() {
            return Ok(found);
        }
        unreadable(match suggestion(word, &all) {
            Some(near) => format!("no such file; did you mean {near}?"),
            None => "no such file".to_owned(),
        })
    }

    /// Reads a scenario that [`Catalog::find`] returned. See [`load_judged`](crate::load_judged).
    pub fn load(
        self,
        path: &Path,
        probes: &[&str],
        guarantees: &[&str],
    ) -> Result<Scenario, LoadError> {
        self.load_with(path, probes, guarantees, |_| Ok(()), &[])
    }

    /// Like [`Catalog::load`], but also rejects each scripted request that fails `check_script`, with its line.
    pub fn load_with(
        self,
        path: &Path,
        probes: &[&str],
        guarantees: &[&str],
        check_script: CheckScript,
        only_faults: &[&str],
    ) -> Result<Scenario, LoadError> {
        let mut layers = self.layers(path)?;
        if !only_faults.is_empty() {
            layers.add_overrides("--faults", &format!("[swarm]\nonly = {only_faults:?}\n"));
        }
        read((&layers, &[]), probes, MEMBERS_MAX, &name_of(path), Some(guarantees), check_script)
    }

    /// Like [`Catalog::read`], but a valid scenario is followed by the text of the files that it extends.
    pub fn read_with_bases(self, path: &Path) -> std::io::Result<String> {
        let layers = if crate::file::is_plan(path) { None } else { self.layers(path).ok() };
        layers.map_or_else(|| self.read(path), |layers| Ok(layers.text()))
    }

    fn layers(self, path: &Path) -> Result<Layers, LoadError> {
        let text = self.built_in(path).map_or_else(|| text_of(path), |it| Ok(it.to_owned()))?;
        Layers::load(&path.display().to_string(), &text, &|base| self.read(base))
    }

    /// Returns the text of a file, on disk or built in.
    pub fn read(self, path: &Path) -> std::io::Result<String> {
        self.built_in(path).map_or_else(|| crate::file::read_text(path), |it| Ok(it.to_owned()))
    }

    fn built_in(self, path: &Path) -> Option<&'a str> {
        let (_, text) = *self.built_in.iter().find(|(known, _)| Path::new(known) == path)?;
        (!path.exists()).then_some(text)
    }
}

/// Returns the scenario with this name, or else all scenarios in the directory with this name.
fn named(name: &str, all: &[&Path]) -> Vec<PathBuf> {
    let name = Path::new(name);
    let path = Path::new(FOLDER).join(name.strip_prefix(FOLDER).unwrap_or(name));
    let file = path.with_added_extension("toml");
    if all.contains(&file.as_path()) {
        return vec![file];
    }
    all.iter().filter(|known| known.starts_with(&path)).map(Into::into).collect()
}

/// Suggests the scenario whose path, name or file stem is closest to the mistyped `word`.
fn suggestion(word: &str, shipped: &[&Path]) -> Option<String> {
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
    use super::*;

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
        let smoke = find(root, "scenarios/smoke").unwrap();
        assert!(smoke.len() > 3 && smoke.iter().all(|path| path.starts_with("scenarios/smoke")));
    }

    #[test]
    fn a_search_passes_over_reports_but_not_a_folder_that_is_only_named_target() {
        let root = tempfile::tempdir().unwrap();
        for folder in ["new/target/simulations", "old/target/reports", "own/target"] {
            std::fs::create_dir_all(root.path().join(folder)).unwrap();
            std::fs::write(root.path().join(folder).join("x.toml"), "").unwrap();
        }
        assert_eq!(below(root.path()).unwrap(), [root.path().join("own/target/x.toml")]);
    }

    #[test]
    fn built_in_files_are_found_without_a_directory() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n";
        let (one, two) = ("scenarios/x/one.toml", "scenarios/planted/reference/two.toml");
        let built_in = [(one, text), (two, text), ("scenarios/x/plan.json", "{}")];
        let catalog = Catalog { root: Path::new("/no/such/directory"), built_in: &built_in };
        assert_eq!(catalog.all().unwrap(), [two, one].map(PathBuf::from));
        for word in ["x/one", "x", "x/", "scenarios/x", one] {
            assert_eq!(catalog.find(word).unwrap(), [Path::new(one)], "{word}");
        }
        assert_eq!(catalog.find("planted/reference/two").unwrap(), [Path::new(two)]);
        assert!(catalog.find("x/onw").unwrap_err().to_string().contains(one));
        assert_eq!(catalog.load(Path::new(one), &[], &[]).unwrap().name, "x/one");
        assert_eq!(catalog.read(Path::new("scenarios/x/plan.json")).unwrap(), "{}");
    }

    #[test]
    fn a_file_on_disk_hides_a_built_in_one() {
        let catalog = Catalog { root: Path::new("."), built_in: &[("Cargo.toml", "built in")] };
        assert!(catalog.read(Path::new("Cargo.toml")).unwrap().starts_with("[package]"));
    }
}
