//! The protocol between a test and the child process that performs one run.

use std::path::PathBuf;

use mettle_plans::shrink::FaultActivation;
use mettle_reports::program::Program;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_world::stream::Fork;
use serde::{Deserialize, Serialize};

/// The argument that makes a test a child.
pub(crate) const CHILD: &str = "child";

/// Precedes the result on the child's standard output, which libtest writes to as well.
pub(crate) const MARKER: &str = "\nmettle-result ";

/// What the child reads from its standard input.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    /// Where in the test's source the system was defined.
    pub(crate) site: String,
    pub(crate) plan: Plan,
    pub(crate) fork: Option<Fork>,
    /// The directory to write a report to, and the program that it names.
    pub(crate) report: Option<(PathBuf, Program)>,
    /// A time whose surrounding events are wanted (ns).
    pub(crate) around_ns: Option<u64>,
}

/// The result of a run that has a verdict.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Judged {
    pub(crate) verdict: Verdict,
    pub(crate) strikes: Vec<FaultActivation>,
    /// The events just before and just after [`Job::around_ns`].
    pub(crate) events: [Vec<String>; 2],
}
