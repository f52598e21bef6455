//! `cargo ci nightly-merge`: combines the shards of a nightly run into one record, page and JUnit file.
//!
//! A shard is a directory with a copy of the shard's `target/nightly`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use clap::Args;
use mettle_reports::sweep::groups;

use super::record::{NightlyRun, Outcome, Unreached};
use super::{files, terminal};

/// The arguments of `cargo ci nightly-merge`.
#[derive(Args)]
pub(crate) struct MergeArgs {
    /// The output directory. Keep it between nights for the trend.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The subdirectory of DIR that has one directory per shard
    #[arg(value_name = "RUN", value_parser = subdirectory)]
    run: String,
}

fn subdirectory(text: &str) -> Result<String, String> {
    let is_below = Path::new(text).components().all(|it| matches!(it, Component::Normal(_)));
    is_below.then(|| text.to_owned()).ok_or_else(|| "expected a path relative to DIR".to_owned())
}

/// Merges the shards. Returns whether all of them have finished, and the verdict is green.
pub(crate) fn run(args: &MergeArgs) -> bool {
    let merged = load(args).and_then(merge).and_then(|mut nightly| {
        files::write(&args.directory, &mut nightly)?;
        Ok(nightly)
    });
    match &merged {
        Ok(nightly) => terminal::summary(nightly, &args.directory),
        Err(error) => terminal::say(&format!("nightly-merge: {error}")),
    }
    merged.is_ok_and(|nightly| nightly.is_green())
}

/// Reads the latest record of each shard, with its links made relative to the output directory.
fn load(args: &MergeArgs) -> Result<Vec<NightlyRun>, String> {
    let run = args.directory.join(&args.run);
    let entries = std::fs::read_dir(&run)
        .map_err(|cause| format!("cannot read {}: {cause}", run.display()))?;
    let mut shards = Vec::new();
    for entry in entries.flatten() {
        let mut records = mettle_sweep::nightly::load::<NightlyRun>(&entry.path().join("nightly"));
        let Some((_, mut shard)) = records.nights.pop() else { continue };
        let prefix = format!("{}/{}/nightly/", args.run, entry.file_name().display());
        for failure in &mut shard.night.groups {
            failure.relink(|path| format!("{prefix}{path}"));
        }
        shards.push(shard);
    }
    if shards.is_empty() {
        return Err(format!("{} has no SHARD/nightly/DATE.json", run.display()));
    }
    Ok(shards)
}

fn merge(shards: Vec<NightlyRun>) -> Result<NightlyRun, String> {
    let identity =
        |it: &NightlyRun| (it.night.commit.clone(), it.seed_base.clone(), it.shard_of().of);
    let (expected, first) = (identity(&shards[0]), shards[0].shard_of());
    let mut by_number = BTreeMap::new();
    for shard in shards {
        let (number, found) = (shard.shard_of().number, identity(&shard));
        if found != expected {
            return Err(format!(
                "the shards are from different runs: commit, seed base and shard count are {expected:?} and {found:?}"
            ));
        }
        if by_number.insert(number, shard).is_some() {
            return Err(format!("two directories hold shard {number}"));
        }
    }
    let missing_shards =
        first.siblings().map(|it| it.number).filter(|it| !by_number.contains_key(it)).collect();
    let mut all = by_number.into_values().reduce(add).expect("there is a shard");
    // The output directory knows the earlier nights, and a shard's does not.
    all.night.sightings.clear();
    let all = NightlyRun { shard: None, missing_shards, ..all };
    Ok(NightlyRun { is_unfinished: all.is_unfinished || !all.missing_shards.is_empty(), ..all })
}

fn add(mut all: NightlyRun, shard: NightlyRun) -> NightlyRun {
    all.is_unfinished |= shard.is_unfinished;
    all.error = all.error.or(shard.error);
    all.night.date = all.night.date.min(shard.night.date);
    all.seconds = all.seconds.max(shard.seconds);
    // A shard that ended before its sweep lists no gaps, although it reached nothing.
    all.unreached = match (all.night.sweep.runs, shard.night.sweep.runs) {
        (0, _) => shard.unreached,
        (_, 0) => all.unreached,
        _ => common_gaps(&all.unreached, &shard.unreached),
    };
    all.full_runs += shard.full_runs;
    all.night.sweep.merge(&shard.night.sweep);
    all.night.begun_ms.extend(shard.night.begun_ms);
    all.night.groups.extend(shard.night.groups);
    all.night.groups = groups(&all.night.groups).into_iter().flat_map(|it| it.messages).collect();
    all.night.coverage.merge(&shard.night.coverage);
    all.night.known.merge(shard.night.known);
    all.night.known_exposure.merge(shard.night.known_exposure);
    all.sampled.extend(shard.sampled);
    if let Some(score) = shard.mutants {
        all.mutants.get_or_insert_default().add(score);
    }
    // Several shards may run the same canary or plan. A failure in any of them stands.
    keep_worst(&mut all.canaries, shard.canaries, |it| &it.bug, |it| !it.caught);
    keep_worst(&mut all.plans, shard.plans, |it| &it.name, |it| it.outcome == Outcome::Fail);
    if all.processes.outcome == Outcome::Skipped || shard.processes.outcome == Outcome::Fail {
        all.processes = shard.processes;
    }
    all.slow_tier.extend(shard.slow_tier);
    all
}

