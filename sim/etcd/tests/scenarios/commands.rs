//! Runs every `cargo sim` command and flag that the manual mentions, with minimal arguments.
//!
//! `manual` fails if the manual mentions a command or flag that is missing here.

use mettle_scenarios::Plan;
use mettle_scenarios::fault::list;
use mettle_server::probe::NAMES;

use super::session::Expect::{File, Json, Stderr, Stdout, That};
use super::session::{Line, Session, value_at};

/// What `replay` says if it has reproduced the run.
pub(super) const SAME_RUN: &str = "the same as recorded, with the same hash and verdict";

/// The fast command sequences. Each is one test.
pub(super) static SESSIONS: [Session; 8] = [
    Session { name: "without a run", lines: WITHOUT_A_RUN },
    Session { name: "run and replay", lines: RUN_AND_REPLAY },
    Session { name: "a list of faults", lines: FAULT_LIST },
    Session { name: "same", lines: SAME },
    Session { name: "shards of a sweep", lines: SHARDS },
    Session { name: "limits of a sweep", lines: BOUNDS },
    Session { name: "crash points", lines: CRASHES },
    Session { name: "planted and ablate", lines: PLANTED },
];

/// The command sequences that shrink a run, which is slow.
pub(super) static SEARCHES: [Session; 2] = [
    Session { name: "a sweep that shrinks", lines: SWEEP_SHRINKS },
    Session { name: "after a failure", lines: AFTER_A_FAILURE },
];

const WITHOUT_A_RUN: &[Line] = &[
    Line {
        words: "list",
        code: 0,
        expected: &[Stdout("One member, no faults"), Stdout("[catches R2")],
    },
    Line { words: "list --checks", code: 0, expected: &[Stdout("\nalarm.disarm_one observe.")] },
    Line { words: "list --probes", code: 0, expected: &[Stdout("\nlog truncated\n")] },
    Line {
        words: "new faults/mine",
        code: 0,
        expected: &[
            File("scenarios/faults/mine.toml", "kind = \"partition\""),
            File("scenarios/schema.json", "$schema"),
        ],
    },
    Line {
        words: "plan faults/mine --seed 7",
        code: 0,
        expected: &[Stdout("faults/mine  seed 7  3 nodes"), Stdout("partition of ")],
    },
    Line {
        words: "plan faults/mine --seed 7 --json",
        code: 0,
        expected: &[Json("/seed", "7"), Json("/members", "3")],
    },
    Line { words: "faults", code: 0, expected: &[Stdout("power_loss"), Stdout("slow_disk")] },
    Line {
        words: "faults slow_disk",
        code: 0,
        expected: &[Stdout("[[fault]]\nkind = \"slow_disk\"")],
    },
    Line {
        words: "schema",
        code: 0,
        expected: &[That("it is scenarios/schema.json", is_the_schema)],
    },
];

const RUN_AND_REPLAY: &[Line] = &[
    Line {
        words: "run smoke/basic-1 --seed 1 --quiet",
        code: 0,
        expected: &[That("it is one line", |out| out.lines().count() == 1), Stdout("PASS")],
    },
    Line {
        words: "run smoke/basic-1 --seed 2 --verbose",
        code: 0,
        expected: &[Stderr(" m1  log   "), Stdout("\n  not checked  in the history: ")],
    },
    Line {
        words: "run smoke/basic-3 --seed 2 --json --report-dir passed",
        code: 0,
        expected: &[
            Json("/verdict", "\"pass\""),
            Json("/seed", "2"),
            File("passed/index.html", "basic-3"),
        ],
    },
    Line {
        words: "run faults/operator-force-left-in-flags --seed 1 --report-dir forced",
        code: 0,
        expected: &[File("forced/verdict.json", "\"observe.a_forced_member_is_alone\": 1")],
    },
    Line {
        words: "plan smoke/basic-1 --seed 1 --json",
        code: 0,
        expected: &[Json("/version", "1"), Json("/limits/redb", "0")],
    },
    Line {
        words: "save scenarios/planted/plans/R2.json saved/r2.json",
        code: 0,
        expected: &[File("saved/r2.json", "\"version\": 2"), Stdout("cargo sim run saved/r2.json")],
    },
    Line { words: "run saved/r2.json --quiet", code: 0, expected: &[Stdout("PASS")] },
    Line {
        words: "save passed large.json",
        code: 4,
        expected: &[Stderr("the limit for a saved plan is 50000")],
    },
    Line { words: "replay passed", code: 0, expected: &[Stdout(SAME_RUN)] },
    Line {
        words: "replay passed --at 2s",
        code: 0,
        expected: &[
            Stdout("at 2."),
            That("all members are shown", |page| shown(page) == ["m1", "m2", "m3"]),
        ],
    },
    Line {
        words: "replay passed --event 1000 --node m2",
        code: 0,
        expected: &[
            That("the run stops soon after event 1000", stops_at_event_1000),
            That("only m2 is shown", |page| shown(page) == ["m2"]),
        ],
    },
    Line {
        words: "replay passed --from 3s --to 4s --node m2 --only raft,disk",
        code: 0,
        expected: &[
            Stdout(" m2  raft "),
            Stdout(" m2  disk "),
            That("no other event is listed", is_in_window),
        ],
    },
];

