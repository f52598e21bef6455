//! `cargo ci mutants`: measures how many mechanical changes to the server the swarms catch.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "command-line output")]

mod build;
mod journal;
mod runs;
mod sites;

use std::collections::BTreeMap;
use std::hash::{Hash as _, Hasher as _};
use std::path::Path;

use anstream::{eprintln, println};
use clap::Args;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::measured::SOURCE;
pub(crate) use build::{Sample, build};
pub(crate) use runs::Class;

/// The defaults of `--runs` and `--pool`.
pub(crate) const RUNS: u16 = 60;
pub(crate) const POOL: u64 = 20;

/// The arguments of `cargo ci mutants`.
#[derive(Args)]
pub(crate) struct MutantsArgs {
    /// Number of mutants
    #[arg(long, value_name = "N", default_value_t = 100)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub(crate) sample: u16,
    /// Any text to draw the sample from
    #[arg(long, value_name = "S", default_value = "1")]
    pub(crate) seed: String,
    /// Maximum number of runs per mutant
    #[arg(long, value_name = "N", default_value_t = RUNS)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) runs: u16,
    /// Number of seeds of each swarm from which a mutant's runs are chosen
    #[arg(long, value_name = "N", default_value_t = POOL)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub(crate) pool: u64,
    /// Test only shard I of N
    #[arg(long, value_name = "I/N", default_value = "1/1", value_parser = crate::shard::parse)]
    pub(crate) shard: (u64, u64),
}

/// The result of a measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Score {
    pub(crate) caught: usize,
    /// The mutants that no run caught, each as its place and change, by class.
    pub(crate) survivors: BTreeMap<Class, Vec<String>>,
}

impl Score {
    /// Returns the number of mutants that count. One that changes a value but no event is probably equivalent to the
    /// original, and is left out.
    pub(crate) fn counted(&self) -> usize {
        let counted = self.survivors.iter().filter(|(class, _)| **class != Class::SameHash);
        self.caught + counted.map(|(_, mutants)| mutants.len()).sum::<usize>()
    }

    pub(crate) fn percent_caught(&self) -> f64 {
        100.0 * self.caught as f64 / self.counted().max(1) as f64
    }

    pub(crate) fn summary(&self) -> String {
        let (caught, counted, percent) = (self.caught, self.counted(), self.percent_caught());
        let classes =
            self.survivors.iter().map(|(class, it)| format!("; {} {}", it.len(), class.name()));
        format!("{caught} of {counted} caught ({percent:.0} %){}", classes.collect::<String>())
    }

    /// Adds the score of another shard.
    pub(crate) fn add(&mut self, other: Score) {
        self.caught += other.caught;
        for (class, mutants) in other.survivors {
            self.survivors.entry(class).or_default().extend(mutants);
        }
    }
}

/// Measures and prints the score. Survivors are a result, and do not make the command fail.
pub(crate) fn run(root: &Path, args: &MutantsArgs) -> Result<(), String> {
    let sample = build(root, args.sample.into(), &args.seed)?;
    let score = measure(root, &sample, args, &|| true)?;
    for (class, mutants) in &score.survivors {
        println!("{}:\n  {}\n", class.name(), mutants.join("\n  "));
    }
    println!("{}", score.summary());
    println!(
        "to run a mutant: METTLE_MUTANT=NUMBER {} run SCENARIO --seed N",
        sample.program.display()
    );
    Ok(())
}

/// Tests the mutants of a shard in their drawn order, for as long as `goes_on` returns true.
pub(crate) fn measure(
    root: &Path,
    sample: &Sample,
    args: &MutantsArgs,
    goes_on: &(impl Fn() -> bool + Sync),
) -> Result<Score, String> {
    let Sample { program, mutants, sites } = sample;
    let plans = runs::plans(root, program, args.pool)?;
    // Results are valid only for the same binary and plans.
    let mut hasher = SipHasher13::new();
    std::fs::read(program).map_err(|cause| cause.to_string())?.hash(&mut hasher);
    for plan in &plans {
        plan.json.hash(&mut hasher);
    }
    let file =
        |name: &str| program.with_file_name(format!("{:016x}-{name}.ndjson", hasher.finish()));
    eprintln!("mutants: {} of {sites} sites; {} clean runs come first", mutants.len(), plans.len());
    let clean = journal::complete(&file("clean"), 0..plans.len(), &|| true, |index| {
        runs::run(program, &plans[index], None)
    })?;
    let clean: Vec<_> = plans.iter().zip(clean.into_values()).collect();
    for (plan, failure) in
        clean.iter().filter_map(|(plan, run)| Some((plan, run.failure.as_ref()?)))
    {
        eprintln!("mutants: {} fails without a mutant, and is left out: {failure}", plan.name);
    }
    let describe = |id: usize| {
        let site = &mutants[&id];
        format!("{id:>3} {SOURCE}/{}:{}: {}", site.path, site.lines.start, site.change)
    };
    let own = crate::shard::share(mutants.keys().copied(), args.shard).into_iter();
    let outcomes = journal::complete(&file(&args.runs.to_string()), own, goes_on, |id| {
        let outcome =
            runs::test(id, &clean, args.runs.into(), |plan| runs::run(program, plan, Some(id)))?;
        let by = outcome.failure.as_ref().map_or(String::new(), |it| format!(" by {it}"));
        eprintln!("{}\n      {}{by}; runs: {}", describe(id), outcome.class.name(), outcome.runs);
        Ok(outcome)
    })?;
    let mut score = Score::default();
    for (id, outcome) in outcomes {
        let plan = outcome.plan.map_or(String::new(), |plan| format!(" (changes {plan})"));
        match outcome.class {
            Class::Caught => score.caught += 1,
            class => score.survivors.entry(class).or_default().push(describe(id) + &plan),
        }
    }
    Ok(score)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mutants_that_keep_the_event_hash_are_left_out() {
        let shard = |class| Score { caught: 3, survivors: [(class, vec!["a".to_owned()])].into() };
        let mut score = shard(Class::NeverReached);
        score.add(shard(Class::SameHash));
        assert_eq!(score.summary(), "6 of 7 caught (86 %); 1 never reached; 1 same event hash");
        assert_eq!(
            serde_json::from_str::<Score>(&serde_json::to_string(&score).unwrap()).unwrap(),
            score
        );
    }
}
