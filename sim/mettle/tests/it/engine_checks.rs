//! An engine's errors, exits and hangs fail the run, unless a fault explains them or the test allows them.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::sync::Mutex;
use std::time::Duration;

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Engine, Error, Failure, Node, Sim};

use crate::program::{error, failure};

const CORRECT: u8 = 0;
const FAILS_A_CALL: u8 = 1;
const EXITS: u8 = 2;
const STALLS: u8 = 3;
const REFUSES_READS: u8 = 4;
const HANGS_IN_RECOVERY: u8 = 5;
const CANNOT_CREATE_LATE: u8 = 6;
const FORGETS_A_KEY: u8 = 7;
const WRITES_ADDRESSES: u8 = 8;
const WRITES_ITS_REAL_PID: u8 = 9;

static REAL_PID: Mutex<u32> = Mutex::new(0);

/// Each key has a sector full of copies of its value. The number counts the calls.
struct Slots<const BUG: u8>(Mutex<(File, u32)>);

impl<const BUG: u8> Engine for Slots<BUG> {
    type Model = Map;

    fn open(_: &Node) -> Result<Self, Error> {
        let is_new = !fs::exists("slots")?;
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open("slots")?;
        let is_late = !std::time::UNIX_EPOCH.elapsed()?.as_secs().is_multiple_of(60);
        match BUG {
            HANGS_IN_RECOVERY if !is_new => std::thread::sleep(Duration::from_hours(1)),
            CANNOT_CREATE_LATE if is_new && is_late => return Err("no template".into()),
            FORGETS_A_KEY if !is_new => file.write_all_at(&[0xff; 512], 512)?,
            WRITES_ITS_REAL_PID => fs::write("pid", REAL_PID.lock().unwrap().to_string())?,
            WRITES_ADDRESSES if !is_new => {
                fs::write("heap", format!("{:p} {:p}", Box::new(0), Box::new([0; 3000])))?;
                return Err("stale address".into());
            }
            _ => {}
        }
        if file.metadata()?.len() < 1024 {
            file.write_all_at(&[0xff; 1024], 0)?;
        }
        file.sync_all()?;
        File::open(".")?.sync_all()?;
        Ok(Slots(Mutex::new((file, 0))))
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        let (file, calls) = &mut *self.0.lock().unwrap();
        *calls += 1;
        match (BUG, *calls, op) {
            (FAILS_A_CALL, 15, _) => return Answer::unknown("out of handles"),
            (EXITS, 15, _) => std::process::exit(9),
            (STALLS, 15, _) => std::thread::sleep(Duration::from_secs(3)),
            (REFUSES_READS, 15.., Op::Get(_)) => return Answer::DidNotHappen,
            _ => {}
        }
        apply(file, op).into()
    }
}

fn apply(file: &File, op: Op) -> Result<Reply, Error> {
    match op {
        Op::Put(key, value) => {
            file.write_all_at(&value.to_le_bytes().repeat(64), key * 512)?;
            file.sync_data()?;
            Ok(Reply::Done)
        }
        Op::Get(key) => {
            let mut copies = [[0; 8]; 64];
            file.read_exact_at(copies.as_flattened_mut(), key * 512)?;
            if copies != [copies[0]; 64] {
                return Err("the copies differ".into());
            }
            Ok(Reply::Value(Some(u64::from_le_bytes(copies[0])).filter(|value| *value < u64::MAX)))
        }
    }
}

/// Returns a scenario of 10 s with two keys. `faults` are inline tables.
pub(crate) fn with_faults(nodes: u32, faults: &str) -> String {
    format!(
        "title = 't'\nwhy = 'w'\nunrestricted = true\nfault = [{faults}]\n[cluster]\nmembers = {nodes}\n\
         converge_within = '10s'\n[traffic]\nduration = '10s'\npace = '150ms'\nkeys = 2\n"
    )
}

#[track_caller]
pub(crate) fn fails(sim: Sim, check: &str, parts: &[&str]) -> Failure {
    let found = failure(sim.shrink_for(Duration::ZERO));
    assert!(found.check == check && parts.iter().all(|it| found.reason.contains(it)), "{found}");
    found
}

fn slots<const BUG: u8>(faults: &str) -> Sim {
    Sim::engine::<Slots<BUG>>(2).single_process().scenario(&with_faults(1, faults)).seeds(0..1)
}

const KILL: &str = "{ kind = 'kill', at = '2s', for = '1s' }";

