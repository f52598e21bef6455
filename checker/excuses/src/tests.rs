//! Tests every entry of the table, and generates its page. `UPDATE_EXPECT=1` rewrites that.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use crate::table::GROUPS;
use crate::{Cause, Excuse, Failure, Interval, Members, Release, Uses, counted, listed};

const HEAD: &str = "\
# Excuses

<!-- Generated from checker/excuses/src/table/: UPDATE_EXPECT=1 cargo test -p mettle-excuses -->

An *excuse* lets a [check](guarantees.md) accept a failure because of a fault, or of a server's known deviation. It covers
only the members, the interval and the errors in its row. An error is the id of a check, or part of a message.

A *use* is a failure that was accepted, or a case that was skipped. A verdict counts them on its line `excused`, and as
`excuse NAME` under `seen` in `verdict.json`. `--json` has the counts as `excuses`, and a sweep's as `coverage.excuses`.

The simulator takes a member's release from its `Status`. For any other history, `mettle-check` takes it from
`--server-release`, and assumes 3.7 by default.
";

fn all() -> impl Iterator<Item = &'static Excuse> {
    GROUPS.iter().flat_map(|(_, group)| *group)
}

#[test]
fn each_entry_covers_nothing_outside_its_scope() {
    for excuse in all() {
        let (name, error) = (excuse.name, excuse.errors[0]);
        let release = excuse.releases.map(|ranges| ranges[0].start);
        let cause = Cause { member: 1, time: 10..20, release };
        let covers =
            |member: u64, at_ns, error| excuse.covers(&cause, &Failure::at(member, at_ns, error));
        assert!(covers(1, 10, error) && !covers(1, 9, error), "{name}");
        assert_eq!(covers(2, 10, error), excuse.members == Members::Any, "{name}");
        let end_ns = match excuse.interval {
            Interval::During => 20,
            Interval::FromThenOn => u64::MAX,
        };
        assert!(covers(1, end_ns - 1, error) && !covers(1, end_ns, error), "{name}");
        assert!(!covers(1, 10, "something else"), "{name}");
        for releases in excuse.releases.into_iter().flatten() {
            for release in [None, Some(Release(2, 3, 8)), Some(releases.end)] {
                let cause = Cause { release, ..cause.clone() };
                assert!(!excuse.covers(&cause, &Failure::at(1_u64, 10, error)), "{name}");
            }
        }
    }
}

#[test]
fn each_entry_has_its_own_name_and_a_test_that_mentions_it() {
    let (root, mut names) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), BTreeSet::new());
    for Excuse { name, test: (file, test), .. } in all() {
        assert!(names.insert(name), "two excuses are named {name}");
        let source = std::fs::read_to_string(root.join(file)).expect(file);
        let mut tests =
            source.split("#[test").skip(1).filter_map(|text| Some(text.split_once(']')?.1));
        let body = tests.find(|it| it.trim_start().starts_with(&format!("fn {test}(")));
        let body = body.unwrap_or_else(|| panic!("{file} has no test {test}"));
        assert!(body.to_lowercase().contains(name), "{test} does not mention {name}");
    }
}

#[test]
fn only_an_accepted_failure_is_counted() {
    let (excuse, mut uses) = (&crate::table::FULL_DISK, Uses::default());
    let failure = Failure::at(1_u64, 5, excuse.errors[0]);
    assert!(!uses.excuse(excuse, [(2_u64, 0..9)], &failure));
    assert_eq!(listed(uses.counts()), None);
    assert!(uses.excuse(excuse, [(1_u64, 0..9), (1, 3..9)], &failure));
    uses.merge(&uses.clone());
    let seen = uses.counters().chain([("op put".to_owned(), 7)]).collect();
    assert_eq!(listed(counted(&seen)).unwrap(), "full_disk ×2");
}

#[test]
fn a_release_is_two_or_three_numbers() {
    for version in ["3.7", "v3.7.0", "3.7.0-rc.1"] {
        assert_eq!(Release::parse(version), Some(Release(3, 7, 0)));
    }
    for version in ["", "3", "3.x", "3.7.0.1", "etcd 3.7"] {
        assert_eq!(Release::parse(version), None);
    }
}

fn row(excuse: &Excuse) -> String {
    let Excuse { name, cause, test: (file, _), .. } = excuse;
    let members = match (excuse.members, &excuse.releases) {
        (Members::Own, None) => "that one".to_owned(),
        (Members::Any, None) => "all".to_owned(),
        (members, Some(releases)) => {
            let whose = if members == Members::Own { "one that runs" } else { "all, if one runs" };
            let ranges = releases.iter().map(|range| match range.end {
                Release::UNFIXED => format!("{} or later", range.start),
                fix => format!("{} to before {fix}", range.start),
            });
            format!("{whose} etcd {}", ranges.collect::<Vec<_>>().join(", or "))
        }
    };
    let interval = match excuse.interval {
        Interval::During => "while it lasts",
        Interval::FromThenOn => "from then on",
    };
    let errors = excuse.errors.join("`, `");
    format!("| [`{name}`](../../{file}) | {cause} | {members} | {interval} | `{errors}` |")
}

#[test]
fn the_page_of_excuses_is_current() {
    let mut page =
        format!("{HEAD}\nEach name links to a test of a failure just outside its scope.\n");
    for (heading, group) in GROUPS {
        let columns = "| name | cause | members | interval | errors |\n|---|---|---|---|---|";
        writeln!(page, "\n## {heading}\n\n{columns}").unwrap();
        for excuse in *group {
            writeln!(page, "{}", row(excuse)).unwrap();
        }
    }
    expect_test::expect_file!["../../../docs/reference/excuses.md"].assert_eq(&page);
}
