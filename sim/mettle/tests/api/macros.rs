//! `always!`, `sometimes!`, `probe!` and `buggify!`.

use std::fs;

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Engine, Error, Node, Sim, always, buggify, probe, sometimes};

use crate::systems::{fails, idle, ms, rejects, short, tool};

/// Leaves a file behind if it crashes within a window of a few microseconds.
fn narrow_window() -> Sim {
    let main = |node: Node| {
        always!(!fs::exists("intent")?, "{node} has crashed halfway");
        loop {
            std::thread::sleep(ms(100));
            fs::write("intent", "")?;
            probe!("intent written");
            fs::remove_file("intent")?;
            sometimes!(node.id() == 1, "the first node");
            if node.id() > 1 {
                sometimes!(true, "a second node");
            }
        }
    };
    short(Sim::processes(1, main).without_model(), 1, "")
}

#[test]
fn a_fault_starts_exactly_at_a_probe() {
    let sim = |fault| short(narrow_window(), 1, fault);
    fails(
        sim("{ kind = 'kill', at = '1s', after = 'probe:intent written' }"),
        "always",
        &["m1 has crashed halfway"],
    );
    let found = fails(
        sim("{ kind = 'crash_at', at = '0s', probe = 'intent written' }"),
        "always",
        &["macros.rs:"],
    );
    tool("replay", &found, "the same as recorded");
    rejects(sim("{ kind = 'kill', at = '1s', after = 'probe:intent writen' }"), "intent written");
}

#[test]
fn a_swarm_aims_at_a_probe() {
    let found = fails(narrow_window().faults("kill").seeds(0..10), "always", &[]);
    assert!(
        fs::read_to_string(found.report.join("plan.json"))
            .unwrap()
            .contains("probe:intent written")
    );
}

#[test]
fn a_line_that_never_ran_is_reported() {
    let summary = narrow_window().try_run().unwrap().to_string();
    assert!(
        summary.contains("never reached: sometimes \"a second node\" at")
            && !summary.contains("the first node"),
        "{summary}"
    );
    rejects(narrow_window().require_sometimes(), "a second node");
}

struct Flaky;

fn misbehaves() -> bool {
    buggify!("flaky call")
}

impl Engine for Flaky {
    type Model = Map;

    fn open(_: &Node) -> Result<Flaky, Error> {
        Ok(Flaky)
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        match op {
            _ if misbehaves() => Answer::unknown("injected"),
            Op::Put(key, value) => {
                fs::write(key.to_string(), value.to_string()).map(|()| Reply::Done).into()
            }
            Op::Get(key) => Answer::Ok(Reply::Value(
                fs::read_to_string(key.to_string()).ok().and_then(|it| it.parse().ok()),
            )),
        }
    }
}

#[test]
fn buggify_explains_errors_in_some_seeds_until_healing() {
    let is_off = |_| if (0..100).any(|_| misbehaves()) { Err("it is on".into()) } else { Ok(()) };
    let sim = short(
        Sim::engine::<Flaky>(1).keys(1).blocking_setup(is_off).blocking_final_check(is_off),
        1,
        "",
    );
    let runs: Vec<_> =
        (0..4).map(|seed| sim.clone().seeds(seed..seed + 1).twice().try_run().unwrap()).collect();
    assert!(runs.iter().all(|run| run.errors == run.buggified && run.waived == 0));
    assert!(runs.iter().any(|run| run.errors == 0));
    let seed = runs.iter().position(|run| run.errors > 0).unwrap() as u64;
    assert_eq!(sim.seeds(seed..seed + 1).without_buggify().try_run().unwrap().errors, 0);
}

#[test]
fn a_failure_names_its_buggify_site() {
    let script = |_| if (0..100).any(|_| misbehaves()) { Err("unhandled".into()) } else { Ok(()) };
    let sim = short(Sim::engine::<Flaky>(1).blocking_script("caller", script), 1, "").seeds(0..4);
    tool("replay", &fails(sim, "script", &["buggify \"flaky call\""]), "the same as recorded");
}

#[test]
fn buggify_explains_only_an_exit_of_its_own_process() {
    let main = |_: Node| -> Result<(), Error> {
        std::thread::sleep(ms(100));
        if fs::create_dir("first").is_ok() && (0..1000).any(|_| misbehaves()) {
            fs::create_dir("has exited")?;
            return Err("injected".into());
        }
        // The next process exits too, if the run lasts that long.
        std::thread::sleep(ms(3000));
        if fs::remove_dir("has exited").is_ok() { Err("not injected".into()) } else { idle() }
    };
    let sim = Sim::processes(1, main).without_model().blocking_final_check(|_| Ok(()));
    let sim = short(sim, 1, "").seeds(0..4);
    let summary = sim.clone().try_run().unwrap().to_string();
    assert!(summary.contains("exit_buggify"), "{summary}");
    fails(sim.duration(ms(5000)), "no_exit", &["m1 exited: not injected"]);
}
