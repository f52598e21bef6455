//! Setups, scripts and final checks, for clusters and for engines.

use std::fs;
use std::thread::sleep;

use mettle::{Context, Error, Sim};

use crate::systems::{Cache, fails, idle, ms, rejects, request, serve, short, tool};

const LOSS: &str = "{ kind = 'power_loss', keep = 'none', at = '500ms', for = '100ms' }";

fn cluster() -> Sim {
    short(Sim::cluster(1, serve).without_model(), 1, LOSS)
}

fn engine() -> Sim {
    short(Sim::engine_without_model(|_| Ok(())), 1, LOSS)
}

async fn write(context: Context) -> Result<(), Error> {
    request(&context.nodes()[0], 1, 7).await.map(drop)
}

async fn read(context: Context) -> Result<(), Error> {
    assert!(context.time_is_up());
    match request(&context.nodes()[0], 1, 0).await? {
        7 => Ok(()),
        _ => Err("the write is lost".into()),
    }
}

#[test]
fn only_the_setup_is_durable() {
    fails(
        cluster().script("writer", write).final_check(read),
        "final_check",
        &["the write is lost"],
    );
    rejects(cluster().final_check(read), "only one system");
}

#[test]
fn the_faults_wait_for_a_long_setup() {
    let sim = cluster().blocking_setup(|_| {
        sleep(ms(2900));
        Ok(())
    });
    let summary = sim.setup(write).final_check(read).try_run().unwrap();
    assert!(summary.restarts == 1 && summary.checks == 1 && summary.seconds > 5.9, "{summary}");
}

#[test]
fn a_failed_setup_ends_the_run() {
    fails(
        cluster().blocking_setup(|_| Err("no schema".into())).final_check(read),
        "setup",
        &["no schema"],
    );
}

#[test]
fn a_panic_of_a_script_is_never_allowed() {
    let sim = cluster().allow_panics().script("early", read);
    fails(sim, "script", &["\"early\"", "time_is_up", "the stack of the panic"]);
}

#[test]
fn a_panic_of_an_engines_script_is_never_allowed() {
    fails(
        engine().allow_panics().blocking_script("sum", |_| panic!("wrong sum")),
        "script",
        &["wrong sum"],
    );
}

#[test]
fn a_script_that_never_ends_shows_its_stack() {
    let sim = cluster().allow_hangs().blocking_script("stuck", |_| idle());
    let found =
        fails(sim, "no_hang", &["\"stuck\" does not end", "(the script \"stuck\")", "idle"]);
    for file in ["stacks.txt", "index.html"] {
        assert!(
            fs::read_to_string(found.report.join(file))
                .unwrap()
                .contains("thread blocked in futex")
        );
    }
    tool("replay", &found, "idle");
}

#[test]
fn an_engines_script_starts_again_with_its_process() {
    let sim = engine().blocking_setup(|_| Ok(fs::write("format", "1")?)).blocking_script(
        "loop",
        |context| {
            fs::write("copy", fs::read("format")?)?;
            while !context.time_is_up() {
                context.with_engine(|(): &()| sleep(ms(100)));
            }
            Ok(())
        },
    );
    let sim = sim.blocking_final_check(|_| {
        assert_eq!(fs::read("copy")?, b"1");
        Ok(())
    });
    let summary = sim.crash_points(2).try_run().unwrap();
    assert!(summary.runs > 2 && summary.checks == 2 * summary.runs, "{summary}");
}

#[test]
fn a_crash_does_not_hide_the_hang_of_an_engine() {
    let sim =
        engine().deadline(ms(100)).blocking_script("stuck", |it| it.with_engine(|(): &()| idle()));
    fails(sim, "no_hang", &["`with_engine` in the script \"stuck\"", "idle"]);
}

#[test]
fn an_engine_of_another_type_is_an_error() {
    rejects(engine().blocking_setup(|it| it.with_engine(|_: &Cache| Ok(()))), "no engine of type");
}

#[test]
fn a_shorter_run_does_not_replace_the_cause() {
    let sim = engine().blocking_script("count", |context| {
        sleep(ms(1700));
        if context.time_is_up() { Err("too little progress".into()) } else { Ok(()) }
    });
    assert_eq!(fails(sim.shrink_for(ms(300)), "script", &["too little progress"]).faults, 1);
}