const FAULT_LIST: &[Line] = &[
    Line {
        words: "plan swarm/everything --seed 3 --json",
        code: 0,
        expected: &[That("other faults are drawn too", |plan| !has_only_listed_faults(plan))],
    },
    Line {
        words: "plan swarm/everything --seed 3 --faults kill,clock --json",
        code: 0,
        expected: &[That("only kills and clock faults are drawn", has_only_listed_faults)],
    },
    Line {
        words: "sweep swarm/everything --seeds 3 --faults netwrok",
        code: 4,
        expected: &[Stderr("did you mean `network`")],
    },
    Line {
        words: "run scenarios/planted/plans/R2.json --faults kill",
        code: 4,
        expected: &[Stderr("a saved plan has its own faults")],
    },
];

const SAME: &[Line] = &[
    Line {
        words: "same smoke/basic-1 --seed 3",
        code: 0,
        expected: &[Stdout("seed=3 (twice): same: event hash")],
    },
    Line {
        words: "same smoke/basic-1 --seeds 1..3",
        code: 0,
        expected: &[Stdout("2 runs identical, 0 different")],
    },
];

const SHARDS: &[Line] = &[
    Line {
        words: "sweep smoke/basic-1 --seeds 1..4 --shard 1/2 --checkpoint kept/1 --same 100% --jobs 1 --json",
        code: 0,
        expected: &[Json("/pass", "2"), Json("/repeated", "2"), Stderr("1 at a time")],
    },
    Line {
        words: "sweep smoke/basic-1 --seeds 1..4 --shard 1/2 --checkpoint kept/1 --same 100%",
        code: 0,
        expected: &[Stdout("resuming from kept/1: 2 runs already done")],
    },
    Line {
        words: "merge kept/1",
        code: 3,
        expected: &[
            Stdout("shard 2/2 is missing"),
            File("target/simulations/sweep.html", "shard 2/2 is missing"),
        ],
    },
    Line {
        words: "sweep smoke/basic-1 --seeds 1..4 --shard 2/2 --checkpoint kept/2 --same 100% --junit 2.xml",
        code: 0,
        expected: &[Stdout("PASS  smoke/basic-1: 1 run passed "), File("2.xml", "name=\"seed 2\"")],
    },
    Line {
        words: "merge kept/1 kept/2 --junit all.xml --json",
        code: 0,
        expected: &[
            Json("/pass", "3"),
            Json("/seeds", "\"1..4\""),
            File("all.xml", "tests=\"3\" failures=\"0\""),
        ],
    },
];

const BOUNDS: &[Line] = &[
    Line {
        words: "sweep search/raft-core --seeds 1..2 --plant late_response_confirms_read --nightly nights --shrink-seconds 0",
        code: 1,
        expected: &[
            Stdout("in the Raft core alone, shrunk from"),
            File("nights/index.html", "1 new failure, and 0 seen before"),
        ],
    },
    Line {
        words: "run search/faults --seed 1 --verbose",
        code: 0,
        expected: &[Stdout("the final state, because `early_end` skips")],
    },
    Line { words: "sweep --portfolio none --seeds 1..2", code: 4, expected: &[Stderr("none: ")] },
    Line {
        words: "sweep smoke/basic-1 --fresh --seed-base a-commit --hours 0.0001 --jobs 1 --json",
        code: 0,
        expected: &[
            Json("/stopped/hours", "0.0001"),
            That("the seeds are derived from --seed-base", has_seeds_of_a_text),
        ],
    },
    Line {
        words: "sweep planted/ack-before-durable --seeds 1..20 --plant R2 --max-failures 1 --shrink-seconds 0 --jobs 1 --json --junit j.xml",
        code: 1,
        expected: &[
            Json("/stopped/max_failures", "1"),
            Json("/failures/0/seed", "1"),
            File("j.xml", "stopped after"),
        ],
    },
];

const SWEEP_SHRINKS: &[Line] = &[Line {
    words: "sweep planted/ack-before-durable --seeds 1..2 --plant R2 --report-dir failed",
    code: 1,
    expected: &[
        File("failed/seed-1/verdict.json", "\"broken\""),
        Stdout(" run failed/seed-1/smallest/plan.json"),
        Stdout("\n  page         failed/sweep.html"),
        File("failed/sweep.html", "\"seed-1/smallest/index.html"),
        File("failed/seed-1/smallest/verdict.json", "\"broken\""),
        File("failed/seed-1/smallest/failure-rate.json", "\"linearizability\""),
    ],
}];