/// Adds the results with new names, and replaces known ones by failures.
fn keep_worst<T>(all: &mut Vec<T>, more: Vec<T>, name: fn(&T) -> &String, fails: fn(&T) -> bool) {
    for result in more {
        match all.iter_mut().find(|it| name(it) == name(&result)) {
            Some(known) if fails(&result) => *known = result,
            Some(_) => {}
            None => all.push(result),
        }
    }
}

fn common_gaps(a: &Unreached, b: &Unreached) -> Unreached {
    let both = |of: fn(&Unreached) -> &BTreeSet<String>| of(a) & of(b);
    Unreached {
        guarantees: both(|it| &it.guarantees),
        rules: both(|it| &it.rules),
        answers: both(|it| &it.answers),
        probes: both(|it| &it.probes),
        limits: both(|it| &it.limits),
        methods: both(|it| &it.methods),
        demanded: both(|it| &it.demanded),
        faults: both(|it| &it.faults),
        // A shard lists a fault only after it has fired often, so absence from a list proves no effect.
        faults_without_effect: &a.faults_without_effect | &b.faults_without_effect,
    }
}

#[cfg(test)]
mod tests {
    use mettle_reports::sweep::{Failure, Shrunk};
    use mettle_sweep::nightly::{Night, Totals};

    use super::*;
    use crate::nightly::record::{Canary, Part};

    fn shard(name: &str, unreached: &[&str]) -> NightlyRun {
        let sweep = Totals { runs: 10, pass: 10, ..Totals::default() };
        let night = Night { date: "2026-12-18".into(), sweep, ..Night::default() };
        let methods = unreached.iter().map(|it| (*it).to_owned()).collect();
        let unreached = Unreached { methods, ..Unreached::default() };
        let canaries = vec![Canary { bug: "R2".into(), caught: true, ..Canary::default() }];
        let plans = vec![Part { name: "p".into(), outcome: Outcome::Pass, ..Part::default() }];
        let shard = Some(name.into());
        NightlyRun {
            night,
            shard,
            full_runs: 3000,
            unreached,
            canaries,
            plans,
            ..NightlyRun::default()
        }
    }

    #[test]
    fn a_gap_counts_only_if_every_shard_has_it() {
        let all = merge(vec![shard("2/2", &["Put"]), shard("1/2", &["Txn"])]).unwrap();
        assert_eq!(
            (all.compute_verdict(), all.night.sweep.runs, all.canaries.len()),
            ("green", 20, 1)
        );
        let all = merge(vec![shard("2/2", &["Put"]), shard("1/2", &["Put", "Txn"])]).unwrap();
        assert_eq!(all.gaps(), ["none of 20 runs called Put"]);
    }

    #[test]
    fn a_failure_in_any_shard_makes_the_run_red() {
        let failures: [fn(&mut NightlyRun); 6] = [
            |it| it.night.sweep.failed = 1,
            |it| it.canaries[0].caught = false,
            |it| it.plans[0].outcome = Outcome::Fail,
            |it| it.processes.outcome = Outcome::Fail,
            |it| it.error = Some("no build".into()),
            |it| it.slow_tier.push(Part { outcome: Outcome::Fail, ..Part::default() }),
        ];
        for (fail, failing) in failures.iter().flat_map(|fail| [(fail, 0), (fail, 1)]) {
            let mut shards = vec![shard("1/2", &[]), shard("2/2", &[])];
            fail(&mut shards[failing]);
            assert_eq!(merge(shards).unwrap().compute_verdict(), "red");
        }
    }

    #[test]
    fn missing_repeated_and_foreign_shards_are_never_green() {
        let all = merge(vec![shard("2/3", &[])]).unwrap();
        assert_eq!(all.compute_verdict(), "unfinished");
        assert!(all.incomplete_reason().unwrap().contains("no results from shard 1, 3"));
        let twice = merge(vec![shard("1/2", &[]), shard("1/2", &[])]).unwrap_err();
        assert_eq!(twice, "two directories hold shard 1");
        let mut other = shard("2/2", &[]);
        other.night.commit = Some("abc".into());
        assert!(merge(vec![shard("1/2", &[]), other]).unwrap_err().contains("different runs"));
    }

    #[test]
    fn the_merged_page_links_the_reports_of_a_shard() {
        let scratch = tempfile::tempdir().unwrap();
        let directory = scratch.path().join("directory");
        for number in [1, 2] {
            let mut nightly = shard(&format!("{number}/2"), &[]);
            let small = Shrunk::new(1, 1, true, "reports/x/smallest", "");
            let (report, small) = (Some("reports/x".into()), (number == 2).then_some(small));
            let mut failure = Failure::default();
            (failure.count, failure.report, failure.small) = (number, report, small);
            nightly.night.groups.push(failure);
            nightly.night.sweep.failed = number;
            let own = directory.join(format!("run/s{number}/nightly"));
            std::fs::create_dir_all(&own).unwrap();
            files::write(&own, &mut nightly).unwrap();
        }
        assert!(!run(&MergeArgs { directory: directory.clone(), run: "run".into() }));
        let page = std::fs::read_to_string(directory.join("index.html")).unwrap();
        for wanted in
            ["3 × ", "\"run/s2/nightly/reports/x/", "\"run/s2/nightly/reports/x/smallest/"]
        {
            assert!(page.contains(wanted), "{wanted} is not in {page}");
        }
        assert!(directory.join("junit.xml").is_file());
    }
}
