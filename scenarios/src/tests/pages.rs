//! Generates `PLANTED.md` and `regressions/README.md` from their TOML tables. `UPDATE_EXPECT=1` rewrites them.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;

use expect_test::expect_file;
use serde::Deserialize;

use crate::planted::Bug;

const PLANTED: &str = "\
# Planted bugs

<!-- Generated from src/planted.toml: UPDATE_EXPECT=1 cargo test -p mettle-scenarios -->

A planted bug is a deliberate mistake in the server that proves that the checkers can find such a mistake. Only the
simulator's build has them, and each is off until `--plant BUG` names it.

| prefix | origin |
|---|---|
| R | the track record of etcd's robustness tests |
| X | other bugs that etcd shipped |
| C | classic mistakes in consensus |
| S | bugs that this server had; from S9 on, the undone fix of a [regression](regressions/README.md) |
| E | invented mistakes in the order of state writes |
| M | invented small mutations |

`cargo sim planted` enables each bug in its scenario. It fails if no seed from 1 to the last column catches the bug, if a
checker that is not listed reports it first, or if the server fails those seeds without the bug. A bug whose scenario is a
regression plan is searched for only with `--scenario`.

Each bug without a unit test in its row has a [saved plan](../docs/testing.md#saved-plans) that catches it. The
[track record](planted/TRACK_RECORD.md) says how many random runs each bug takes to catch.

| bug | what is done wrong | scenario | caught by | seeds |
|---|---|---|---|---|
";

const REGRESSIONS: &str = "\
# Bugs found in Mettle's server

<!-- Generated from ../src/regressions.toml: UPDATE_EXPECT=1 cargo test -p mettle-scenarios -->

Each row is a fixed bug, with the saved plan of a run that showed it. `cargo test` runs every plan, and
`cargo sim run scenarios/regressions/NAME.json` runs one. Each fix can be undone with the planted bug in its row, and the
plan must then fail. [Testing](../../docs/testing.md#saved-plans) says how to add a plan and how to renew one.

| bug | found by | scenario and seed | plan or test | fixed in |
|---|---|---|---|---|
";

/// A `[[regression]]` of `regressions.toml`, which describes the keys.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Regression {
    bug: String,
    found_by: String,
    #[serde(default)]
    origin: String,
    plan: Option<String>,
    test: Option<String>,
    #[serde(default)]
    fixed_in: String,
}

#[derive(Deserialize)]
struct Table {
    regression: Vec<Regression>,
}

#[test]
fn the_page_of_planted_bugs_is_current() {
    let mut page = PLANTED.to_owned();
    for bug in Bug::all() {
        let (wrong, checkers) = (bug.wrong(), bug.checkers().join(", "));
        let scenario = bug.test().map_or(bug.scenario().to_owned(), |it| format!("test `{it}`"));
        writeln!(page, "| {bug} | {wrong} | {scenario} | {checkers} | {} |", bug.seeds()).unwrap();
    }
    expect_file!["../../PLANTED.md"].assert_eq(&page);
}

#[test]
fn the_page_of_regressions_is_current_and_has_every_plan() {
    let table: Table = toml::from_str(include_str!("../regressions.toml")).unwrap();
    let plans = Bug::all().flat_map(Bug::saved_plans);
    let mut unlisted: BTreeSet<PathBuf> =
        plans.filter(|path| path.starts_with("scenarios/regressions")).collect();
    let mut page = REGRESSIONS.to_owned();
    for Regression { bug, found_by, origin, plan, test, fixed_in } in table.regression {
        let cover = match (plan, test) {
            (Some(plan), None) => {
                let path = PathBuf::from(format!("scenarios/regressions/{plan}.json"));
                assert!(unlisted.remove(&path), "no bug in planted.toml names {plan}");
                let planted = Bug::all().find(|it| it.saved_plans().contains(&path)).unwrap();
                format!("`{plan}.json`, planted {planted}")
            }
            (None, Some(test)) => format!("test `{test}`"),
            _ => panic!("a regression has either a plan or a test: {bug}"),
        };
        writeln!(page, "| {bug} | {found_by} | {origin} | {cover} | {fixed_in} |").unwrap();
    }
    assert!(unlisted.is_empty(), "regressions.toml lacks {unlisted:?}");
    expect_file!["../../regressions/README.md"].assert_eq(&page);
}
