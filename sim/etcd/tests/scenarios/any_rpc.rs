//! Tests that the result of a scenario's `rpc` decides the verdict.

use mettle_testing::Failed;

use super::simulated::root;
use super::workspace::Workspace;

/// Changes to a scenario that passes, each with the exit code and a part of the output.
const CHANGES: [(&str, &str, i32, &str); 4] = [
    ("[{ value = \"1\" }]", "[{ value = \"2\" }]", 1, "kvs.0.value is"),
    ("{ error = \"permission denied\" }", "\"ok\"", 1, "it must succeed"),
    ("$lease.ID", "$lease.absent", 3, "$lease.absent has no value"),
    ("$lock.key", "$absent.key", 4, "which $absent.key needs"),
];

/// The planted bug returns the previous value to a user who may only write.
pub(super) fn a_missing_permission_is_noticed() -> Result<(), Failed> {
    let workspace = Workspace::new("rpc permission")?;
    let scenario = std::fs::read_to_string(root().join("scenarios/traffic/any-rpc.toml"))?;
    let (before, _) =
        scenario.split_once("user = \"alice:wonder\"").ok_or("alice makes no call")?;
    let (set_up, _) = before.rsplit_once("rpc = ").ok_or("alice makes no call")?;
    let put =
        "rpc = { method = 'Put', request = { key = 'a', prev_kv = true }, user = 'alice:wonder' }";
    workspace.write("writer.toml", &(set_up.replace("\"READ\"", "\"WRITE\"") + put))?;
    workspace.run("run writer.toml --seed 1", 0)?;
    let output =
        workspace.run("run writer.toml --seed 1 --plant prev_kv_needs_no_read --json", 1)?.out;
    if !output.contains("allowed without read permission") {
        return Err(output.into());
    }
    workspace.remove()
}

pub(super) fn another_result_is_no_pass() -> Result<(), Failed> {
    let workspace = Workspace::new("any rpc")?;
    let scenario = std::fs::read_to_string(root().join("scenarios/traffic/any-rpc.toml"))?;
    for (old, new, code, part) in CHANGES {
        workspace.write("changed.toml", &scenario.replace(old, new))?;
        let output = workspace.run("run changed.toml --seed 1 --json", code)?;
        let output = output.out + &output.err;
        if !output.contains(part) {
            return Err(format!("expected `{part}` in:\n{output}").into());
        }
    }
    workspace.remove()
}
