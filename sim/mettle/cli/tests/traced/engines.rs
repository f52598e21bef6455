//! Isolated engines, and the tools on their reports.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::sync::Mutex;
use std::time::Duration;

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Engine, Error, Node, Sim};

use crate::support::{PTRACE, assert_has, brief, cargo_mettle, failure, sleep_ms};

const POWER_LOSS: &str = "kind = 'power_loss'\nkeep = 'none'\nat = '500ms'\nfor = '100ms'";

/// Keeps a map in a file, and caches it in a static.
struct Cached<const SYNCS: bool>;

static CACHE: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());

impl<const SYNCS: bool> Cached<SYNCS> {
    fn save(map: &BTreeMap<u64, u64>) -> Result<(), Error> {
        fs::write("new", serde_json::to_vec(map)?)?;
        File::open("new")?.sync_all()?;
        fs::rename("new", "map")?;
        if SYNCS {
            File::open(".")?.sync_all()?;
        }
        Ok(())
    }
}

impl<const SYNCS: bool> Engine for Cached<SYNCS> {
    type Model = Map;

    fn open(_: &Node) -> Result<Self, Error> {
        if let Ok(bytes) = fs::read("map") {
            *CACHE.lock().unwrap() = serde_json::from_slice(&bytes)?;
        }
        Ok(Cached)
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        let mut map = CACHE.lock().unwrap();
        match op {
            Op::Get(key) => Answer::Ok(Reply::Value(map.get(&key).copied())),
            Op::Put(key, value) => {
                map.insert(key, value);
                Self::save(&map).map(|()| Reply::Done).into()
            }
        }
    }
}

/// Keeps a map only in a static.
struct Forgetful;

impl Engine for Forgetful {
    type Model = Map;

    fn open(_: &Node) -> Result<Forgetful, Error> {
        Ok(Forgetful)
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        let mut map = CACHE.lock().unwrap();
        Answer::Ok(match op {
            Op::Get(key) => Reply::Value(map.get(&key).copied()),
            Op::Put(key, value) => map.insert(key, value).map_or(Reply::Done, |_| Reply::Done),
        })
    }
}

#[test(needs(PTRACE))]
fn a_sound_engine_survives_stops_errors_and_power_losses() {
    let stop = "kind = 'stop'\nat = '200ms'\nfor = '100ms'";
    let faults = [stop, POWER_LOSS, "kind = 'write_error'\nat = '700ms'\nfor = '300ms'"];
    let sim = brief(Sim::engine::<Cached<true>>(2), 1, &faults);
    let summary = sim.twice().try_run().unwrap();
    assert!(summary.stops == 1 && summary.errors > 0 && summary.restarts == 3, "{summary}");
    assert!(!summary.to_string().contains("single process"), "{summary}");
}

#[test(needs(PTRACE), slow)]
fn a_sound_engine_survives_its_crash_points() {
    let sim = brief(Sim::engine::<Cached<true>>(2), 1, &[]);
    let summary = sim.crash_points(10).try_run().unwrap();
    assert!(summary.runs > 10 && summary.restarts >= 10, "{summary}");
}

#[test(needs(PTRACE))]
fn only_a_single_process_hides_a_lost_write_and_its_summary_says_so() {
    let kill = "kind = 'kill'\nat = '900ms'\nfor = '50ms'";
    let sim = brief(Sim::engine::<Forgetful>(1), 1, &[kill]).keys(1).without_holds();
    let report = failure(sim.clone(), &["linearizability"]).report;
    let mut replay = std::process::Command::new(env!("CARGO_BIN_EXE_mettle"));
    let json = replay.arg("replay").arg(report).arg("--json").output().unwrap().stdout;
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&json).unwrap()["result"], "broken");
    assert_has(
        &sim.single_process().try_run().unwrap().to_string(),
        &["note         single process: "],
    );
}

#[test(needs(PTRACE), slow)]
fn the_tools_explain_a_write_that_only_a_static_kept() {
    let sim = brief(Sim::engine::<Cached<false>>(2), 1, &[POWER_LOSS]);
    let sim = sim.shrink_for(Duration::from_mins(10));
    let report = &failure(sim, &["linearizability", "to 1 fault, 1 operation"]).report;
    assert_has(&cargo_mettle("why", &[report]), &["cause: removing it lets the run pass"]);

    let disk = report.join(format!("disk-{}", std::process::id()));
    let output = cargo_mettle("export", &[report, &disk]);
    assert!(fs::remove_dir(disk).is_ok(), "the disk should be empty: {output}");

    let file = report.join("executables.json");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("so.6\": \"", "so.6\": \"0"))
        .unwrap();
    let expected = ["the same as recorded", "these files differ", "libc.so.6"];
    assert_has(&cargo_mettle("replay", &[report]), &expected);
}

#[test(needs(PTRACE))]
fn a_script_remembers_across_a_crash() {
    let sim = Sim::engine_without_model(|_| Ok(7_u8))
        .blocking_script("append", |context| {
            let mut bytes: Vec<u8> = context.recall("bytes")?.unwrap_or_default();
            bytes.extend([context.with_engine(|byte: &u8| *byte); 600]);
            context.remember("bytes", bytes)?;
            while !context.time_is_up() {
                sleep_ms(100);
            }
            Ok(())
        })
        .blocking_final_check(|context| {
            assert_eq!(context.recall("bytes")?, Some(vec![7; 1200]));
            Ok(())
        });
    brief(sim, 1, &[POWER_LOSS]).run();
}
