//! Profiles, exported disks, groups of failures and saved plans.

use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Error, Failure, FileSystem, Node, Sim};

use crate::systems::{Cache, fails, idle, ms, rejects, short, tool};

const LOSS: &str = "{ kind = 'lost_rename', at = '1s', for = '100ms' }";

/// Runs `cargo mettle VERB . REST` in a report's directory.
#[track_caller]
fn command(found: &Failure, words: &str, code: i32, expected: &str) {
    let (verb, rest) = words.split_once(' ').unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_cargo-mettle"))
        .current_dir(&found.report)
        .args([verb, "."])
        .args(rest.split(' '))
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        output.status.code() == Some(code) && text.contains(expected),
        "{}: {text}",
        output.status
    );
}

/// Returns the report's directory `out`, without what an earlier test run left.
fn scratch(found: &Failure) -> PathBuf {
    let path = found.report.join("out");
    if path.exists() {
        fs::remove_dir_all(&path).unwrap();
    }
    path
}

fn page(found: &Failure) -> String {
    fs::read_to_string(found.report.join("index.html")).unwrap()
}

/// Syncs everything but the directory `tables`.
fn open_tables(_: &Node) -> Result<(), Error> {
    if Path::new("tables").exists() {
        return Ok(File::open("tables/1").map(drop)?);
    }
    fs::create_dir("tables")?;
    fs::write("tables/1", "rows")?;
    Ok(["tables/1", "."].into_iter().try_for_each(|path| File::open(path)?.sync_all())?)
}

#[test]
fn an_unsynced_directory_fails_only_under_posix() {
    let sim =
        short(Sim::engine_without_model(open_tables).blocking_final_check(|_| Ok(())), 1, LOSS);
    sim.clone().file_system(FileSystem::Journalled).try_run().unwrap();
    let parts = [
        "`tables/1` is gone, because `tables` was not synced",
        "not seen under journalled in 4 runs (under posix in 4 of them)",
        "cargo mettle export",
    ];
    let found = fails(sim.clone(), "no_error", &parts);
    assert!(
        parts[1..].iter().all(|part| page(&found).contains(part))
            && page(&found).contains("was not synced")
    );
    // The command sees the first simulation, which has the other profile.
    tool("replay", &found, parts[1]);
    command(
        &found,
        "sweep --seeds 1..3 --keep-going --file-system posix",
        1,
        "failed       2 runs, first with seed 1: ",
    );

    let plan = scratch(&found).join("saved.json");
    command(&found, "save out/saved.json --max-seconds 0", 0, ".plan(");
    command(&found, "save out/saved.json", 4, "saved.json: it exists");
    let again = fails(sim.clone().faults("").plan(&plan), "no_error", &parts);
    let events = |it: &Failure| fs::read(it.report.join("trace.txt")).unwrap();
    assert!(again.report != found.report && events(&again) == events(&found));
    fs::write(&plan, fs::read_to_string(&plan).unwrap().replace("posix", "journalled")).unwrap();
    assert_eq!(sim.plan(&plan).seeds(5..7).try_run().unwrap().runs, 3);
    rejects(Sim::processes(3, |_| idle()).without_model().plan(&plan), "its number of nodes is 1");
}

#[test]
fn a_plan_must_fit_its_test() {
    let sim = |threads| short(Sim::engine::<Cache>(threads), 1, LOSS);
    let found =
        fails(sim(2), "linearizability", &["also occurs under journalled", "nothing was lost"]);
    let plan = found.report.join("journalled/plan.json");
    fails(sim(2).plan(&plan), "linearizability", &["profile      journalled"]);
    // Older reports have no options.
    fs::remove_file(plan.with_file_name("options.json")).unwrap();
    fails(sim(2).plan(&plan), "linearizability", &["profile      posix"]);
    rejects(sim(1).plan(&plan), "it needs 2 clients, and the test has 1");
    rejects(Sim::engine_without_model(open_tables).plan(&plan), "the test has no model");
    rejects(sim(2).plan("Cargo.toml"), "Cargo.toml is not a plan");
}

