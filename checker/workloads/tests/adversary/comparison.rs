//! Runs the check and the search on the same histories.

use std::collections::BTreeMap;
use std::fmt::Write;

use mettle_workloads::{Operation, Verdict};

use crate::random::Random;
use crate::search::is_legal;
use crate::specification::Specification;
use crate::system::{self, Damage, Size};

/// The number of histories in `cargo test`, and in the slow tests whose shares the manual gives.
pub(crate) const QUICK: u64 = 2_000;
pub(crate) const THOROUGH: u64 = 100_000;

/// The error is that of an operation whose form the model does not accept.
pub(crate) fn check<S: Specification>(
    specification: &S,
    history: &[Operation],
) -> Result<Verdict, String> {
    let mut checked = specification.history();
    history.iter().try_for_each(|operation| checked.push(operation))?;
    Ok(checked.check(&specification.promises()))
}

fn listing(history: &[Operation]) -> String {
    history.iter().fold(String::new(), |mut text, operation| {
        let Operation { id, process, function, input, output, outcome, call, end, .. } = operation;
        let span = call.unwrap().order..end.order;
        writeln!(text, "#{id} {span:?} p{process} {function} {input} {outcome:?} {output}")
            .unwrap();
        text
    })
}

/// Compares the two on the histories of `0..seeds`, each of 1 to 3 clients and 3 to 8 operations before the final ones.
/// A verdict of unknown does not count as a find.
pub(crate) fn compare<S: Specification>(name: &str, specification: &S, seeds: u64) {
    let (mut legal, mut broken) = (0_u64, 0_u64);
    let mut missed: BTreeMap<Damage, u64> = BTreeMap::new();
    let mut examples = Vec::new();
    for seed in 0..seeds {
        let random = &mut Random(seed);
        let size = Size { clients: 1 + random.index(3), operations: 3 + random.index(6) };
        let damage = Damage::ALL.get(random.index(Damage::ALL.len() + 1)).copied();
        let history = system::run(specification, random, size, damage);
        let rejection = match specification.other_check(&history) {
            Some(passes) => (!passes).then(|| "it is not linearizable".to_owned()),
            None => check(specification, &history)
                .map_or_else(Some, |verdict| verdict.violation.map(|violation| violation.reason)),
        };
        if is_legal(specification, &history) {
            legal += 1;
            assert_eq!(rejection, None, "{name}, seed {seed}, is legal:\n{}", listing(&history));
            continue;
        }
        let Some(damage) = damage else {
            panic!("{name}, seed {seed}, contradicts its specification:\n{}", listing(&history));
        };
        broken += 1;
        if rejection.is_none() {
            *missed.entry(damage).or_default() += 1;
            let example = || format!("seed {seed}, {damage:?}:\n{}", listing(&history));
            examples.extend((examples.len() < 8).then(example));
        }
    }
    let found = broken - missed.values().sum::<u64>();
    let share = found as f64 * 100.0 / broken as f64;
    println!(
        "{name}: {legal} legal; found {found} of {broken} broken, {share:.2} %; missed {missed:?}"
    );
    assert!(broken >= seeds / 25, "{name}: too few histories are broken");
    assert!(share >= 95.0, "{name} misses too much, such as\n{}", examples.join("\n"));
}

/// Defines a module with the quick test and the slow one of a specification.
macro_rules! compare_with_search {
    ($name:ident, $specification:expr) => {
        mod $name {
            use super::*;
            use crate::comparison::{QUICK, THOROUGH, compare};

            #[test]
            fn agrees_with_the_search() {
                compare(stringify!($name), &$specification, QUICK);
            }

            #[test]
            #[ignore = "slow: `cargo ci all` runs it"]
            fn agrees_with_the_search_on_many_histories() {
                compare(stringify!($name), &$specification, THOROUGH);
            }
        }
    };
}
pub(crate) use compare_with_search;
