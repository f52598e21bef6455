//! The runs of a sweep as JUnit XML, which services that build and test know how to show.
//!
//! Each scenario is a test suite and each seed a test case. The time of a case is CPU time.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use mettle_checker::build::Build;
use mettle_checker::words::xml;

use super::ended::Ended;

/// Every run so far, by scenario and seed.
#[derive(Debug, Default)]
pub(super) struct Junit(BTreeMap<String, BTreeMap<u64, Case>>);

/// One run.
#[derive(Debug)]
struct Case {
    seconds: f64,
    failure: Option<Failure>,
}

/// Why a run did not pass.
#[derive(Debug)]
struct Failure {
    /// `failure`, or `error` if the harness failed.
    element: &'static str,
    checker: String,
    reason: String,
    repro: String,
}

impl Junit {
    /// Adds a run.
    pub(super) fn add(&mut self, ended: &Ended) {
        let failure = ended.finding().map(|(word, finding)| Failure {
            element: if word == "error" { "error" } else { "failure" },
            checker: finding.checker,
            reason: finding.reason,
            repro: Build::current().annotate(&ended.repro),
        });
        let case = Case { seconds: ended.cpu_seconds, failure };
        self.0.entry(ended.scenario.clone()).or_default().insert(ended.seed, case);
    }

    /// The file's text. A `shortfall` of the whole sweep is an error of its own, so that the file is not green.
    pub(super) fn print(&self, shortfall: Option<&str>) -> String {
        let mut text = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".to_owned();
        let whole = shortfall.map(|reason| {
            let (checker, reason) = ("incomplete".to_owned(), reason.to_owned());
            Case {
                seconds: 0.0,
                failure: Some(Failure { element: "error", checker, reason, repro: String::new() }),
            }
        });
        let all = totals(self.0.values().flat_map(BTreeMap::values).chain(&whole));
        let _ = writeln!(text, "<testsuites name=\"cargo sim sweep\" {all}>");
        let build = xml(&Build::current().long());
        let build =
            format!("    <properties><property name=\"build\" value=\"{build}\"/></properties>");
        if let Some(case @ Case { failure: Some(failure), .. }) = &whole {
            let _ = writeln!(
                text,
                "  <testsuite name=\"sweep\" {}>\n{build}",
                totals([case].into_iter())
            );
            let _ = writeln!(
                text,
                "    <testcase classname=\"sweep\" name=\"complete\"{}  </testsuite>",
                failure.print()
            );
        }
        for (scenario, cases) in &self.0 {
            let (name, sums) = (xml(scenario), totals(cases.values()));
            let _ = writeln!(text, "  <testsuite name=\"{name}\" {sums}>\n{build}");
            for (seed, case) in cases {
                let seconds = case.seconds;
                let _ = write!(
                    text,
                    "    <testcase classname=\"{name}\" name=\"seed {seed}\" time=\"{seconds:.3}\""
                );
                text += &case.failure.as_ref().map_or_else(|| "/>\n".to_owned(), Failure::print);
            }
            text += "  </testsuite>\n";
        }
        text + "</testsuites>\n"
    }
}

impl Failure {
    /// The rest of a test case that failed.
    fn print(&self) -> String {
        let Failure { element, checker, reason, repro } = self;
        let brief = xml(reason.lines().next().unwrap_or_default());
        let (checker, reason, repro) = (xml(checker), xml(reason), xml(repro));
        format!(
            ">\n      <{element} type=\"{checker}\" message=\"{brief}\">{reason}\n{repro}</{element}>\n    \
             </testcase>\n"
        )
    }
}

/// The attributes that sum up test cases.
fn totals<'a>(cases: impl Iterator<Item = &'a Case>) -> String {
    let (mut tests, mut failures, mut errors, mut seconds) = (0_u64, 0_u64, 0_u64, 0.0);
    for case in cases {
        tests += 1;
        seconds += case.seconds;
        match &case.failure {
            Some(failure) if failure.element == "error" => errors += 1,
            Some(_) => failures += 1,
            None => {}
        }
    }
    format!("tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\" time=\"{seconds:.3}\"")
}

#[cfg(test)]
mod tests {
    use super::super::ended::Judged;
    use super::*;

    #[test]
    fn a_reason_is_text_whatever_stands_in_it() {
        let mut junit = Junit::default();
        junit.add(&Ended {
            scenario: "test/x".to_owned(),
            seed: 7,
            faults: Vec::new(),
            judged: Judged::Error("a < b && \"c\" ]]>\u{1b}[0m\nmore".to_owned()),
            cpu_seconds: 0.25,
            peak_mb: 1.5,
            repeated: false,
            report: None,
            repro: "cargo sim run 'x>y'".to_owned(),
        });
        expect_test::expect![[r#"
            <?xml version="1.0" encoding="UTF-8"?>
            <testsuites name="cargo sim sweep" tests="2" failures="0" errors="2" time="0.250">
              <testsuite name="sweep" tests="1" failures="0" errors="1" time="0.000">
                <properties><property name="build" value="0.1.0 (unknown commit, unknown compiler)"/></properties>
                <testcase classname="sweep" name="complete">
                  <error type="incomplete" message="the sweep was stopped after 1 of 9 runs">the sweep was stopped after 1 of 9 runs
            </error>
                </testcase>
              </testsuite>
              <testsuite name="test/x" tests="1" failures="0" errors="1" time="0.250">
                <properties><property name="build" value="0.1.0 (unknown commit, unknown compiler)"/></properties>
                <testcase classname="test/x" name="seed 7" time="0.250">
                  <error type="harness" message="a &lt; b &amp;&amp; &quot;c&quot; ]]&gt;\u001b[0m">a &lt; b &amp;&amp; &quot;c&quot; ]]&gt;\u001b[0m
            more
            cargo sim run 'x&gt;y'  # build unknown commit, unknown compiler</error>
                </testcase>
              </testsuite>
            </testsuites>
        "#]]
        .assert_eq(&junit.print(Some("the sweep was stopped after 1 of 9 runs")));
    }
}