#[test]
fn export_writes_the_disk_that_the_failing_node_found() {
    let main = |node: Node| {
        let starts = fs::read_to_string("starts").unwrap_or(node.to_string()) + "+";
        fs::write("starts", &starts)?;
        ["starts", "."].into_iter().try_for_each(|path| File::open(path)?.sync_all())?;
        fs::write(&starts, "not synced")?;
        assert_ne!(starts, "m1+++");
        idle()
    };
    let faults = "{ kind = 'kill', target = 'm1', at = '200ms', for = '100ms' }, \
                  { kind = 'lost_rename', target = 'm1', at = '500ms', for = '500ms' }, \
                  { kind = 'kill', target = 'm2', at = '800ms', for = '100ms' }";
    let sim = Sim::processes(2, main).without_model();
    let found = fails(short(sim, 2, faults).file_system(FileSystem::Journalled), "no_panic", &[]);
    let out = scratch(&found);
    for (name, option, starts) in
        [("a", "", "m1++"), ("b", " --crash 1", "m1+"), ("c", " --node m2", "m2+")]
    {
        command(&found, &format!("export out/{name}{option}"), 0, "3  kill of m2");
        assert_eq!(fs::read_to_string(out.join(name).join("starts")).unwrap(), starts);
        assert_eq!(out.join(name).join(starts).exists(), name != "a");
    }
    command(&found, "export out/a", 4, "is not empty");
    command(&found, "export out/d --crash 0", 4, "there is no crash 0");
    command(&found, "export --list", 0, "*   2  lost rename of m1");
}

#[test]
fn a_sweep_that_keeps_going_shrinks_one_run_for_each_error() {
    let open = |_: &Node| match RandomState::new().hash_one(0) {
        number if number % 3 == 0 => Err(format!("Log(Checksum({number}))").into()),
        number if number % 3 == 1 => Err(format!("Log(Version({number}))").into()),
        _ => Ok(()),
    };
    let sim = short(Sim::engine_without_model(open).blocking_final_check(|_| Ok(())), 1, "");
    let found = fails(
        sim.seeds(0..12).keep_going().shrink_for(ms(200)),
        "no_error",
        &["of 12 runs did not pass"],
    );
    assert_eq!(found.to_string().matches("\n  failed  ").count(), 2, "{found}");
    let [other] = &found.others[..] else { panic!("{found}") };
    assert!((3..12).contains(&(found.runs + other.runs)), "{found}");
    assert_ne!(found.reason.contains("Checksum"), other.reason.contains("Checksum"));
    assert!(found.report.ends_with("smallest") && other.report.ends_with("smallest"));
}

struct Locked(Cache);

impl mettle::Engine for Locked {
    type Model = Map;

    fn open(node: &Node) -> Result<Locked, Error> {
        if File::create_new("lock").is_err() {
            idle()?;
        }
        Cache::open(node).map(Locked)
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        self.0.call(op)
    }
}

#[test]
fn an_outage_names_the_silent_reset_before_it() {
    let main = |node: Node| {
        if node.id() == 1 {
            let (mut stream, _) = TcpListener::bind(node.addr(4000))?.accept()?;
            stream.read_exact(&mut [0])?;
        } else {
            std::thread::sleep(ms(200));
            let mut stream = TcpStream::connect(node.cluster()[0].addr(4000))?;
            std::thread::sleep(ms(1300));
            stream.write_all(&[1])?;
        }
        node.set_applied(1);
        idle()
    };
    let reset = "{ kind = 'reset', how = 'silent', target = 'm1', at = '1s' }";
    let sim = short(Sim::processes(2, main).without_model(), 2, reset);
    fails(sim, "converge", &["1.000000 s  the open connections of m1 drop all packets"]);
}

#[test]
fn a_hang_is_shown_where_work_stopped() {
    let kills = [600, 1000, 1300, 1600]
        .map(|at| format!("{{ kind = 'kill', at = '{at}ms', for = '100ms' }}"));
    let sim = short(Sim::engine::<Locked>(1), 1, &kills.join(",")).recover_within(ms(1000));
    for (sim, check) in [(sim.clone().allow_hangs(), "converge"), (sim, "no_hang")] {
        let found = fails(sim, check, &["0.600000 s  fault: kill m1", "from here on"]);
        assert_eq!(found.to_string().matches("kill m1").count(), 1, "{found}");
        assert!(page(&found).contains("\"focus_ns\":{"));
    }
}
