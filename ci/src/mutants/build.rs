//! Builds the simulator and the unit tests on a copy of the server and the client that contains all mutants.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anstream::eprintln;
use serde_json::Value;

use super::MutantsArgs;
use super::sample::{STALE, Sample};
use super::sites::{self, Site};
use super::unit_tests::Binary;
use crate::cargo::{cargo, target};
use crate::measured::{self, Compiled};

/// The mutated libraries and their directories. `ci/wrappers/mutants.sh` names them too.
const CRATES: [(&str, &str); 3] = [
    ("mettle_server", "server"),
    ("mettle_core", "server/core"),
    ("mettle_client", "server/client"),
];

/// Parts of the paths of files that have no mutants: tests, and code that only serves the simulator.
const TESTS: [&str; 6] = [
    "tests",
    "/fixtures.rs",
    "/src/log.rs",
    "/golden.rs",
    "/bounds/page.rs",
    "/ignored/section.rs",
];
const FOR_SIMULATOR: [&str; 6] = [
    "/invariants.rs",
    "/probe",
    "/sim_report.rs",
    "/simulated.rs",
    "/status_report.rs",
    "/message_trace.rs",
];

/// The directories that unit tests name relative to their source files.
const LINKED: [&str; 2] = ["docs", "server/tests"];

/// A sample, and the binaries that contain it.
pub(crate) struct Build {
    pub(super) sample: Sample,
    pub(super) simulator: PathBuf,
    pub(super) tests: Vec<Binary>,
}

/// Builds the sample that `args` select. A site that the compiler refuses counts as absent.
pub(crate) fn build(root: &Path, args: &MutantsArgs) -> Result<Build, String> {
    let (files, mut all) = (read_sources(root)?, Vec::new());
    for (path, text) in &files {
        if !TESTS.iter().chain(&FOR_SIMULATOR).any(|it| path.contains(it)) {
            all.extend(sites::find(path, text)?);
        }
    }
    eprintln!("mutants: the source has {} sites", all.len());
    let mut sample = Sample::load(root)?;
    sample.draw(all, args);
    loop {
        for mutant in sample.mutants.iter().filter(|it| it.site.is_none()) {
            eprintln!("mutants: {mutant}: {STALE}");
        }
        let sites = sample.sites();
        write_copy(root, &files, &sites)
            .map_err(|cause| format!("cannot copy the source: {cause}"))?;
        let errors = match build_tests(root)? {
            Ok(tests) => match measured::build(root, "mutants")? {
                Ok(simulator) => return Ok(Build { sample, simulator, tests }),
                Err(errors) => errors,
            },
            Err(errors) => errors,
        };
        let refused: BTreeSet<_> = errors.iter().filter_map(|it| blame(it, &sites)).collect();
        if refused.is_empty() {
            return Err(measured::rendered(&errors));
        }
        for id in refused {
            eprintln!("mutants: the compiler refuses {}", sample.mutants[id]);
            sample.mutants[id].site = None;
        }
        sample.refill();
    }
}

/// Returns the source files of the mutated crates, by their paths in the workspace.
fn read_sources(root: &Path) -> Result<BTreeMap<String, String>, String> {
    let mut files = BTreeMap::new();
    for (_, directory) in CRATES {
        let source = root.join(directory).join("src");
        for path in ["rs", "txt"].iter().flat_map(|it| crate::tidy::files(&source, it)) {
            let path = format!("{directory}/src/{}", path.display());
            let text = std::fs::read_to_string(root.join(&path))
                .map_err(|cause| format!("cannot read {path}: {cause}"))?;
            files.insert(path, text);
        }
    }
    Ok(files)
}

fn build_tests(root: &Path) -> Result<Compiled<Vec<Binary>>, String> {
    let mut command = cargo(root);
    command.args(["test", "--no-run", "--workspace", "--lib", "--features", "stateright"]);
    command.env("METTLE_EMPTY", target(root).join("mutants/src/empty.rs"));
    let binary = |(name, program): (String, PathBuf)| {
        let (_, directory) = CRATES.iter().find(|it| it.0 == name)?;
        Some(Binary { program, directory: root.join(directory) })
    };
    let built = measured::compile(root, "mutants", command)?;
    Ok(built.map(|programs| programs.into_iter().filter_map(binary).collect()))
}

/// Returns the site that is nearest to any place that a compiler error names.
fn blame(error: &Value, mutants: &[(usize, &Site)]) -> Option<usize> {
    let parts = std::iter::once(error).chain(error["children"].as_array().into_iter().flatten());
    let spans = parts.flat_map(|part| part["spans"].as_array().into_iter().flatten());
    let distances = spans.flat_map(|span| {
        let path = span["file_name"].as_str().and_then(|it| it.rsplit_once("mutants/src/"));
        let line = span["line_start"].as_u64().unwrap_or(0) as usize;
        let in_file =
            mutants.iter().filter(move |(_, site)| path.is_some_and(|it| it.1 == site.key.file));
        in_file.map(move |(id, Site { lines, .. })| {
            (line.abs_diff(line.clamp(lines.start, lines.end - 1)), lines.len(), *id)
        })
    });
    distances.min().map(|(.., id)| id)
}

/// Writes the rewritten crates. Unchanged files keep their timestamps, so that a resumed measurement builds nothing.
fn write_copy(
    root: &Path,
    files: &BTreeMap<String, String>,
    mutants: &[(usize, &Site)],
) -> std::io::Result<()> {
    let directory = target(root).join("mutants/src");
    let write = |path: &str, text: &str| {
        let path = directory.join(path);
        if std::fs::read_to_string(&path).is_ok_and(|old| old == text) {
            return Ok(());
        }
        std::fs::create_dir_all(path.parent().unwrap_or(&directory))?;
        std::fs::write(&path, text)
    };
    for (path, text) in files {
        let own: Vec<_> = mutants.iter().filter(|it| it.1.key.file == *path).copied().collect();
        let mut text = sites::apply(text, &own);
        if let Some(source) = path.strip_suffix("/lib.rs") {
            text += "mod mutant;\n";
            write(&format!("{source}/mutant.rs"), include_str!("runtime.rs"))?;
        }
        write(path, &text)?;
    }
    for path in LINKED {
        // An existing link may lead to another checkout.
        let _ = std::fs::remove_file(directory.join(path));
        std::os::unix::fs::symlink(root.join(path), directory.join(path))?;
    }
    write("empty.rs", "")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_error_is_blamed_on_the_nearest_site_in_its_file() {
        let sites = sites::find("wal/a.rs", "fn f() {\na();\n\n\nb();\n}").unwrap();
        let mutants: Vec<_> = sites.iter().enumerate().collect();
        let at =
            |file: &str, line: u64| json!({ "spans": [{ "file_name": file, "line_start": line }] });
        assert_eq!(blame(&at("target/mutants/src/wal/a.rs", 4), &mutants), Some(1));
        let note = json!({ "children": [at("target/mutants/src/wal/a.rs", 2)] });
        assert_eq!(blame(&note, &mutants), Some(0));
        assert_eq!(blame(&at("sim/src/wal/a.rs", 2), &mutants), None);
    }
}
