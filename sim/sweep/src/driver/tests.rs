//! Tests of whole sweeps, over a subject whose outcomes are given.

use serde_json::json;

use super::*;
use crate::flags::OutputFlags;
use crate::{Circumstances, Outcome, PlanSize, Shard};

/// Returns a run with this verdict, or with a harness error.
pub(super) fn run(seed: u64, word: &str) -> RunRecord {
    let finding = json!({ "verdict": word, "checker": "kv", "reason": "it broke", "records": [] });
    let findings = if word == "pass" { vec![] } else { vec![finding] };
    let verdict = json!({
        "version": 1, "scenario": "x", "seed": seed, "plants": [], "verdict": word,
        "checker": "kv", "reason": "it broke", "findings": findings, "sim_seconds": 10.0,
        "operations": {"ok": 100, "fail": 2, "unknown": 1}, "faults": [], "probes": {}, "leaders": 0,
        "trace_hash": "", "plan_hash": "",
    });
    let judged = match word {
        "error" => Outcome::Error("stuck".to_owned()),
        _ => Outcome::Verdict(serde_json::from_value(verdict).unwrap()),
    };
    RunRecord { cpu_seconds: 0.5, ..RunRecord::new("x", seed, judged, format!("run {seed}")) }
}

/// The verdict of each seed. A further verdict after a `+` is that of a crash point.
struct Given<'a>(&'a [&'a str]);

impl Subject for Given<'_> {
    fn run(&self, _: usize, seed: u64, _: bool) -> RunRecord {
        let mut runs = self.0[seed as usize].split('+').map(|word| run(seed, word));
        let first = runs.next().unwrap();
        let point = |run| RunRecord { crash_point: Some("m1-1".to_owned()), ..run };
        RunRecord { others: runs.map(point).collect(), ..first }
    }

    fn write_report(&self, run: &mut RunRecord) {
        run.report = Some(format!("no-such-report-{}", run.seed));
    }

    fn shrink(&self, report: &Path) -> Result<Shrunk, String> {
        Ok(Shrunk {
            complete: true,
            sizes: String::new(),
            left: PlanSize::default(),
            report: format!("{}/small", report.display()),
            repro: "again".to_owned(),
            needs: Circumstances::default(),
        })
    }

    fn identity(&self) -> Result<Identity, String> {
        Ok(Identity { inputs: [("x".to_owned(), String::new())].into(), ..Identity::default() })
    }
}

struct Quiet;

impl Review for Quiet {
    fn remarks(&self, _: &Summary) -> Remarks {
        Remarks::default()
    }
}

struct Scratch(tempfile::TempDir);

impl Scratch {
    fn new() -> Scratch {
        Scratch(tempfile::tempdir().unwrap())
    }

    fn output<'a>(&'a self, flags: &'a OutputFlags) -> Output<'a> {
        let command = "sweep".to_owned();
        Output { flags, directory: self.0.path(), tool: "mettle", command }
    }

    fn sweep(&self, verdicts: &[&str], flags: &SweepFlags) -> Finished {
        let flags = &SweepFlags {
            seeds: Some((0..verdicts.len() as u64).into()),
            keep_going: true,
            ..flags.clone()
        };
        let driver = Driver {
            flags,
            inputs: vec![Input { name: "x".to_owned(), weight: None }],
            first_seed: None,
            is_ordered: true,
            console: Console::silent(),
            output: self.output(&flags.output),
        };
        driver.run(&Given(verdicts), &mut Quiet).unwrap()
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap()
    }
}

#[test]
fn the_worst_result_gives_the_exit_code() {
    let scratch = Scratch::new();
    let verdicts = ["pass", "unknown", "no_convergence", "error", "broken"];
    for (last, code) in [0, 3, 2, EXIT_ERROR, 1].into_iter().enumerate() {
        assert_eq!(scratch.sweep(&verdicts[..=last], &SweepFlags::default()).exit_code, code);
    }
}

