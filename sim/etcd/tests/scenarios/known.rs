//! Tests known failures from the draft to the sweep, and that a report says how a request was sent.

use mettle_testing::Failed;

use super::commands::SAME_RUN;
use super::workspace::Workspace;

/// M15 breaks the first range, and M20 the second.
const SCENARIO: &str = "
title = 't'
why = 'w'
cluster = { members = 1 }
traffic = { duration = '3s', compact_every = '0s' }
operation = [
    { at = '2s', put = { key = 'a', value = '1' } },
    { at = '2100ms', put = { key = 'b', value = '1' } },
    { at = '2150ms', put = { key = 'bb', value = '1' } },
    { at = '2200ms', put = { key = 'a', value = '2' } },
    { at = '2300ms', range = { key = 'a', range_end = 'c', limit = 1, rpc = 'Range' } },
    { at = '2400ms', range = { key = 'a', range_end = 'c', min_create_revision = 3 } },
]";

fn contains(text: &str, wanted: &str) -> Result<(), Failed> {
    if text.contains(wanted) {
        Ok(())
    } else {
        Err(format!("expected `{wanted}` in:\n{text}").into())
    }
}

pub(super) fn only_the_listed_bug_passes() -> Result<(), Failed> {
    let workspace = Workspace::new("known failures")?;
    std::fs::create_dir_all(workspace.path().join("scenarios/open"))?;
    workspace.write("scenarios/open/count.toml", SCENARIO)?;
    workspace.run("run open/count --seed 1 --plant M15 --report-dir first", 1)?;
    let draft = workspace.run("known first --check linearizability", 0)?.out;
    workspace.write("list.toml", &draft)?;
    let sweep = "sweep open/count --seeds 1..3 --known list.toml";
    contains(&workspace.run(sweep, 4)?.err, "it needs a `link` or a `diagnosis`")?;
    let entry = draft.replace("diagnosis = \"\"", "diagnosis = \"the count stops\"");
    workspace.write(
        "list.toml",
        &entry.replace("scenario = \"\"", "scenario = \"scenarios/open/count.toml\""),
    )?;

    contains(
        &workspace.run(&format!("{sweep} --plant M15"), 0)?.out,
        "a known failure: linearizability ×2",
    )?;
    contains(&workspace.run(sweep, 0)?.out, "warning: no run matched")?;
    // The same check finds the second bug, behind the known one.
    let both =
        "run open/count --seed 1 --plant M15 --plant M20 --known list.toml --report-dir second";
    contains(&workspace.run(both, 1)?.out, "min_create_revision")?;
    contains(&workspace.run("replay second", 1)?.out, SAME_RUN)?;
    workspace.remove()
}

pub(super) fn merged_shards_keep_their_shrunk_groups() -> Result<(), Failed> {
    let workspace = Workspace::new("merged groups")?;
    workspace.write("count.toml", SCENARIO)?;
    let sweep = "sweep count.toml --seeds 1..2 --plant M15 --checkpoint shard";
    contains(&workspace.run(sweep, 1)?.out, "(needs ")?;
    contains(&workspace.run("merge shard", 1)?.out, "(needs ")?;
    workspace.remove()
}

pub(super) fn the_rpc_is_recorded() -> Result<(), Failed> {
    let workspace = Workspace::new("chosen RPC")?;
    for (rpc, is_streamed) in [("Range", false), ("RangeStream", true)] {
        workspace.write("rpc.toml", &SCENARIO.replace("'Range'", &format!("'{rpc}'")))?;
        let verdict = workspace.run("run rpc.toml --seed 1 --plant M15 --json", 1)?.out;
        if verdict.contains("was sent via RangeStream") != is_streamed {
            return Err(format!("the message misnames {rpc}: {verdict}").into());
        }
    }
    workspace.remove()
}
