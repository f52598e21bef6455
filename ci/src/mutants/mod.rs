//! `cargo ci mutants`: lists the mechanical changes to the server and the client that no swarm or unit test catches.
//!
//! One build has every mutant behind a run-time switch. Runs without a mutant show where each would have had a
//! different value. A mutant then gets only those plans and, if they miss it, those unit tests.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "command-line output")]

mod build;
mod journal;
mod limited;
mod runs;
mod sample;
mod score;
mod sites;
mod unit_tests;

use std::hash::{Hash, Hasher as _};
use std::path::Path;

use anstream::{eprintln, println};
use clap::Args;
use mettle_sweep::Shard;
use mettle_sweep::pool::{cores, try_all};
use siphasher::sip::SipHasher13;

pub(crate) use build::{Build, build};
use runs::{Class, Pool};
pub(crate) use score::Score;
use unit_tests::UnitTests;

/// The defaults of `--runs`, `--pool` and `--test-seconds`.
const RUNS: u16 = 60;
const POOL: u64 = 20;
const TEST_SECONDS: u16 = 60;

/// The arguments of `cargo ci mutants`.
#[derive(Args)]
pub(crate) struct MutantsArgs {
    /// Draw a fresh sample of this size, instead of using ci/mutants.toml [default: 100]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    sample: Option<u16>,
    /// Draw a fresh sample from this text, instead of using ci/mutants.toml
    #[arg(long, value_name = "S")]
    seed: Option<String>,
    /// Replace the entries of ci/mutants.toml whose code has changed, and test nothing
    #[arg(long, conflicts_with_all = ["sample", "seed"])]
    renew: bool,
    /// Maximum number of runs per mutant
    #[arg(long, value_name = "N", default_value_t = RUNS)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    runs: u16,
    /// Number of seeds of each swarm from which a mutant's runs are drawn
    #[arg(long, value_name = "N", default_value_t = POOL)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1000))]
    pool: u64,
    /// Time for the unit tests of each mutant that the swarms miss
    #[arg(long, value_name = "S", default_value_t = TEST_SECONDS)]
    test_seconds: u16,
    /// Test only shard I of N
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    shard: Shard,
}

impl MutantsArgs {
    /// Returns the default arguments for one shard of the fixed sample.
    pub(crate) fn fixed(shard: Shard) -> Self {
        let (runs, pool, test_seconds) = (RUNS, POOL, TEST_SECONDS);
        MutantsArgs { sample: None, seed: None, renew: false, runs, pool, test_seconds, shard }
    }
}

/// Measures and prints the score. Survivors are a result, and do not make the command fail.
pub(crate) fn run(root: &Path, args: &MutantsArgs) -> Result<(), String> {
    let build = build(root, args)?;
    if args.renew {
        return build.sample.save(root);
    }
    let score = measure(root, &build, args, &|| true)?;
    for (title, mutants) in score.lists() {
        println!("\n{title}:\n  {}", mutants.join("\n  "));
    }
    println!("\n{}", score.summary());
    let program = build.simulator.display();
    println!("to run a mutant: METTLE_MUTANT=NUMBER {program} run SCENARIO --seed N");
    Ok(())
}

/// Tests the mutants of a shard in the sample's order. No mutant is started once `goes_on` returns false.
pub(crate) fn measure(
    root: &Path,
    build: &Build,
    args: &MutantsArgs,
    goes_on: &(impl Fn() -> bool + Sync),
) -> Result<Score, String> {
    let tests = UnitTests::survey(root, &build.tests)?;
    let pool = Pool::survey(root, &build.simulator, args.pool)?;
    let own = args.shard.select(build.sample.mutants.iter().enumerate());
    let scores = try_all(own, cores(), |(id, mutant)| -> Result<_, String> {
        let name = format!("{id:>3} {mutant}");
        if mutant.site.is_none() {
            return Ok(Score::untested(format!("{name} ({})", sample::STALE)));
        }
        if !goes_on() {
            return Ok(Score::untested(format!("{name} (out of time)")));
        }
        let outcome = pool.test(id, args.runs.into())?;
        if outcome.class == Class::Caught {
            eprintln!("{name}\n      {outcome}");
            return Ok(Score::caught(false));
        }
        let tested = tests.test(id, args.test_seconds.into())?;
        eprintln!("{name}\n      {outcome}; {tested}");
        Ok(match tested.failed {
            Some(_) => Score::caught(true),
            None => Score::survivor(&name, outcome.class, mutant),
        })
    })?;
    let mut total = Score::default();
    for score in scores {
        total.add(score);
    }
    Ok(total)
}

/// A hash that is the same in every process.
fn hash(value: impl Hash) -> u64 {
    let mut hasher = SipHasher13::new();
    value.hash(&mut hasher);
    hasher.finish()
}