#[test]
fn a_sweep_without_runs_is_unknown() {
    let flags = SweepFlags { max_seconds: Some(0), ..SweepFlags::default() };
    let finished = Scratch::new().sweep(&["pass"], &flags);
    assert_eq!(finished.exit_code, 3);
    assert!(finished.view.to_string().contains("the sweep made no runs"), "{}", finished.view);
}

#[test]
fn a_time_limit_ends_a_sweep_unless_it_leaves_out_a_scenario() {
    let scratch = Scratch::new();
    for (names, code) in [(&["x"][..], 0), (&["x", "y"], 3)] {
        let input = |name: &&str| Input { name: (*name).to_owned(), weight: None };
        let inputs: Vec<_> = names.iter().map(input).collect();
        let mut tally =
            Tally::of(&Schedule::new(&inputs, (5..99).into(), None, Shard::WHOLE), false);
        tally.add(&run(7, "pass"));
        tally.done += 1;
        tally.stop(Stopped::Hours(0.5));
        let flags = OutputFlags::default();
        let Finished { exit_code, view, .. } =
            scratch.output(&flags).finish(&tally, &Quiet, Vec::new(), Shard::WHOLE);
        let text = view.to_string();
        assert_eq!(exit_code, code, "{text}");
        assert!(text.contains("(seeds 5..8)\n") && text.contains("by --hours 0.5"));
        assert_eq!(text.contains("before any run of 1 scenario, such as y"), code == 3);
    }
}

#[test]
fn crash_points_count_as_runs_and_survive_a_checkpoint() {
    let scratch = Scratch::new();
    let verdicts = ["pass+pass", "pass+broken", "pass"];
    let mut flags = SweepFlags { max_failures: Some(1), ..SweepFlags::default() };
    flags.checkpoint = Some(scratch.0.path().join("kept"));
    let stopped = scratch.sweep(&verdicts, &flags);
    assert_eq!((stopped.summary.runs, stopped.summary.left), (4, 1));

    flags.max_failures = None;
    flags.output.junit = Some(scratch.0.path().join("junit.xml"));
    let resumed = scratch.sweep(&verdicts, &flags);

    assert_eq!((resumed.summary.runs, resumed.summary.left, resumed.exit_code), (5, 0, 1));
    assert!((resumed.summary.runs_per_core_hour - 7200.0).abs() < 1e-6);
    assert!(scratch.read("junit.xml").contains("seed 1, crash point m1-1"));
    assert_eq!(scratch.read("kept").matches("\"shrunk\"").count(), 1, "it is shrunk only once");
}

#[test]
fn merged_shards_are_one_night_and_the_next_has_seen_its_failure() {
    let scratch = Scratch::new();
    let output =
        OutputFlags { nightly: Some(scratch.0.path().join("nights")), ..OutputFlags::default() };
    let verdicts = ["pass", "broken", "pass", "pass"];
    let files = [1, 2].map(|number| {
        let file = scratch.0.path().join(format!("shard-{number}"));
        let shard = Shard { number, of: 2 };
        let flags = SweepFlags { shard, checkpoint: Some(file.clone()), ..SweepFlags::default() };
        scratch.sweep(&verdicts, &flags);
        file
    });
    let merged = |files| merge(files, &scratch.output(&output), &mut Quiet).unwrap();
    let partial = merged(&files[..1]);
    assert!(partial.exit_code == 3 && partial.view.to_string().contains("shard 2/2 is missing"));
    assert!(scratch.read("nights/index.html").contains("verdict unfinished"));
    assert_eq!(merged(&files).summary.runs, 4);
    let page = scratch.read("nights/index.html");
    assert!(page.contains("1 new failure, and 0 seen before") && page.contains("over 1 night<"));

    // A night is known by the millisecond in which it began.
    let begun = crate::now_ms();
    while crate::now_ms() == begun {}
    let second = scratch.sweep(&verdicts, &SweepFlags { output, ..SweepFlags::default() });

    assert!(second.view.rows.iter().any(|(_, line)| line.starts_with("seen before: 1 × kv")));
    let page = scratch.read("nights/index.html");
    assert!(page.contains("0 new failures, and 1 seen before") && page.contains("over 2 nights"));
}
