//! The sweep of a night: fresh seeds in chunks until the time is up, the first report of each group kept.

use std::ops::Range;
use std::path::Path;

use serde::Deserialize;

use super::clock::Clock;
use super::groups::{self, Bucket};
use super::record::{Night, Unreached};
use super::{FOLDER, files, screen, steps};

/// What all kept reports together may take, in bytes.
const REPORTS_BYTES: u64 = 1_000_000_000;

/// How many reports a chunk may be expected to write; one takes up to 100 MB until it is sorted out.
const CHUNK_REPORTS: u64 = 8;

/// Runs differ in length: a chunk is planned to end a little before the night does.
const MARGIN: f64 = 0.8;

/// A fault that struck so often and never had an effect is a defect of ours.
const FIRED_ENOUGH: u64 = 30;

/// What `cargo sim sweep --json` prints, as far as a night needs it.
#[derive(Deserialize)]
struct Summary {
    runs: u64,
    repeated: u64,
    pass: u64,
    unknown: u64,
    ok_operations: u64,
    runs_per_core_hour: f64,
    sim_seconds_per_cpu_second: f64,
    peak_mb: f64,
    buckets: Vec<Bucket>,
    faults: Vec<Fault>,
    unreached: Unreached,
}

#[derive(Deserialize)]
struct Fault {
    name: String,
    fired: u64,
    effect: u64,
}

/// Runs fresh seeds until the night is over. The first chunk is made whatever the time.
/// The files of the night are written after each chunk.
pub(super) fn sweep(
    root: &Path,
    sweeper: &steps::Sweeper,
    seeds: Range<u64>,
    clock: &Clock,
    night: &mut Night,
) -> Result<(), String> {
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let kinds = mettle_scenarios::fault::FAMILIES.iter().flat_map(|family| family.kinds);
    let names: Vec<String> = kinds.map(|kind| kind.word.to_owned()).collect();
    let began = clock.seconds();
    let (mut next, mut size, mut kept_bytes) = (seeds.start, cores, 0);
    while next < seeds.end && size > 0 {
        let text = progress(night, clock);
        screen::progress(&text);
        let to = (next + size).min(seeds.end);
        let range = format!("{next}..{to}");
        // The pages name commands with the folder of their report, so each report stays where it is written.
        let reports = format!("{FOLDER}/reports");
        let mut words = vec!["sweep", "scenarios/swarm", "--seeds", &range, "--same", "5%"];
        words.extend(["--report-dir", &reports]);
        let mut summary: Summary = steps::simulator(root, sweeper, &words)?;
        add(night, &summary);
        // Not every bucket has a report: a bucket with a report stands for its group.
        summary.buckets.sort_by_key(|bucket| (bucket.first.report.is_none(), bucket.first.seed));
        for bucket in &summary.buckets {
            sort_out(root, night, bucket, &mut kept_bytes);
        }
        next = to;
        night.sweep.seeds = next - seeds.start;
        let per_second = (next - seeds.start) as f64 / (clock.seconds() - began).max(0.001);
        let reports = night.sweep.failed + night.sweep.undecided;
        size = chunk(cores, per_second * clock.left() * MARGIN, night.sweep.runs, reports);
        note_faults(night, &names);
        night.seconds = clock.seconds();
        files::write(&root.join(FOLDER), night)?;
    }
    Ok(())
}

/// Notes the faults that never struck so far, and those that never had an effect.
fn note_faults(night: &mut Night, names: &[String]) {
    let struck = &night.sweep.faults;
    let never = names.iter().filter(|name| struck.get(*name).is_none_or(|it| it.0 == 0));
    let idle = struck.iter().filter(|(_, (fired, effect))| *fired >= FIRED_ENOUGH && *effect == 0);
    let idle = idle.map(|(name, _)| name.clone()).collect();
    night.sweep.unreached.faults = never.cloned().collect();
    night.sweep.unreached.faults_without_effect = idle;
}

fn progress(night: &Night, clock: &Clock) -> String {
    let sweep = &night.sweep;
    let minutes = (clock.left() / 60.0).max(0.0);
    format!("sweep: {} runs, {} failed, {minutes:.0} min left", sweep.runs, sweep.failed)
}

