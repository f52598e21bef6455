//! Generates the tables of planted bugs, which `UPDATE_EXPECT=1` rewrites, and checks `regressions.toml`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;

use expect_test::expect_file;
use serde::Deserialize;

use crate::checks;
use crate::planted::Bug;

const PLANTED: &str = "\
# Planted bugs

<!-- Generated from scenarios/src/planted.toml: UPDATE_EXPECT=1 cargo test -p mettle-scenarios -->

A planted bug is a deliberate bug in the server. It proves that the checks can detect that kind of mistake. Planted bugs
exist only in the simulator's build, and each is disabled unless `--plant` names it, by label or by id.

The first letter of an id gives the bug's origin:

| prefix | origin |
|---|---|
| R | etcd bugs from the track record of etcd's robustness tests |
| X | other bugs in etcd releases |
| C | classic mistakes in consensus implementations |
| S | [bugs found in Mettle](../../scenarios/src/regressions.toml), reintroduced by reverting their fixes |
| E | invented mistakes in the order of writes to the state file |
| M | invented small mutations |

`cargo sim planted` enables each bug in its scenario, and runs seeds from 1 to the number in the last column. It fails
if no seed catches the bug, if an unlisted check reports it first, or if those seeds also fail without the bug. A bug
whose scenario is a regression plan is searched for only with `--scenario`.

Each bug has either a [saved plan](../contributing/testing.md#saved-plans) that catches it, or a test of its fix, named in its row. For
the latter, no run is known to catch the bug, and the checks are only expected to. `cargo sim planted --starts 3`
measures how many random runs it takes to catch each bug.

| label | id | what the server does wrong | scenario | caught by | seeds |
|---|---|---|---|---|---|
";

const RETIRED: &str = "
## Retired bugs

The code of these bugs was replaced. Their names are still accepted, with a warning, but planting one has no effect.
Their saved plans remain as regression tests, and must pass.

| label | id | what the server did wrong | plan or test |
|---|---|---|---|
";

/// One `[[regression]]` entry. The header of `regressions.toml` documents the keys.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Regression {
    bug: String,
    found_by: String,
    #[serde(default)]
    origin: String,
    plan: Option<String>,
    test: Option<String>,
    #[serde(rename = "fixed_in")]
    _fixed_in: Option<String>,
}

#[derive(Deserialize)]
struct Table {
    regression: Vec<Regression>,
}

#[test]
fn the_page_of_planted_bugs_is_current() {
    let mut page = PLANTED.to_owned();
    for bug in Bug::all() {
        let (label, wrong, seeds) = (bug.label(), bug.wrong(), bug.seeds());
        let ids: Vec<&str> = bug.checkers().iter().copied().map(checks::id).collect();
        let ids = ids.join(", ");
        let ids = if bug.test().is_some() { format!("expected: {ids}") } else { ids };
        let scenario = bug.test().map_or(bug.scenario().to_owned(), |it| format!("test `{it}`"));
        writeln!(page, "| `{label}` | {bug} | {wrong} | {scenario} | {ids} | {seeds} |").unwrap();
    }
    page += RETIRED;
    for bug in Bug::with_retired().filter(|bug| bug.is_retired()) {
        let plans = bug.saved_plans().into_iter().map(|path| format!("`{}`", path.display()));
        let cover: Vec<String> = plans.chain(bug.test().map(|it| format!("test `{it}`"))).collect();
        let (label, wrong, cover) = (bug.label(), bug.wrong(), cover.join(", "));
        writeln!(page, "| `{label}` | {bug} | {wrong} | {cover} |").unwrap();
    }
    expect_file!["../../../docs/reference/planted-bugs.md"].assert_eq(&page);
}

#[test]
fn the_servers_table_of_planted_bugs_is_current() {
    let mut table =
        "| bug | what is done wrong | scenario | caught by | seeds |\n|---|---|---|---|---|\n"
            .to_owned();
    for bug in Bug::all() {
        let cells = [bug.name(), bug.wrong(), bug.scenario(), &bug.checkers().join(", ")];
        writeln!(table, "| {} | {} |", cells.join(" | "), bug.seeds()).unwrap();
    }
    expect_file!["../../../server/core/src/probe/planted.txt"].assert_eq(&table);
}

#[test]
fn the_findings_count_the_bugs_that_the_simulator_found() {
    let table: Table = toml::from_str(include_str!("../regressions.toml")).unwrap();
    let is_simulated = |it: &&Regression| {
        let source = format!("{} {}", it.found_by, it.origin);
        !source.contains("review") && !source.starts_with("real processes")
    };
    let claim =
        format!("[{} bugs in `mettled`]", table.regression.iter().filter(is_simulated).count());
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/findings.md"));
    assert!(page.unwrap().contains(&claim), "{claim}");
}

#[test]
fn every_regression_has_a_plan_or_a_test_and_every_plan_is_listed() {
    let table: Table = toml::from_str(include_str!("../regressions.toml")).unwrap();
    let plans = Bug::with_retired().flat_map(Bug::saved_plans);
    let mut unlisted: BTreeSet<PathBuf> =
        plans.filter(|path| path.starts_with("scenarios/regressions")).collect();
    for Regression { bug, plan, test, .. } in table.regression {
        assert!(plan.is_some() != test.is_some(), "give exactly one of `plan` and `test`: {bug}");
        if let Some(plan) = plan {
            let path = PathBuf::from(format!("scenarios/regressions/{plan}.json"));
            assert!(unlisted.remove(&path), "no bug in planted.toml names {plan}");
        }
    }
    assert!(unlisted.is_empty(), "regressions.toml lacks {unlisted:?}");
}
