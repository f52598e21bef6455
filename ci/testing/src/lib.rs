//! A test harness in which a test that cannot run never passes.
//!
//! libtest decides at compile time whether a test is ignored, so a test that finds no `etcdctl` can only pass or fail.
//! Here a test declares what it [`needs`]. If a need is missing at run time, the test is reported as ignored, with the
//! reason. With `CI=true`, a missing tool that `.ci/run` should have installed fails the test instead.
//!
//! A test target sets `harness = false` in its manifest, and begins like this:
//!
//! ```text
//! #[macro_use]
//! extern crate mettle_testing; // Replaces the built-in #[test] in every module.
//!
//! fn main() -> std::process::ExitCode {
//!     mettle_testing::main()
//! }
//!
//! #[test(needs(ETCDCTL))]
//! fn a_put_is_read_back() {}
//! ```
//!
//! Write an async test as `#[test]` above `#[tokio::main]`. `#[tokio::test]` would never run, so tidy rejects it.

pub mod needs;
pub mod transcript;

use std::process::ExitCode;

#[doc(hidden)]
pub use inventory;
pub use libtest_mimic::Failed;
use libtest_mimic::{Arguments, Completion, Trial};
pub use mettle_testing_macros::test;
pub use needs::Need;

/// The reason shown for an ignored slow test. Slow tests that use libtest have the same text in `#[ignore]`.
const SLOW: &str = "slow: `cargo ci all` runs it";

/// A test, with its needs and whether it is slow.
#[must_use]
pub struct Test {
    name: String,
    body: Box<dyn FnOnce() -> Result<(), Failed> + Send>,
    needs: &'static [Need],
    is_slow: bool,
}

impl Test {
    /// Creates a test that has no needs and runs in every `cargo test`.
    pub fn new(
        name: impl Into<String>,
        body: impl FnOnce() -> Result<(), Failed> + Send + 'static,
    ) -> Test {
        Test { name: name.into(), body: Box::new(body), needs: &[], is_slow: false }
    }

    /// Returns the name by which a filter selects the test.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Makes the test run only if all of `needs` are present.
    pub fn needs(self, needs: &'static [Need]) -> Test {
        Test { needs, ..self }
    }

    /// Makes the test run only with `--ignored` or `--include-ignored`.
    pub fn slow(self) -> Test {
        Test { is_slow: true, ..self }
    }

    fn into_trial(self, arguments: &Arguments) -> Trial {
        let wants_slow = arguments.ignored || arguments.include_ignored;
        // libtest-mimic prints no reason for a test flagged as ignored, so flag it only to select or list tests.
        let is_flagged = self.is_slow && (wants_slow || arguments.list);
        let is_ci = std::env::var_os("CI").is_some_and(|value| value == "true");
        let name = self.name.clone();
        Trial::ignorable_test(name, move || match self.skip_reason(wants_slow, is_ci)? {
            Some(reason) => Ok(Completion::ignored_with(reason)),
            None => self.run().map(|()| Completion::Completed),
        })
        .with_ignored_flag(is_flagged)
    }

    /// Returns the reason to skip the test, if any. Fails if a need that CI installs is missing in CI.
    fn skip_reason(&self, wants_slow: bool, is_ci: bool) -> Result<Option<String>, String> {
        if self.is_slow && !wants_slow {
            return Ok(Some(SLOW.to_owned()));
        }
        let missing: Vec<&Need> = self.needs.iter().filter(|need| !(need.is_met)()).collect();
        if let Some(need) = missing.iter().find(|need| is_ci && need.is_installed_by_ci) {
            return Err(format!("needs {}, which is required when CI=true", need.what));
        }
        let missing: Vec<&str> = missing.iter().map(|need| need.what).collect();
        Ok((!missing.is_empty()).then(|| format!("needs {}", missing.join(" and "))))
    }

    /// Runs the test on a thread named after it, as libtest does, so that a panic message names the test.
    #[allow(clippy::disallowed_methods, reason = "the harness is not simulated")]
    fn run(self) -> Result<(), Failed> {
        let thread = std::thread::Builder::new().name(self.name).spawn(self.body)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// Runs `tests`, accepting the same command-line arguments as libtest.
pub fn run(tests: Vec<Test>) -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Many tests spend time waiting for child processes, so extra threads keep the cores busy.
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let requested = std::env::var("RUST_TEST_THREADS").ok().and_then(|count| count.parse().ok());
    arguments.test_threads = arguments.test_threads.or(requested).or(Some(cores + 3));
    let trials = tests.into_iter().map(|test| test.into_trial(&arguments)).collect();
    libtest_mimic::run(&arguments, trials).exit_code()
}

/// Runs every function that has this crate's `#[test]`.
pub fn main() -> ExitCode {
    let mut tests: Vec<Test> = inventory::iter::<Registered>().map(|it| it.0()).collect();
    assert!(
        !tests.is_empty(),
        "no test is registered: add #[macro_use] extern crate mettle_testing"
    );
    tests.sort_by(|one, other| one.name.cmp(&other.name));
    run(tests)
}

#[doc(hidden)]
pub struct Registered(pub fn() -> Test);
inventory::collect!(Registered);

#[doc(hidden)]
#[macro_export]
macro_rules! register {
    ($name:ident; $(needs($($need:path),+))? $(,)?) => {
        $crate::register!(@ $name, [$($($need),+)?], |test| test);
    };
    ($name:ident; $(needs($($need:path),+),)? slow) => {
        $crate::register!(@ $name, [$($($need),+)?], $crate::Test::slow);
    };
    (@ $name:ident, [$($need:path),*], $tier:expr) => {
        $crate::inventory::submit!($crate::Registered(|| {
            #[allow(unused_imports, reason = "most tests need nothing")]
            use $crate::needs::*;
            let path = concat!(module_path!(), "::", stringify!($name));
            let (_crate, name) = path.split_once("::").expect("a path begins with its crate");
            let test = $crate::Test::new(name, || {
                $name();
                Ok(())
            });
            ($tier)(test.needs(&[$($need),*]))
        }));
    };
}

#[cfg(test)]
mod tests {
    use super::{Need, SLOW, Test};

    const PRESENT: Need = Need { what: "a", is_met: || true, is_installed_by_ci: true };
    const TOOL: Need = Need { what: "a tool", is_met: || false, is_installed_by_ci: true };
    const DATA: Need = Need { what: "data", is_met: || false, is_installed_by_ci: false };

    fn needing(needs: &'static [Need]) -> Test {
        Test::new("t", || Ok(())).needs(needs)
    }

    #[test]
    fn a_missing_need_is_the_reason_to_ignore_a_test() {
        assert_eq!(needing(&[PRESENT]).skip_reason(false, false), Ok(None));
        let reason = needing(&[PRESENT, TOOL, DATA]).skip_reason(false, false);
        assert_eq!(reason, Ok(Some("needs a tool and data".to_owned())));
    }

    #[test]
    fn ci_fails_without_a_tool_that_it_installs_and_ignores_the_rest() {
        assert!(needing(&[DATA, TOOL]).skip_reason(false, true).unwrap_err().contains("a tool"));
        assert_eq!(needing(&[DATA]).skip_reason(false, true), Ok(Some("needs data".to_owned())));
    }

    #[test]
    fn a_slow_test_runs_on_request_and_still_checks_its_needs() {
        assert_eq!(needing(&[]).slow().skip_reason(false, true), Ok(Some(SLOW.to_owned())));
        assert_eq!(needing(&[]).slow().skip_reason(true, true), Ok(None));
        assert!(needing(&[TOOL]).slow().skip_reason(true, true).is_err());
    }
}
