//! Tests that the epilogue and the drills are on the timeline, and that `shrink` and `why` work for their failures.

use mettle_testing::Failed;

use super::session::value_at;
use super::simulated::root;
use super::workspace::Workspace;

fn has_all(text: &str, expected: &[&str]) -> Result<(), Failed> {
    match expected.iter().find(|it| !text.contains(**it)) {
        Some(missing) => Err(format!("`{missing}` is missing in:\n{text}").into()),
        None => Ok(()),
    }
}

/// Checks that `replay` and the page show the calls, steps and members of listed steps.
pub(super) fn are_shown() -> Result<(), Failed> {
    let dir = Workspace::new("after history")?;
    let scenario = "title = 't'\nwhy = 'w'\ncluster.members = 1\ntraffic.duration = '3s'\n\
                    floor.ok_operations = 0\n\
                    [[fault]]\nkind = 'epilogue'\nat = '0s'\nsteps = ['proxy_outage']\n\
                    [[fault]]\nkind = 'recovery_drill'\nat = '0s'\nsteps = []\n";
    dir.write("steps.toml", scenario)?;
    dir.run("run steps.toml --seed 1 --report-dir report", 0)?;
    let expected = ["tester→proxy call", "proxy→relay call", "start m31 (", "operator→m31 call"];
    has_all(&dir.run("replay report --only rpc,fault", 0)?.out, &expected)?;
    has_all(&dir.read("report/index.html").unwrap_or_default(), &expected)?;
    let of_proxy = dir.run("replay report --only rpc --node proxy", 0)?.out;
    if of_proxy.is_empty() || of_proxy.lines().any(|it| !it.contains("proxy")) {
        return Err(format!("--node proxy lists:\n{of_proxy}").into());
    }
    dir.remove()
}

/// Shrinks the failure of a saved plan, and checks what is left and what `why` shows of it.
pub(super) fn shrinks(bug: &str, left: &str, event: &str) -> Result<(), Failed> {
    let dir = Workspace::new(&format!("after history {bug}"))?;
    let plan = root().join(format!("scenarios/planted/plans/{bug}.json"));
    dir.write("plan.json", &std::fs::read_to_string(plan)?)?;
    let run = |seed: u64| format!("run plan.json --seed {seed} --plant {bug} --report-dir report");
    (1..=64).find(|seed| dir.run(&run(*seed), 1).is_ok()).ok_or("no seed catches the bug")?;
    has_all(&dir.run("shrink report --report-dir shrunk", 1)?.out, &[left])?;
    let why = dir.run("why shrunk --json", 1)?;
    value_at(&why.out, "/story/0").ok_or("`why` shows no event before the violation")?;
    has_all(&why.err, &[event])?;
    dir.remove()
}
