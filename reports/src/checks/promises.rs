//! Renders `promises.txt`, the manual's promises and their checks, and verifies every name in it.
//!
//! A line `# PAGE#ANCHOR` names a section under `docs/`. Each line after it is `PROMISE | NAME…`, where a name is a
//! check's id, a `test_function()`, or a `!planted_bug` that one of the line's checks catches.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use mettle_scenarios::{checks, planted::Bug};

pub(super) const TABLE: &str = include_str!("promises.txt");

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Returns the rows of a Markdown table, or one line for each error.
pub(super) fn rows(table: &str) -> Result<String, String> {
    let mut tests = BTreeMap::new();
    find_tests("server", &mut tests);
    find_tests("sim/tests", &mut tests);
    let (mut rows, mut errors, mut section) = (String::new(), Vec::new(), String::new());
    for line in table.lines().filter(|line| !line.is_empty()) {
        let result = match line.strip_prefix("# ") {
            Some(target) => link(target).map(|link| section = link),
            None => cells(line, &tests).map(|cells| {
                writeln!(rows, "| {} | {cells} |", std::mem::take(&mut section)).unwrap();
            }),
        };
        errors.extend(result.err());
    }
    if errors.is_empty() { Ok(rows) } else { Err(errors.join("\n")) }
}

/// Adds the name and the file of each test under `directory`.
fn find_tests(directory: &str, tests: &mut BTreeMap<String, String>) {
    for entry in Path::new(ROOT).join(directory).read_dir().unwrap().map(Result::unwrap) {
        let path = format!("{directory}/{}", entry.file_name().display());
        if entry.path().is_dir() && entry.file_name() != "target" {
            find_tests(&path, tests);
        } else if entry.path().extension().is_some_and(|it| it == "rs") {
            let mut is_test = false;
            for line in std::fs::read_to_string(entry.path()).unwrap().lines().map(str::trim) {
                // The simulator's tests have no attribute, and are known by their result.
                is_test |= line.starts_with("#[test")
                    || line.starts_with("#[tokio::test")
                    || line.ends_with("() -> Result<(), Failed> {");
                if let Some((name, _)) = line.split_once("fn ").and_then(|it| it.1.split_once('('))
                    && std::mem::take(&mut is_test)
                {
                    tests.insert(name.to_owned(), path.clone());
                }
            }
        }
    }
}

fn link(target: &str) -> Result<String, String> {
    let (page, anchor) = target.split_once('#').unwrap_or_default();
    let text = std::fs::read_to_string(format!("{ROOT}/docs/{page}")).unwrap_or_default();
    let mut titles =
        text.lines().filter_map(|line| Some(line.strip_prefix('#')?.split_once(' ')?.1));
    let title = titles.find(|title| title.to_lowercase().replace(' ', "-") == anchor);
    let title = title.ok_or(format!("no section {target}"))?;
    Ok(format!("[{}: {title}]({target})", page.trim_end_matches(".md")))
}

fn cells(line: &str, tests: &BTreeMap<String, String>) -> Result<String, String> {
    let (promise, names) = line.split_once(" |").unwrap_or((line, ""));
    let (mut evidence, mut bugs) = (Vec::new(), Vec::new());
    for name in names.split_whitespace() {
        if let Some(label) = name.strip_prefix('!') {
            let bug = Bug::all().find(|it| it.label() == label).ok_or(format!("no bug {label}"))?;
            if !names
                .split_whitespace()
                .any(|it| bug.checkers().contains(&&*checks::in_verdict(it)))
            {
                return Err(format!("no listed check catches {label}"));
            }
            bugs.push(format!("`{label}`"));
        } else if let Some(test) = name.strip_suffix("()") {
            let file = tests.get(test).ok_or(format!("no test {test}"))?;
            let kind = if file.contains("/src/") { "unit test" } else { "test" };
            evidence.push(format!("{kind} [{}](../{file})", test.replace('_', " ")));
        } else {
            super::meaning(name).ok_or(format!("no check {name}"))?;
            evidence.push(format!("`{name}`"));
        }
    }
    if evidence.is_empty() {
        return Err(format!("nothing checks: {promise}"));
    }
    Ok(format!("{promise} | {} | {}", evidence.join(", "), bugs.join(", ")))
}

#[test]
fn a_promise_needs_a_check_and_only_names_that_exist() {
    let table = "# proxy.md#gone\nA.\nB. | gone\nC. | main()\nD. | lease !gone\nE. | lease !no_pre_vote\nF. | lease";
    expect_test::expect![[r"
        no section proxy.md#gone
        nothing checks: A.
        no check gone
        no test main
        no bug gone
        no listed check catches no_pre_vote"]]
    .assert_eq(&rows(table).unwrap_err());
}
