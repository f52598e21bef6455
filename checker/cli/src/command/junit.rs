//! `--junit FILE`: one test case for each history and check.
//!
//! A violation is a failure. Inconclusive checks and unreadable files are errors, so that they do not count as passes.
//! The report contains no times, so the same histories and build always produce the same bytes.

use std::collections::BTreeMap;

use mettle_checker::build::Build;
use mettle_checker::{LINEARIZABILITY, Verdict};
use mettle_page::junit::{self, Case, Problem, Status, Suite};
use mettle_workloads::{CONSISTENCY, ISOLATION};

use super::checked::Checked;

/// Collects test cases for the report.
#[derive(Default)]
pub(crate) struct Junit {
    cases: Vec<Case>,
    /// What was not checked in each file.
    skipped: BTreeMap<String, String>,
}

impl Junit {
    /// Adds the test cases for one history.
    pub(crate) fn add(&mut self, checked: &Checked) {
        let case = |name: &str, status| Case {
            class: checked.file.clone(),
            name: name.to_owned(),
            seconds: None,
            status,
        };
        let problem = |kind: &str, text: &str| Problem { kind: kind.into(), text: text.into() };
        let status = |verdict: &Verdict| match verdict {
            Verdict::Legal => Status::Pass,
            Verdict::Broken(violation) => Status::Failure(problem("broken", &violation.reason)),
            Verdict::Unknown(doubt) => Status::Error(problem("unknown", &doubt.reason)),
        };
        match &checked.outcome {
            Err(error) => {
                self.cases.push(case("input", Status::Error(problem("input", &error.to_string()))));
            }
            Ok((_, mettle_checker::Examination { report, .. })) => {
                let lines: Vec<_> = checked
                    .not_checked()
                    .iter()
                    .map(|line| format!("not checked: {line}"))
                    .collect();
                self.skipped
                    .extend((!lines.is_empty()).then(|| (checked.file.clone(), lines.join("\n"))));
                let not_tested = checked.not_tested();
                self.cases.extend(report.checks.iter().map(|it| {
                    let is_skipped = not_tested.contains(&it.name);
                    case(it.name, if is_skipped { Status::Skipped } else { status(&it.verdict) })
                }));
            }
        }
    }

    /// Returns the whole document.
    pub(crate) fn document(&self) -> String {
        let suite = Suite { name: "mettle-check".to_owned(), cases: self.cases.clone() };
        let output = |case: &Case| {
            self.skipped
                .get(&case.class)
                .filter(|_| [LINEARIZABILITY, ISOLATION, CONSISTENCY].contains(&case.name.as_str()))
                .cloned()
        };
        junit::document("mettle-check", &Build::current().long(), &[suite], &output)
    }
}
