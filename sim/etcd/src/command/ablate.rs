//! `ablate`: finds which single kind of fault, from a plan that caught a planted bug, is enough to catch it.

use std::collections::BTreeMap;

use mettle_reports::verdict::Status;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::planted::Bug;
use mettle_scenarios::{Plan, checks};
use mettle_sweep::pool;
use serde::Serialize;

use super::bug_search::{caught, hunt, plan_with};
use crate::args::SearchArgs;
use crate::console::{self, Console};
use crate::error::{EXIT_HARNESS, HarnessError};
use crate::parent::{self, RunJob};
use crate::planner;

/// The ablation result for one bug.
#[derive(Debug, Serialize)]
struct Row {
    bug: Bug,
    scenario: String,
    /// First seed that caught the bug with all faults enabled, if any did.
    seed: Option<u64>,
    /// The check that failed in that run.
    checker: Option<String>,
    /// The check that still fails with all faults removed, if any.
    without_faults: Option<String>,
    /// For each kind of fault, the check that fails with only that kind. Empty if the bug needs no fault.
    alone: BTreeMap<&'static str, Option<String>>,
}

#[derive(Serialize)]
struct Object<'a> {
    bugs: &'a [Row],
}

/// Runs the ablation for each selected bug and prints a table.
pub(crate) fn ablate(args: &SearchArgs) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    console.text(&format!(
        "{:<4} {:>5}  {:<38} {:<50} {}",
        "bug", "seed", "check", "faults sufficient alone", "faults not sufficient alone",
    ));
    let (mut rows, mut errors) = (Vec::new(), Vec::new());
    for bug in args.chosen() {
        let row = row(args, bug, &mut errors)?;
        console.text(&line(&row));
        rows.push(row);
    }
    for error in &errors {
        console::warn(&format!("error: {error}"));
    }
    console.object(&Object { bugs: &rows })?;
    Ok(if rows.iter().any(|row| row.seed.is_none()) {
        Status::Broken.exit_code()
    } else if errors.is_empty() {
        0
    } else {
        EXIT_HARNESS
    })
}

fn row(args: &SearchArgs, bug: Bug, errors: &mut Vec<String>) -> Result<Row, HarnessError> {
    let scenario = args.scenario_of(bug)?;
    let hunted = hunt(bug, &scenario, args.seeds_of(bug), args.jobs());
    errors.extend(hunted.errors.iter().map(|(seed, why)| format!("{bug} seed {seed}: {why}")));
    let mut row = Row {
        bug,
        scenario: scenario.name.clone(),
        seed: None,
        checker: None,
        without_faults: None,
        alone: BTreeMap::new(),
    };
    let Some(catch) = hunted.caught else { return Ok(row) };
    (row.seed, row.checker) = (Some(catch.seed), Some(catch.checker));
    let plan = plan_with(bug, &scenario, catch.seed);
    let mut checkers = |words: &[Option<&'static str>]| {
        let run = |word: Option<&str>| parent::run(&RunJob::new(only(&plan, word))).verdict;
        let checker = |(verdict, word): (Result<_, _>, _)| {
            let verdict = verdict.map_err(|why| errors.push(format!("{bug} with {word:?}: {why}")));
            Some(caught(verdict.ok()?)?.checker)
        };
        pool::all(words.iter().copied(), args.jobs(), run)
            .into_iter()
            .zip(words)
            .map(checker)
            .collect::<Vec<_>>()
    };
    row.without_faults = checkers(&[None]).pop().flatten();
    if row.without_faults.is_none() {
        let words: Vec<_> = words(&plan).into_iter().map(Some).collect();
        row.alone = words.iter().copied().flatten().zip(checkers(&words)).collect();
    }
    Ok(row)
}

/// Returns the distinct kinds of fault that start the plan's `[[fault]]` rules, and the names of its directed tests.
fn words(plan: &Plan) -> Vec<&'static str> {
    let mut words: Vec<_> = rules(plan).into_values().collect();
    words.extend(planner::directed_tests(plan).iter().map(|test| test.name()));
    words.sort_unstable();
    words.dedup();
    words
}

/// Maps each `[[fault]]` rule to the kind of its first fault. Repeats and follow-up steps belong to the same rule.
fn rules(plan: &Plan) -> BTreeMap<u32, &'static str> {
    let mut first: BTreeMap<u32, (u32, &'static str)> = BTreeMap::new();
    for planned in &plan.faults {
        let found = (planned.id, planned.fault.word());
        let one = first.entry(planner::rule_of(planned.id)).or_insert(found);
        *one = (*one).min(found);
    }
    first.into_iter().map(|(rule, (_, word))| (rule, word)).collect()
}

/// Returns the plan with only the rules or the directed test of one kind, or with none for `None`.
fn only(plan: &Plan, word: Option<&str>) -> Plan {
    let rules = rules(plan);
    let mut plan = plan.clone();
    plan.directed_tests = Some(Vec::from_iter(word.and_then(DirectedTest::named)));
    plan.faults.retain(|planned| rules.get(&planner::rule_of(planned.id)).copied() == word);
    plan
}

fn line(row: &Row) -> String {
    let seed = row.seed.map_or_else(|| "-".to_owned(), |seed| seed.to_string());
    let checker = row.checker.as_deref().map_or("NOT CAUGHT", checks::id);
    let with = |is_enough: bool| {
        let faults = row.alone.iter().filter(|(_, checker)| checker.is_some() == is_enough);
        faults.map(|(word, _)| *word).collect::<Vec<_>>().join(" ")
    };
    let enough = match &row.without_faults {
        Some(_) => "no fault needed".to_owned(),
        None => with(true),
    };
    let line = format!("       {:<4} {seed:>5}  {checker:<38} {enough:<50} ", row.bug.name());
    (line + &with(false)).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use mettle_server::probe::NAMES;

    use super::*;

    #[test]
    fn a_fault_alone_keeps_its_repeats_and_what_follows_it() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n[[fault]]\nkind = 'kill'\nat = '1s'\n\
                    every = '10s'\n[[fault.then]]\nkind = 'pause'\n[[fault]]\nkind = 'isolate'\n";
        let scenario = mettle_scenarios::parse("x", "test/x", text, NAMES).unwrap();
        let plan = planner::plan(&scenario, 1, &[]);
        assert_eq!(words(&plan), ["isolate", "kill"]);
        let kills = only(&plan, Some("kill"));
        assert!(kills.faults.iter().any(|planned| planned.fault.word() == "pause"));
        assert_eq!(
            kills.faults.len() + only(&plan, Some("isolate")).faults.len(),
            plan.faults.len()
        );
        assert!(only(&plan, None).faults.is_empty());
    }
}
