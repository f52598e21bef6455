//! Writes JUnit XML reports for `mettle-check`, simulator seed sweeps and nightly runs.

use std::fmt::Write as _;

use mettle_checker::display::xml;

/// A group of test cases.
#[derive(Clone, Debug, Default)]
pub struct Suite {
    /// Its name.
    pub name: String,
    /// Its cases.
    pub cases: Vec<Case>,
}

/// A test case.
#[derive(Clone, Debug)]
pub struct Case {
    /// The `classname` attribute.
    pub class: String,
    /// Its name.
    pub name: String,
    /// The duration in seconds; `None` keeps the report reproducible.
    pub seconds: Option<f64>,
    /// Its result.
    pub status: Status,
}

/// The result of a test case.
#[derive(Clone, Debug)]
pub enum Status {
    /// It passed.
    Pass,
    /// It did not run.
    Skipped,
    /// It found a violation.
    Failure(Problem),
    /// It reached no verdict.
    Error(Problem),
}

/// Why a test case did not pass.
#[derive(Clone, Debug)]
pub struct Problem {
    /// The `type` attribute.
    pub kind: String,
    /// The text. Its first line is the `message` attribute.
    pub text: String,
}

/// Returns the complete XML document. Each suite records the `build` that produced it.
///
/// The text that `output` returns for a case becomes its `system-out`.
pub fn document(
    name: &str,
    build: &str,
    suites: &[Suite],
    output: &dyn Fn(&Case) -> Option<String>,
) -> String {
    let all = totals(suites.iter().flat_map(|suite| &suite.cases));
    let mut out = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"{}\" {all}>\n",
        xml(name)
    );
    for Suite { name, cases } in suites {
        let skipped = cases.iter().filter(|case| matches!(case.status, Status::Skipped)).count();
        let _ = writeln!(
            out,
            "  <testsuite name=\"{}\" {} skipped=\"{skipped}\">",
            xml(name),
            totals(cases.iter())
        );
        let _ = writeln!(
            out,
            "    <properties><property name=\"build\" value=\"{}\"/></properties>",
            xml(build)
        );
        out.extend(cases.iter().map(|it| case(it, output(it))));
        out += "  </testsuite>\n";
    }
    out + "</testsuites>\n"
}

fn case(Case { class, name, seconds, status }: &Case, output: Option<String>) -> String {
    let head = format!(
        "    <testcase classname=\"{}\" name=\"{}\"{}",
        xml(class),
        xml(name),
        time(*seconds)
    );
    let element = |element, Problem { kind, text }: &Problem| {
        let message = xml(text.lines().next().unwrap_or_default());
        format!("<{element} type=\"{}\" message=\"{message}\">{}</{element}>", xml(kind), xml(text))
    };
    let result = match status {
        Status::Pass if output.is_none() => return head + "/>\n",
        Status::Pass => None,
        Status::Skipped => Some("<skipped/>".to_owned()),
        Status::Failure(problem) => Some(element("failure", problem)),
        Status::Error(problem) => Some(element("error", problem)),
    };
    let output = output.map(|text| format!("<system-out>{}</system-out>", xml(&text)));
    let inner = result.into_iter().chain(output).collect::<Vec<_>>().join("\n      ");
    format!("{head}>\n      {inner}\n    </testcase>\n")
}

fn totals<'a>(cases: impl Iterator<Item = &'a Case> + Clone) -> String {
    let count = |is: fn(&Status) -> bool| cases.clone().filter(|case| is(&case.status)).count();
    let (failures, errors) =
        (count(|it| matches!(it, Status::Failure(_))), count(|it| matches!(it, Status::Error(_))));
    let seconds = cases.clone().filter_map(|case| case.seconds).reduce(|sum, one| sum + one);
    format!(
        "tests=\"{}\" failures=\"{failures}\" errors=\"{errors}\"{}",
        count(|_| true),
        time(seconds)
    )
}

fn time(seconds: Option<f64>) -> String {
    seconds.map_or_else(String::new, |seconds| format!(" time=\"{seconds:.3}\""))
}