#[test]
fn an_error_needs_an_explanation_in_its_own_process() {
    fails(slots::<FAILS_A_CALL>(""), "no_error", &["out of handles", "no fault", "allow_errors"]);
    // The excuse node_disk ends with the process that had the error.
    for earlier in ["kill", "power_loss", "write_error"] {
        let fault = format!("{{ kind = '{earlier}', at = '100ms', for = '5s' }}");
        fails(slots::<FAILS_A_CALL>(&fault), "no_error", &["out of handles", "no I/O error"]);
    }
    let summary = slots::<FAILS_A_CALL>("").allow_errors().try_run().unwrap();
    assert!(summary.waived > 3 && summary.waived == summary.errors, "{summary}");
    assert!(summary.to_string().contains("not checked  in 1 run: `no_error`"), "{summary}");
}

#[test]
fn an_exit_needs_its_own_option() {
    fails(slots::<EXITS>("").allow_errors(), "no_exit", &["m1 exited", "allow_exits"]);
    let summary = slots::<EXITS>("").allow_exits().try_run().unwrap();
    assert!(summary.waived > 3 && summary.waived == summary.restarts, "{summary}");
}

#[test]
fn a_call_is_overdue() {
    fails(slots::<STALLS>(""), "no_hang", &["a call hangs", "allow_hangs"]);
    // The excuse delayed_call covers only the length of the pause.
    fails(
        slots::<STALLS>("{ kind = 'pause', at = '100ms', for = '1s' }"),
        "no_hang",
        &["a call hangs"],
    );
    assert!(slots::<STALLS>("").allow_hangs().try_run().unwrap().waived > 0);
}

#[test]
fn a_generic_system_does_not_stand_in_for_another() {
    error(slots::<CORRECT>("").seeds(0..0), "empty");
    error(slots::<EXITS>(""), "only one system");
}

#[test]
fn refusals_must_end() {
    fails(slots::<REFUSES_READS>(""), "no_error", &["no read succeeds"]);
}

#[test]
fn a_hang_in_open_is_dated_from_its_first_attempt() {
    let kills = format!("{KILL}, {{ kind = 'kill', at = '8s', for = '1s' }}");
    fails(slots::<HANGS_IN_RECOVERY>(&kills), "no_hang", &["`open` hangs", "since 3.0"]);
}

#[test]
fn a_wiped_node_must_start() {
    fails(
        slots::<CANNOT_CREATE_LATE>("{ kind = 'wipe', at = '2s' }"),
        "no_error",
        &["`open` failed: no template"],
    );
}

#[test]
fn a_loss_is_read_before_it_is_overwritten() {
    for seed in 0..3 {
        fails(slots::<FORGETS_A_KEY>(KILL).seeds(seed..seed + 1), "linearizability", &["Get(1)"]);
    }
}

#[test]
fn faults_explain_delays_and_errors() {
    let run = |fault: &str| slots::<CORRECT>(fault).try_run().unwrap();
    for kind in ["'pause'", "'stalled_disk'", "'slow_sync', factor = 1000"] {
        let summary =
            run(&format!("{{ kind = {kind}, after = 'probe:file written', for = '6s' }}"));
        assert!(summary.effective_faults == 1 && summary.waived == 0, "{summary}");
    }
    let summary = run("{ kind = 'write_error', at = '1s' }");
    assert_eq!([summary.errors, summary.restarts, summary.waived], [1, 1, 0], "{summary}");
    assert!(summary.to_string().contains("node_disk ×1"), "{summary}");
    let summary = run("{ kind = 'bit_rot', at = '9999ms' }");
    assert!(summary.waived == 1 && summary.to_string().contains("`converge`"), "{summary}");
}

#[test]
fn a_run_without_a_success_does_not_pass() {
    let idle = with_faults(1, "{ kind = 'bit_rot', at = '1s' }").replace("150ms", "1000s");
    fails(slots::<CORRECT>("").scenario(&idle), "floor", &["no operation succeeded"]);
}

#[test]
fn the_summary_names_ignored_keys() {
    let summary =
        slots::<CORRECT>("").scenario(&(with_faults(1, KILL) + "watchers = 3")).try_run().unwrap();
    assert!(summary.to_string().contains("ignored scenario keys: traffic.watchers\n"), "{summary}");
}

#[test]
fn a_report_does_not_move_the_heap() {
    fails(slots::<WRITES_ADDRESSES>(KILL), "no_error", &["stale address"]);
}

#[test]
fn different_runs_show_their_first_different_event() {
    *REAL_PID.lock().unwrap() = std::process::id();
    let text = error(slots::<WRITES_ITS_REAL_PID>("").twice(), "the first event that differs");
    assert_eq!(text.matches(" write ").count(), 2, "{text}");
    assert!(fs::exists(text.rsplit_once("report   ").unwrap().1).unwrap(), "{text}");
}
