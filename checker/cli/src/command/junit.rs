//! `--junit FILE`: writes a JUnit XML report for CI, with one test case per history and check.
//!
//! A violation is a failure. Inconclusive checks and unreadable files are errors, so that they do not count as passes.
//! The report contains no times, so the same histories and build always produce the same bytes.

use std::fmt::Write as _;

use mettle_checker::build::Build;
use mettle_checker::words::xml;
use mettle_checker::{Check, Verdict};

use super::judged::Checked;

/// Collects test cases for the report.
#[derive(Default)]
pub(crate) struct Junit {
    cases: String,
    tests: usize,
    failures: usize,
    errors: usize,
}

impl Junit {
    /// Adds the test cases for one history.
    pub(crate) fn add(&mut self, judged: &Checked) {
        match &judged.outcome {
            Err(error) => {
                self.errors += 1;
                let told = ("error", "input", &error.to_string()[..]);
                self.case(&judged.file, "input", Some(told));
            }
            Ok((_, report)) => {
                for check in &report.checks {
                    self.check(&judged.file, check);
                }
            }
        }
    }

    fn check(&mut self, file: &str, check: &Check) {
        let told = match &check.verdict {
            Verdict::Legal => None,
            Verdict::Broken(violation) => {
                self.failures += 1;
                Some(("failure", "broken", &violation.reason[..]))
            }
            Verdict::Unknown(doubt) => {
                self.errors += 1;
                Some(("error", "unknown", &doubt.reason[..]))
            }
        };
        self.case(file, check.name, told);
    }

    fn case(&mut self, file: &str, name: &str, told: Option<(&str, &str, &str)>) {
        self.tests += 1;
        let (file, name) = (xml(file), xml(name));
        let _ = write!(self.cases, "    <testcase classname=\"{file}\" name=\"{name}\"");
        match told {
            None => self.cases.push_str("/>\n"),
            Some((element, kind, reason)) => {
                let reason = xml(reason);
                let _ = write!(
                    self.cases,
                    ">\n      <{element} type=\"{kind}\" message=\"{reason}\">{reason}</{element}>\n    \
                     </testcase>\n"
                );
            }
        }
    }

    /// Returns the XML document.
    pub(crate) fn document(&self) -> String {
        let Junit { cases, tests, failures, errors } = self;
        let build = xml(&Build::current().long());
        let counts = format!(
            "name=\"mettle-check\" tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\""
        );
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {counts}>\n  \
             <testsuite {counts} skipped=\"0\">\n    \
             <properties><property name=\"build\" value=\"{build}\"/></properties>\n{cases}  </testsuite>\n</testsuites>\n"
        )
    }
}