/// How many seeds the next chunk has: what time allows, and what the reports of a chunk may take.
/// Nothing when the time does not last for a seed on every core.
fn chunk(cores: u64, time_allows: f64, runs: u64, reports: u64) -> u64 {
    let disk_allows = CHUNK_REPORTS * (runs + 1) / (reports + 1);
    let time_allows = time_allows as u64;
    if time_allows < cores { 0 } else { time_allows.min(disk_allows).clamp(cores, 16 * cores) }
}

fn add(night: &mut Night, summary: &Summary) {
    let sweep = &mut night.sweep;
    let core_seconds = summary.runs as f64 * 3600.0 / summary.runs_per_core_hour.max(0.001);
    sweep.unreached = if sweep.runs == 0 {
        summary.unreached.clone()
    } else {
        both(&sweep.unreached, &summary.unreached)
    };
    sweep.runs += summary.runs;
    sweep.pass += summary.pass;
    sweep.undecided += summary.unknown;
    sweep.failed += summary.runs - summary.pass - summary.unknown;
    sweep.repeated += summary.repeated;
    sweep.ok_operations += summary.ok_operations;
    sweep.core_seconds += core_seconds;
    sweep.sim_seconds += core_seconds * summary.sim_seconds_per_cpu_second;
    sweep.peak_mb = sweep.peak_mb.max(summary.peak_mb);
    for Fault { name, fired, effect } in &summary.faults {
        let sum = sweep.faults.entry(name.clone()).or_default();
        *sum = (sum.0 + fired, sum.1 + effect);
    }
}

/// What neither of two sweeps reached.
fn both(one: &Unreached, other: &Unreached) -> Unreached {
    Unreached {
        guarantees: &one.guarantees & &other.guarantees,
        rules: &one.rules & &other.rules,
        answers: &one.answers & &other.answers,
        probes: &one.probes & &other.probes,
        methods: &one.methods & &other.methods,
        demanded: &one.demanded & &other.demanded,
        ..Unreached::default()
    }
}

/// Counts a bucket in its group, and leaves its report if it is the first and there is room.
fn sort_out(root: &Path, night: &mut Night, bucket: &Bucket, kept_bytes: &mut u64) {
    let group = groups::add(&mut night.groups, bucket);
    let Some(written) = &bucket.first.report else { return };
    let report = root.join(written);
    if let (Some(group), Ok(place)) = (group, Path::new(written).strip_prefix(FOLDER)) {
        let bytes = size_of(&report);
        if *kept_bytes + bytes <= REPORTS_BYTES {
            *kept_bytes += bytes;
            group.report = Some(place.display().to_string());
            return;
        }
    }
    if let Err(cause) = std::fs::remove_dir_all(&report) {
        screen::warn(&format!("{} cannot be removed: {cause}", report.display()));
    }
}

fn size_of(folder: &Path) -> u64 {
    let files = std::fs::read_dir(folder).into_iter().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_fit_time_and_disk() {
        assert_eq!(chunk(2, 1.9, 10, 0), 0);
        assert_eq!(chunk(2, 1e9, 100, 0), 32);
        assert_eq!(chunk(2, 7.5, 100, 0), 7);
        // Every run failed so far.
        assert_eq!(chunk(2, 1e9, 100, 100), 8);
    }

    #[test]
    fn the_first_report_of_a_group_stays_where_its_page_says_it_is() {
        let root = std::env::temp_dir().join(format!("mettle-night-{}", std::process::id()));
        let (mut night, mut bytes) = (Night::default(), 0);
        let mut fail = |seed: u64| {
            let report = format!("{FOLDER}/reports/x-{seed}");
            std::fs::create_dir_all(root.join(&report)).unwrap();
            std::fs::write(root.join(&report).join("index.html"), "page").unwrap();
            let first =
                groups::Failure { seed, report: Some(report), ..groups::Failure::default() };
            sort_out(&root, &mut night, &Bucket { first, ..Bucket::default() }, &mut bytes);
            root.join(FOLDER).join(format!("reports/x-{seed}")).is_dir()
        };
        assert_eq!((fail(1), fail(2)), (true, false));
        assert_eq!((bytes, night.groups[0].report.as_deref()), (4, Some("reports/x-1")));
        std::fs::remove_dir_all(root).unwrap();
    }
}
