//! Verifies `promises.txt`, which names what fails if a promise of the manual is broken. The pairing is model-labelled.
//!
//! A line `# PAGE#ANCHOR` names a section under `docs/`. Each line after it is `PROMISE | NAME…`, where a name is a
//! check's id, a `test_function()`, or a `!planted_bug` that one of the line's checks catches.

use std::collections::BTreeSet;
use std::path::Path;

use mettle_reports::checks::meaning;
use mettle_scenarios::{checks, planted::Bug};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

fn errors(table: &str) -> Vec<String> {
    let mut tests = BTreeSet::new();
    for directory in ["server", "sim/etcd/tests"] {
        find_tests(&Path::new(ROOT).join(directory), &mut tests);
    }
    let check = |line: &str| match line.strip_prefix("# ") {
        Some(target) => check_section(target),
        None => check_promise(line, &tests),
    };
    table.lines().filter(|line| !line.is_empty()).filter_map(|line| check(line).err()).collect()
}

/// Adds the name of each test under `directory`.
fn find_tests(directory: &Path, tests: &mut BTreeSet<String>) {
    for path in directory.read_dir().unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() && !path.ends_with("target") {
            find_tests(&path, tests);
        } else if path.extension().is_some_and(|it| it == "rs") {
            let mut is_test = false;
            for line in std::fs::read_to_string(path).unwrap().lines().map(str::trim) {
                // The simulator's tests have no attribute, and are known by their result.
                is_test |= line.starts_with("#[test")
                    || line.starts_with("#[tokio::test")
                    || line.ends_with("() -> Result<(), Failed> {");
                if let Some((name, _)) = line.split_once("fn ").and_then(|it| it.1.split_once('('))
                    && std::mem::take(&mut is_test)
                {
                    tests.insert(name.to_owned());
                }
            }
        }
    }
}

fn check_section(target: &str) -> Result<(), String> {
    let (page, anchor) = target.split_once('#').unwrap_or_default();
    let text = std::fs::read_to_string(format!("{ROOT}/docs/{page}")).unwrap_or_default();
    let mut titles =
        text.lines().filter_map(|line| Some(line.strip_prefix('#')?.split_once(' ')?.1));
    let title = titles.find(|title| title.to_lowercase().replace(' ', "-") == anchor);
    title.map(drop).ok_or(format!("no section {target}"))
}

fn check_promise(line: &str, tests: &BTreeSet<String>) -> Result<(), String> {
    let (promise, names) = line.split_once(" |").unwrap_or((line, ""));
    let names = || names.split_whitespace();
    for name in names() {
        if let Some(label) = name.strip_prefix('!') {
            let bug = Bug::all().find(|it| it.label() == label).ok_or(format!("no bug {label}"))?;
            if !names().any(|it| bug.checkers().contains(&&*checks::in_verdict(it))) {
                return Err(format!("no listed check catches {label}"));
            }
        } else if let Some(test) = name.strip_suffix("()") {
            tests.get(test).ok_or(format!("no test {test}"))?;
        } else {
            meaning(name).ok_or(format!("no check {name}"))?;
        }
    }
    names().next().map(drop).ok_or(format!("nothing checks: {promise}"))
}

#[test]
fn each_promise_of_the_manual_is_checked() {
    assert_eq!(errors(include_str!("promises.txt")), [""; 0]);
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
    .assert_eq(&errors(table).join("\n"));
}
