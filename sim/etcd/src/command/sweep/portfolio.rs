//! A portfolio: the scenarios of a search, each with its share of the CPU time.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::Path;

use serde::Deserialize;

use super::input::{self, SweepInput};
use crate::parent::Program;

const DEFAULT: &str = include_str!("default.portfolio");

/// The sum of all weights.
const WEIGHTS: f64 = 1e9;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Portfolio {
    parts: Vec<Part>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    /// A scenario, a plan or a directory, as on the command line.
    scenario: String,
    share: NonZero<u32>,
    /// The CPU time of one run. It is fixed, so that a seed has the same scenario on every machine.
    cost_ms: NonZero<u32>,
}

/// Returns whether a sweep that `has_run` these scenarios has run each one that the default portfolio names.
pub(super) fn is_default(has_run: impl Fn(&str) -> bool) -> bool {
    let Portfolio { parts } = toml::from_str(DEFAULT).expect("a test loads the default portfolio");
    let is_directory = |part: &Part| !part.scenario.contains('/');
    parts.iter().all(|part| is_directory(part) || has_run(&part.scenario))
}

/// Loads a portfolio, or the default one. Returns its inputs, each with its part of the runs.
pub(super) fn load(
    file: Option<&Path>,
    program: Program,
) -> Result<Vec<(SweepInput, u32)>, String> {
    let name = file.map_or("the default portfolio".into(), Path::to_string_lossy);
    let named = |error: &dyn std::fmt::Display| format!("{name}: {error}");
    let text = file.map_or(Ok(DEFAULT.to_owned()), mettle_scenarios::file::read_text);
    let Portfolio { parts } =
        toml::from_str(&text.map_err(|error| named(&error))?).map_err(|error| named(&error))?;
    let mut rates = BTreeMap::<String, (SweepInput, f64)>::new();
    for Part { scenario, share, cost_ms } in parts {
        let inputs = input::inputs(&[scenario], program).map_err(|error| named(&error))?;
        let rate = f64::from(share.get()) / f64::from(cost_ms.get()) / inputs.len() as f64;
        for input in inputs {
            let path = input.path.clone();
            let (known, sum) = rates.entry(input.name.clone()).or_insert((input, 0.0));
            if super::hash_of(&known.path).ok() != super::hash_of(&path).ok() {
                return Err(named(&format!("two different files have the name {}", known.name)));
            }
            *sum += rate;
        }
    }
    if rates.is_empty() {
        return Err(named(&"`parts` is empty"));
    }
    let total: f64 = rates.values().map(|(_, rate)| rate).sum();
    let weight = |rate: f64| (rate / total * WEIGHTS).ceil() as u32;
    Ok(rates.into_values().map(|(input, rate)| (input, weight(rate))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn weights(text: &str) -> Result<Vec<u32>, String> {
        let scratch = tempfile::tempdir().unwrap();
        let file = scratch.path().join("file");
        std::fs::write(&file, text).unwrap();
        let loaded = load(Some(&file), Program::SIMULATOR);
        Ok(loaded?.into_iter().map(|(_, weight)| weight).collect())
    }

    #[test]
    fn a_cheaper_scenario_gets_more_runs_for_its_share() {
        let text = "parts = [{ scenario = 'smoke/basic-3', share = 1, cost_ms = 100 }, \
                    { scenario = 'smoke/basic-5', share = 1, cost_ms = 300 }]";
        let [cheap, dear] = weights(text).unwrap()[..] else { panic!() };
        assert!(cheap.abs_diff(3 * dear) < 5, "{cheap} and {dear}");
    }

    #[test]
    fn a_wrong_portfolio_is_refused_with_its_cause() {
        for (text, cause) in [
            ("parts = []", "`parts` is empty"),
            ("parts = [{ scenario = 'smoke', share = 0, cost_ms = 1 }]", "nonzero"),
            ("parts = [{ scenario = 'smoke', share = 1 }]", "cost_ms"),
            ("parts = [{ scenario = 'no/such', share = 1, cost_ms = 1 }]", "no/such"),
        ] {
            let error = weights(text).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn the_default_has_every_swarm_and_every_search() {
        let names: Vec<_> =
            load(None, Program::SIMULATOR).unwrap().into_iter().map(|part| part.0.name).collect();
        let shipped =
            input::inputs(&["swarm".into(), "search".into()], Program::SIMULATOR).unwrap();
        assert!(shipped.iter().all(|input| names.contains(&input.name)), "{names:?}");
    }
}
