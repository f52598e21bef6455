//! Runs a mutant against those unit tests of the server and the client in which it has a different value.

use std::fmt;
use std::path::{Path, PathBuf};

use anstream::eprintln;
use mettle_sweep::pool::{cores, try_all};
use serde::{Deserialize, Serialize};

use super::journal::Journal;
use super::limited;

/// A test that needs more CPU-seconds than this without a mutant is left out.
const CLEAN_SECONDS_MAX: u64 = 20;

/// A crate's test binary, and the directory to run it in.
pub(super) struct Binary {
    pub(super) program: PathBuf,
    pub(super) directory: PathBuf,
}

#[derive(Clone, Serialize, Deserialize)]
struct UnitTestRun {
    has_passed: bool,
    seconds: f64,
    /// The mutants that would have had a different value.
    touched: Vec<usize>,
}

struct Test {
    /// An index into `UnitTests::binaries`.
    binary: usize,
    name: String,
    clean: UnitTestRun,
}

pub(super) struct UnitTests<'a> {
    binaries: Vec<(&'a Binary, Journal<UnitTestRun>)>,
    /// The tests that pass without a mutant, the quickest first.
    tests: Vec<Test>,
}

/// The result of one mutant's unit tests.
#[derive(Debug, PartialEq)]
pub(super) struct Tested {
    pub(super) failed: Option<String>,
    passed: usize,
    touching: usize,
}

impl fmt::Display for Tested {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.failed {
            Some(test) => write!(f, "caught by the test {test}"),
            None => write!(f, "SURVIVES {} of {} unit tests", self.passed, self.touching),
        }
    }
}

impl<'a> UnitTests<'a> {
    /// Runs each test alone and without a mutant, to learn which mutants it touches.
    pub(super) fn survey(root: &Path, binaries: &'a [Binary]) -> Result<Self, String> {
        let (mut all, mut names) = (UnitTests { binaries: vec![], tests: vec![] }, Vec::new());
        for (index, binary) in binaries.iter().enumerate() {
            let mut list = limited::command(&binary.program, None, CLEAN_SECONDS_MAX);
            let (list, _) = limited::output(list.arg("--list"), &[])?;
            let list = String::from_utf8_lossy(&list.stdout);
            let listed = list.lines().filter_map(|line| line.strip_suffix(": test"));
            names.extend(listed.map(|name| (index, name.to_owned())));
            all.binaries.push((binary, Journal::of(root, &binary.program)?));
        }
        eprintln!("mutants: running {} unit tests without a mutant", names.len());
        all.tests = try_all(&names, cores(), |(binary, name)| -> Result<_, String> {
            let clean = all.run(*binary, name, None, CLEAN_SECONDS_MAX)?;
            if !clean.has_passed {
                eprintln!("mutants: {name} fails or is too slow, and is left out");
            }
            Ok(Test { binary: *binary, name: name.clone(), clean })
        })?;
        all.tests.retain(|it| it.clean.has_passed);
        all.tests.sort_by(|one, other| one.clean.seconds.total_cmp(&other.clean.seconds));
        Ok(all)
    }

    pub(super) fn test(&self, id: usize, seconds: f64) -> Result<Tested, String> {
        test(id, &self.tests, seconds, |it| {
            let limit = limited::hang_seconds(it.clean.seconds);
            Ok(self.run(it.binary, &it.name, Some(id), limit)?.has_passed)
        })
    }

    fn run(
        &self,
        binary: usize,
        name: &str,
        mutant: Option<usize>,
        limit: u64,
    ) -> Result<UnitTestRun, String> {
        let (Binary { program, directory }, journal) = &self.binaries[binary];
        journal.get(&format!("{name} {mutant:?}"), || {
            let mut command = limited::command(program, mutant, limit);
            command.args(["--exact", name]).current_dir(directory);
            // A test must get the same input with and without a mutant, and must not rewrite the checkout.
            command.env("PROPTEST_RNG_SEED", "1").env("PROPTEST_MAX_SHRINK_ITERS", "0");
            command.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1");
            command.env_remove("UPDATE_EXPECT").env_remove("UPDATE_GOLDENFILES");
            let (output, seconds) = limited::output(&mut command, &[])?;
            let mut sites = limited::sites(String::from_utf8_lossy(&output.stderr).lines());
            sites.retain(|_, differs| *differs);
            let touched = sites.into_keys().collect();
            Ok(UnitTestRun { has_passed: output.status.success(), seconds, touched })
        })
    }
}

/// Runs the tests that touch a mutant, until one fails or their clean runs add up to more than `seconds`.
fn test(
    id: usize,
    tests: &[Test],
    mut seconds: f64,
    passes: impl Fn(&Test) -> Result<bool, String>,
) -> Result<Tested, String> {
    let touching: Vec<_> = tests.iter().filter(|it| it.clean.touched.contains(&id)).collect();
    let mut tested = Tested { failed: None, passed: 0, touching: touching.len() };
    for test in touching {
        seconds -= test.clean.seconds;
        if seconds < 0.0 {
            break;
        }
        if !passes(test)? {
            return Ok(Tested { failed: Some(test.name.clone()), ..tested });
        }
        tested.passed += 1;
    }
    Ok(tested)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_touching_tests_that_fit_the_time_are_run() {
        let tests = [("other", 0), ("weak", 1), ("strong", 1)].map(|(name, id)| {
            let clean = UnitTestRun { has_passed: true, seconds: 1.0, touched: vec![id] };
            Test { binary: 0, name: name.into(), clean }
        });
        let tested = |seconds| test(1, &tests, seconds, |it| Ok(it.name == "weak")).unwrap();
        assert_eq!(tested(1.5), Tested { failed: None, passed: 1, touching: 2 });
        assert_eq!(tested(2.5).failed.unwrap(), "strong");
    }
}
