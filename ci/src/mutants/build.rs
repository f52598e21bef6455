//! Draws a sample of mutants, and builds the simulator on a copy of the server that contains all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash as _, Hasher as _};
use std::path::{Path, PathBuf};

use serde_json::Value;
use siphasher::sip::SipHasher13;

use super::sites::{self, Site};
use crate::cargo::target;
use crate::measured::{self, SOURCE};

/// Parts of the paths of files that have no mutants: tests and checks, and what the simulated build lacks.
const SKIPPED: [&str; 4] = ["tests", "invariants", "sim_report", "auth/jwt"];

/// A simulator binary, and its mutants by number.
pub(crate) struct Sample {
    pub(super) program: PathBuf,
    pub(super) mutants: BTreeMap<usize, Site>,
    /// The number of sites that the sample was drawn from.
    pub(super) sites: usize,
}

/// Builds `count` mutants of the core modules. A site that the compiler refuses is replaced by the next one.
pub(crate) fn build(root: &Path, count: usize, seed: &str) -> Result<Sample, String> {
    let (source, mut files, mut all) = (root.join(SOURCE), BTreeMap::new(), Vec::new());
    for path in ["rs", "txt"].iter().flat_map(|extension| crate::tidy::files(&source, extension)) {
        let text = std::fs::read_to_string(source.join(&path))
            .map_err(|cause| format!("cannot read {}: {cause}", path.display()))?;
        let path = path.to_string_lossy().into_owned();
        let is_skipped = SKIPPED.iter().any(|it| path.contains(it));
        if measured::core_module(&path).is_some() && !is_skipped {
            all.extend(sites::find(&path, &text)?);
        }
        files.insert(path, text);
    }
    all.sort_by_cached_key(|site| {
        let mut hasher = SipHasher13::new();
        (seed, &site.path, site.lines.start, &site.change).hash(&mut hasher);
        hasher.finish()
    });
    let sites = all.len();
    // Spare sites save a build for each round of refusals.
    let mut mutants: BTreeMap<usize, Site> =
        all.into_iter().enumerate().take(count + count / 4 + 8).collect();
    loop {
        write_copy(&target(root).join("mutants/src"), &files, &mutants)?;
        let errors = match measured::build(root, "mutants")? {
            Ok(program) => {
                let mutants = mutants.into_iter().take(count).collect();
                return Ok(Sample { program, mutants, sites });
            }
            Err(errors) => errors,
        };
        let refused: BTreeSet<usize> = errors.iter().filter_map(|it| blame(it, &mutants)).collect();
        if refused.is_empty() {
            return Err(measured::rendered(&errors));
        }
        mutants.retain(|id, _| !refused.contains(id));
    }
}

/// Returns the site that is nearest to any place that a compiler error names.
fn blame(error: &Value, mutants: &BTreeMap<usize, Site>) -> Option<usize> {
    let parts = std::iter::once(error).chain(error["children"].as_array().into_iter().flatten());
    let spans = parts.flat_map(|part| part["spans"].as_array().into_iter().flatten());
    let distances = spans.flat_map(|span| {
        let path = span["file_name"].as_str().and_then(|it| it.rsplit_once("mutants/src/"));
        let line = span["line_start"].as_u64().unwrap_or(0) as usize;
        let in_file =
            mutants.iter().filter(move |(_, site)| path.is_some_and(|it| it.1 == site.path));
        in_file.map(move |(id, Site { lines, .. })| {
            (line.abs_diff(line.clamp(lines.start, lines.end - 1)), lines.len(), *id)
        })
    });
    distances.min().map(|(.., id)| id)
}

/// Writes the rewritten server. Unchanged files keep their timestamps, so that a resumed measurement builds nothing.
fn write_copy(
    directory: &Path,
    files: &BTreeMap<String, String>,
    mutants: &BTreeMap<usize, Site>,
) -> Result<(), String> {
    let rewritten = files.iter().map(|(path, text)| {
        let own = mutants.iter().filter(|(_, site)| site.path == *path);
        let text = sites::apply(text, &own.map(|(id, site)| (*id, site)).collect::<Vec<_>>());
        (path.as_str(), if path == "lib.rs" { text + "mod mutant;\n" } else { text })
    });
    for (path, text) in rewritten.chain([("mutant.rs", include_str!("runtime.rs").to_owned())]) {
        let path = directory.join(path);
        if std::fs::read_to_string(&path).ok().as_ref() != Some(&text) {
            std::fs::create_dir_all(path.parent().unwrap_or(directory))
                .and_then(|()| std::fs::write(&path, text))
                .map_err(|cause| format!("cannot write {}: {cause}", path.display()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_error_is_blamed_on_the_nearest_site_in_its_file() {
        let sites = sites::find("wal/a.rs", "fn f() {\na();\n\n\nb();\n}").unwrap();
        let mutants = sites.into_iter().enumerate().collect();
        let at =
            |file: &str, line: u64| json!({ "spans": [{ "file_name": file, "line_start": line }] });
        assert_eq!(blame(&at("target/mutants/src/wal/a.rs", 4), &mutants), Some(1));
        let note = json!({ "children": [at("target/mutants/src/wal/a.rs", 2)] });
        assert_eq!(blame(&note, &mutants), Some(0));
        assert_eq!(blame(&at("sim/src/wal/a.rs", 2), &mutants), None);
    }
}
