//! Tests for plan format version 2, and for the saved plans in the repository.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::Plan;
use crate::plan::VERSION;
use crate::planted::Bug;
use crate::settings::LimitSettings;

/// A version 1 plan exactly as release 4ad87ed3 shipped it. Never regenerate it.
const VERSION_1: &str = include_str!("plan-1-4ad87ed3.json");

const MINIMAL: &str = r#"{
  "version": 2,
  "scenario": "x/y",
  "title": "t",
  "seed": 1,
  "members": 3,
  "duration_ns": 5,
  "converge_ns": 6,
  "limits": {"turn_events":2}
}
"#;

#[test]
fn version_1_keeps_its_meaning() {
    let LimitSettings { redb, wal_spare_segments, slow_client_s, .. } =
        Plan::parse("p", VERSION_1, &[]).unwrap().limits;
    assert_eq!((redb, wal_spare_segments, slow_client_s), (1, 0, 0));
}

#[test]
fn version_2_has_the_defaults_where_it_is_silent() {
    let plan = Plan::parse("p", MINIMAL, &[]).unwrap();
    let scenario = crate::parse("s", "s", "title = 't'\nwhy = 'w'\n[cluster]\n", &[]).unwrap();
    let defaults = scenario.limits.draw(&mut super::plans::Middle);
    assert_eq!(plan.limits, LimitSettings { turn_events: 2, ..defaults });
    assert_eq!((plan.version, plan.limits.redb, plan.limits.wal_spare_segments), (VERSION, 0, 8));
    assert_eq!(plan.print_saved(), MINIMAL);
}

#[test]
fn saving_a_plan_of_version_1_does_not_change_it() {
    let plan = Plan::parse("p", VERSION_1, &[]).unwrap();
    assert_eq!(Plan::parse("p", &plan.print_saved(), &[]).unwrap(), plan);
}

#[test]
fn an_unknown_key_is_rejected_with_its_line() {
    let error = Plan::parse("p", &MINIMAL.replace("turn_events", "turn_event"), &[]).unwrap_err();
    assert!(error.to_string().starts_with("p:9:14: unknown field `turn_event`"), "{error}");
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

#[test]
fn every_saved_plan_belongs_to_a_planted_bug() {
    let known: BTreeSet<PathBuf> = Bug::with_retired().flat_map(Bug::saved_plans).collect();
    for directory in ["scenarios/regressions", "scenarios/planted/plans"] {
        for entry in std::fs::read_dir(root().join(directory)).unwrap() {
            let path = Path::new(directory).join(entry.unwrap().file_name());
            let is_plan = path.extension().is_some_and(|it| it == "json");
            assert!(!is_plan || known.contains(&path), "planted.toml lacks {}", path.display());
        }
    }
}

#[test]
fn a_retired_bug_still_parses() {
    let bug: Bug = "S30".parse().unwrap();
    assert!(bug.is_retired() && Bug::all().all(|it| it != bug));
    assert_eq!("initial_member_taken_for_joiner".parse(), Ok(bug));
}
