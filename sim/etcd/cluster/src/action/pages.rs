//! Generates the files that list every action, including those that this crate declares. `UPDATE_EXPECT=1` rewrites them.

use std::fmt::Write as _;

use expect_test::expect_file;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::{fault, needs};

const EXCLUSIONS: &str = "\
# Exclusions

<!-- Generated from the declared needs: UPDATE_EXPECT=1 cargo test -p mettle-cluster -->

This table lists what the simulator does not combine, and why. A sweep reports any other empty cell of its
[matrix](../contributing/simulating-mettled.md#the-matrix) as a gap.

| where | what | need or reason |
|---|---|---|
";

/// Writes one row for each distinct reason, with all the names that it applies to.
fn rows<R: ToString>(
    page: &mut String,
    place: &str,
    entries: impl IntoIterator<Item = (&'static str, R)>,
) {
    let mut rows: Vec<(String, Vec<&str>)> = Vec::new();
    for (name, reason) in entries {
        let reason = reason.to_string();
        match rows.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, names)) => names.push(name),
            None => rows.push((reason, vec![name])),
        }
    }
    for (reason, names) in rows {
        writeln!(page, "| {place} | `{}` | {reason} |", names.join("`, `")).unwrap();
    }
}

#[test]
fn the_page_of_exclusions_is_current() {
    let mut page = EXCLUSIONS.to_owned();
    // A test of `mettle-reports` checks these rows.
    let current = expect_file!["../../../../../docs/reference/exclusions.md"];
    page.extend(current.data().split_inclusive('\n').filter(|row| row.starts_with("| matrix ")));
    let kinds = || fault::all().map(|(_, kind)| kind);
    let sizes = kinds()
        .map(|it| (it.word, it.targets.needs_members.max(1 + u32::from(it.targets.needs_peers))));
    let sizes = sizes.filter(|(_, least)| *least > 1);
    rows(
        &mut page,
        "action, when planned",
        sizes.map(|(name, least)| (name, format!("at least {least} members"))),
    );
    let due = kinds()
        .flat_map(|kind| needs::of(kind).into_iter().map(|need| (kind.word, need.description())));
    rows(&mut page, "action, when due", due);
    let needs = DirectedTest::ALL
        .iter()
        .flat_map(|test| test.needs().iter().map(|need| (test.name(), need.description())));
    rows(&mut page, "directed test", needs);
    let alone =
        "a run without `alter_state` or `rollback`, which only an undisturbed peer can detect";
    rows(&mut page, "swarm", [("held_permille", alone)]);
    rows(
        &mut page,
        "not with real processes",
        kinds().filter_map(|it| Some((it.word, it.only_simulated?))),
    );
    let triggers = ["after = \"probe:…\"", "after = \"state:…\""];
    rows(
        &mut page,
        "not with real processes",
        triggers.map(|it| (it, "real processes do not report probes or states")),
    );
    current.assert_eq(&page);
}

#[test]
fn the_page_of_faults_is_current() {
    expect_file!["../../../../../docs/reference/faults.md"].assert_eq(&fault::page());
    for (_, kind) in fault::all() {
        assert!(!kind.about.is_empty() && !kind.effect.is_empty(), "{}", kind.word);
    }
}

#[test]
fn the_schema_is_current() {
    expect_file!["../../../../../scenarios/schema.json"].assert_eq(&mettle_scenarios::schema());
}