const AFTER_A_FAILURE: &[Line] = &[
    Line {
        words: "run planted/ack-before-durable --seed 1 --plant R2 --json --report-dir failed",
        code: 1,
        expected: &[Json("/verdict", "\"broken\"")],
    },
    Line {
        words: "replay failed --before-violation --check linearizability",
        code: 0,
        expected: &[Stderr("before linearizability: "), Stdout(" s, after event ")],
    },
    Line {
        words: "shrink failed --check linearizability --max-seconds 1",
        code: 1,
        expected: &[
            Stdout("BROKEN: lost write (linearizability"),
            Stdout("stopped by --max-seconds"),
            Stdout("\n  resume "),
        ],
    },
    Line {
        words: "why failed --check linearizability --max-seconds 2 --json",
        code: 1,
        expected: &[Json("/checker", "\"linearizability\""), Json("/plants", "[\"R2\"]")],
    },
];

const CRASHES: &[Line] = &[
    Line {
        words: "sweep crashes/compaction --seeds 2 --crash-points 3 --json",
        code: 0,
        // One run counts the operations, three crash once, and three crash again during the recovery.
        expected: &[Json("/runs", "7"), Json("/pass", "7")],
    },
    Line {
        words: "sweep crashes/wal-recycling --seeds 1 --plant M10 --crash-points 100 --shrink-seconds 0",
        code: 1,
        expected: &[
            Stdout("fault: crash point m1"),
            Stdout(" shrink target/simulations/crashes-wal-recycling-M10/seed-1-m1-"),
        ],
    },
];

const PLANTED: &[Line] = &[
    Line {
        words: "planted R2 --max-seeds 1 --json",
        code: 0,
        expected: &[Json("/bugs/0/caught", "true"), Json("/bugs/0/clean", "true")],
    },
    Line {
        words: "planted R2 --starts 1 --max-seeds 1 --scenario planted/ack-before-durable --json",
        code: 0,
        expected: &[
            Json("/bugs/0/measured/starts/1/caught/seed", "1"),
            File("target/planted/planted-ack-before-durable.json", "\"R2\""),
        ],
    },
    Line {
        words: "ablate R2 --max-seeds 1 --json",
        code: 0,
        // A run-time check catches this bug before the first fault.
        expected: &[Json("/bugs/0/seed", "1"), Stderr("no fault needed")],
    },
];

fn is_the_schema(text: &str) -> bool {
    text.trim_end() == include_str!("../../../../scenarios/schema.json").trim_end()
}

/// Ignores what other keys of the swarm add, such as maintenance and drills.
fn has_only_listed_faults(plan: &str) -> bool {
    let plan = Plan::parse("plan", plan, NAMES).expect("the output is a plan");
    let is_listed = |kind: &str| kind == "kill" || kind.starts_with("clock_");
    let all = list::kinds(list::ALL).expect("it is a list");
    let kinds = plan.faults.iter().map(|it| it.fault.word());
    let drawn: Vec<&str> = kinds.filter(|kind| all.contains(kind)).collect();
    drawn.contains(&"kill") && drawn.into_iter().all(is_listed)
}

/// Returns the members that have a column in the state table of a stopped replay.
fn shown(page: &str) -> Vec<&str> {
    page.lines().nth(1).unwrap_or_default().split_whitespace().collect()
}

/// Returns whether the replay stopped at event 1000 or soon after, since already runnable tasks still run.
fn stops_at_event_1000(page: &str) -> bool {
    let last_word = page.lines().next().and_then(|head| head.rsplit(' ').next());
    let events = last_word.and_then(|word| word.parse::<u64>().ok());
    events.is_some_and(|events| (1000..1200).contains(&events))
}

/// Returns whether each event is between 3 s and 4 s, is at m2 or cluster-wide, and has the topic raft or disk.
fn is_in_window(listing: &str) -> bool {
    listing.lines().all(|line| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let [time, "m2" | "-", "raft" | "disk", ..] = columns[..] else { return false };
        time.starts_with("3.") || time == "4.000000"
    })
}

/// Returns whether the seeds come from `--seed-base`: the first has 15 digits (a date's has 14) and ends in six zeros.
fn has_seeds_of_a_text(summary: &str) -> bool {
    let seeds = value_at(summary, "/seeds").unwrap_or_default();
    let first = seeds.as_str().and_then(|seeds| seeds.split("..").next());
    first.is_some_and(|first| first.len() == 15 && first.ends_with("000000"))
}
