//! Tests that results record their build, and that commands reject a report whose run they cannot reproduce.

use std::process::{Command, Stdio};
use std::time::Duration;

use mettle_testing::Failed;
use serde_json::{Value, json};

use super::simulated::simulator;
use super::workspace::Workspace;

/// Arguments for a single-member run that loses a write.
const FAILS: &str = "run scenarios/planted/plans/R2.json --plant R2 --quiet --report-dir r";

fn holds(text: &str, words: &str) -> Result<(), Failed> {
    if text.contains(words) { Ok(()) } else { Err(format!("no `{words}` in:\n{text}").into()) }
}

pub(super) fn are_named() -> Result<(), Failed> {
    let workspace = Workspace::new("builds are named")?;
    let version = workspace.run("--version", 0)?.out;
    let (commit, compiler) = version
        .split_once('(')
        .and_then(|it| it.1.trim_end().strip_suffix(')')?.split_once(", "))
        .ok_or(&version)?;
    holds(compiler, "rustc 1.")?;
    let failure = workspace.run(&FAILS.replace(" --quiet", ""), 1)?.out;
    holds(&failure, &format!("--plant R2  # build {commit}, {compiler}"))?;
    let object = workspace
        .run(
            "sweep r/plan.json --seeds 3,9 --keep-going --shrink-seconds 0 --junit j.xml --json",
            1,
        )?
        .out;
    holds(&object, r#""seeds":"3,9""#)?;
    holds(&object, compiler)?;
    for file in ["r/verdict.json", "r/plan.json", "r/index.html", "j.xml"] {
        holds(&workspace.read(file).ok_or(file)?, compiler)?;
    }
    workspace.remove()
}

pub(super) fn another_run_is_refused() -> Result<(), Failed> {
    let workspace = Workspace::new("another run")?;
    workspace.run(FAILS, 1)?;
    let mut verdict: Value =
        serde_json::from_str(&workspace.read("r/verdict.json").ok_or("no verdict")?)?;
    verdict["trace_hash"] = json!("1".repeat(32));
    verdict["build"] = json!({ "version": "0.1.0", "commit": "abc123", "dirty": false, "compiler": "rustc 1.0.0" });
    workspace.write("r/verdict.json", &verdict.to_string())?;
    let commands = [
        "replay r",
        "replay r --at 1s",
        "replay r --only raft",
        "why r",
        "shrink r",
        "shrink r/plan.json",
    ];
    for command in commands {
        let said = workspace.run(command, 4)?;
        holds(&said.err, "run `git checkout abc123` and build with rustc 1.0.0")?;
        holds(&said.err, " verify r\n")?;
    }
    holds(&workspace.run("replay r --force", 1)?.err, "not the run that the report recorded")?;
    verdict["system"] = json!("their::Store");
    workspace.write("r/verdict.json", &verdict.to_string())?;
    for command in commands {
        holds(
            &workspace.run(&format!("{command} --force"), 4)?.err,
            "the report is for their::Store",
        )?;
    }
    workspace.remove()
}

#[allow(clippy::disallowed_methods, reason = "real processes take real time")]
pub(super) fn a_killed_run_leaves_no_child() -> Result<(), Failed> {
    let workspace = Workspace::new("killed run")?;
    workspace
        .write("long.toml", "title = 't'\nwhy = 'w'\n[cluster]\n[traffic]\nduration = '1h'")?;
    let mut command = Command::new(simulator()?);
    command.args(["run", "long.toml", "--quiet"]).current_dir(workspace.path());
    let mut parent = command.stdout(Stdio::null()).spawn()?;
    let report = workspace.path().join("target").display().to_string();
    let has_child = || {
        let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let mut lines =
            processes.filter_map(|it| std::fs::read_to_string(it.path().join("cmdline")).ok());
        lines.any(|line| line.contains(&report))
    };
    let becomes = |wanted| {
        (0..500)
            .inspect(|_| std::thread::sleep(Duration::from_millis(20)))
            .any(|_| has_child() == wanted)
    };
    let had_child = becomes(true);
    parent.kill()?;
    parent.wait()?;
    if !had_child || !becomes(false) {
        return Err(format!("the child ran: {had_child}; it still runs: {}", has_child()).into());
    }
    workspace.remove()
}

pub(super) fn a_system_file_is_refused() -> Result<(), Failed> {
    let workspace = Workspace::new("system file")?;
    workspace.write("system.toml", "[role.db]\ncommand = 'db'")?;
    for words in ["run system.toml --seed 3", "sweep system.toml --seeds 0..5"] {
        holds(&workspace.run(words, 4)?.err, &format!("\n  remedy: mettle {words}\n"))?;
    }
    workspace.remove()
}

pub(super) fn control_characters_stay_text() -> Result<(), Failed> {
    let workspace = Workspace::new("control characters")?;
    let head = "title = 't'\nwhy = 'w'\n[cluster]\n[[fault]]\n";
    workspace.write("name.toml", &format!("{head}kind = 'kill'\nname = \"\\u001b[2J\\u202e\""))?;
    workspace.write("kind.toml", &format!("{head}kind = \"\\u001b[2J\\u202e\""))?;
    holds(&workspace.run("plan name.toml", 0)?.out, r"\u001b[2J\u202e")?;
    holds(&workspace.run("plan kind.toml", 4)?.err, r"unknown fault kind `\u001b[2J\u202e`")?;
    workspace.remove()
}
