//! Collects a sweep's results as JUnit XML: one suite per scenario, and one case with its CPU time per seed.

use std::collections::BTreeMap;

use mettle_checker::build::Build;
use mettle_page::junit::{self, Case, Problem, Status, Suite};

use crate::{Outcome, RunRecord, known};

/// The test cases so far.
#[derive(Debug, Default)]
pub(crate) struct Junit {
    /// By scenario, seed and name.
    cases: BTreeMap<String, BTreeMap<(u64, String), Case>>,
    /// Each run's known failures and what it did not check, by the class and name of its case.
    notes: BTreeMap<(String, String), Vec<String>>,
}

impl Junit {
    /// Adds the case of a run.
    pub(crate) fn add(&mut self, run: &RunRecord) {
        let status = run.finding().map_or(Status::Pass, |(verdict, finding)| {
            let text =
                format!("{}\n\n{}", finding.reason.lines().next().unwrap_or_default(), run.view());
            let problem = Problem { kind: finding.checker, text };
            if verdict == "error" { Status::Error(problem) } else { Status::Failure(problem) }
        });
        let class = run.scenario.clone();
        let point = run.crash_point.as_ref().map(|point| format!(", crash point {point}"));
        let variant = point.or(run.continuation.map(|it| format!(", {it}")));
        let name = format!("seed {}{}", run.seed, variant.unwrap_or_default());
        if let Outcome::Verdict(verdict) = &run.judged {
            let known = known::counted(verdict).filter_map(|(_, note)| Some(note?.reason.clone()));
            for line in known.chain(verdict.not_checked().map(|it| format!("not checked: {it}"))) {
                self.notes.entry((class.clone(), name.clone())).or_default().push(line);
            }
        }
        let case = Case { class, name, seconds: Some(run.cpu_seconds), status };
        self.cases
            .entry(run.scenario.clone())
            .or_default()
            .insert((run.seed, case.name.clone()), case);
    }

    /// Returns the XML. A `shortfall` of the sweep as a whole adds an error case, so that CI does not show a pass.
    pub(crate) fn print(&self, command: &str, shortfall: Option<&str>) -> String {
        let incomplete = shortfall.map(|reason| {
            let status = Status::Error(Problem { kind: "incomplete".into(), text: reason.into() });
            let case =
                Case { class: "sweep".into(), name: "complete".into(), seconds: None, status };
            Suite { name: "sweep".into(), cases: vec![case] }
        });
        let scenarios = self.cases.iter().map(|(name, cases)| Suite {
            name: name.clone(),
            cases: cases.values().cloned().collect(),
        });
        let suites: Vec<Suite> = incomplete.into_iter().chain(scenarios).collect();
        let output = |case: &Case| {
            Some(self.notes.get(&(case.class.clone(), case.name.clone()))?.join("\n"))
        };
        junit::document(command, &Build::current().long(), &suites, &output)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_in_a_reason_are_escaped() {
        let mut junit = Junit::default();
        let error = Outcome::Error("a < b && \"c\" ]]>\u{1b}[0m\nmore".to_owned());
        let run = RunRecord::new("test/x", 7, error, "cargo sim run 'x>y'".to_owned());
        junit.add(&RunRecord { cpu_seconds: 0.25, ..run });
        expect_test::expect![[r#"
            <?xml version="1.0" encoding="UTF-8"?>
            <testsuites name="cargo sim sweep" tests="2" failures="0" errors="2" time="0.250">
              <testsuite name="sweep" tests="1" failures="0" errors="1" skipped="0">
                <properties><property name="build" value="0.1.0 (unknown commit, unknown compiler)"/></properties>
                <testcase classname="sweep" name="complete">
                  <error type="incomplete" message="the sweep was stopped after 1 of 9 runs">the sweep was stopped after 1 of 9 runs</error>
                </testcase>
              </testsuite>
              <testsuite name="test/x" tests="1" failures="0" errors="1" time="0.250" skipped="0">
                <properties><property name="build" value="0.1.0 (unknown commit, unknown compiler)"/></properties>
                <testcase classname="test/x" name="seed 7" time="0.250">
                  <error type="harness" message="a &lt; b &amp;&amp; &quot;c&quot; ]]&gt;\u001b[0m">a &lt; b &amp;&amp; &quot;c&quot; ]]&gt;\u001b[0m

            ERROR  test/x  seed 7
              a &lt; b &amp;&amp; &quot;c&quot; ]]&gt;\u001b[0m
              more

              next         cargo sim run 'x&gt;y'</error>
                </testcase>
              </testsuite>
            </testsuites>
        "#]]
        .assert_eq(&junit.print("cargo sim sweep", Some("the sweep was stopped after 1 of 9 runs")));
    }
}
