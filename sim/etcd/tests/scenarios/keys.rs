//! Tests that no key of a scenario is ignored silently. The table is in `keys.txt`.

use std::collections::BTreeSet;

use mettle_testing::Failed;
use serde_json::Value;

use super::workspace::Workspace;

const TABLE: &str = include_str!("keys.txt");

/// The scenario that every row extends.
const BASE: &str = "title = 't'\nwhy = 'w'\ncluster = { heartbeat = '30ms', election = '150ms' }\n\
                    traffic = { duration = '2s', clients = 2 }\nfloor = { ok_operations = 0, faults_fired = 0 }";

/// Keys without a row: labels, the seeds that CI passes, the key on which every row depends, and those that are meant
/// for other servers.
const WITHOUT_ROW: [&str; 7] =
    ["title", "why", "fault.name", "seeds", "extends", "disk.writeback", "swarm.dropped_cache"];

/// Returns each context of the table with its changes.
fn groups() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    TABLE.split("\n> ").skip(1).map(|group| {
        let (context, changes) = group.split_once('\n').expect("a context has changes");
        (
            context,
            changes.lines().flat_map(|line| line.split("; ")).filter(|it| !it.is_empty()).collect(),
        )
    })
}

fn key_of(line: &str) -> &str {
    line.split_once(" = ").map_or(line, |(key, _)| key)
}

/// Checks that the table changes every key of the schema. A parameter that several faults share needs one row.
pub(super) fn all_have_a_row() -> Result<(), Failed> {
    let schema: Value = serde_json::from_str(&mettle_scenarios::schema())?;
    let mut keys = BTreeSet::new();
    collect("", &schema, &mut keys);
    for (name, definition) in schema["definitions"].as_object().ok_or("no definitions")? {
        match name.as_str() {
            "operations" => collect("operation.", &definition["items"], &mut keys),
            "watches" => collect("watch.", &definition["items"], &mut keys),
            _ if name.starts_with("fault:") => collect("fault.", definition, &mut keys),
            _ => {}
        }
    }
    for (context, changes) in groups() {
        let table = context.rsplit("; ").find(|line| line.starts_with('['));
        let prefix = table.map_or(String::new(), |it| format!("{}.", it.trim_matches(['[', ']'])));
        for change in changes {
            keys.remove(&format!("{prefix}{}", key_of(change)));
        }
    }
    keys.retain(|key| !WITHOUT_ROW.contains(&key.as_str()));
    if keys.is_empty() { Ok(()) } else { Err(format!("keys.txt lacks {keys:?}").into()) }
}

fn collect(prefix: &str, table: &Value, keys: &mut BTreeSet<String>) {
    for (key, value) in table["properties"].as_object().into_iter().flatten() {
        if value.get("properties").is_some() {
            collect(&format!("{prefix}{key}."), value, keys);
        } else {
            keys.insert(format!("{prefix}{key}"));
        }
    }
}

/// Checks that each change alters the event hash or the verdict, or gets a warning with its line.
pub(super) fn all_take_effect() -> Result<(), Failed> {
    let dir = Workspace::new("keys")?;
    dir.write("base.toml", BASE)?;
    let mut problems = Vec::new();
    for (context, changes) in groups() {
        let before = run(&dir, &context.replace('?', ""));
        for change in changes {
            let kept = context
                .split("; ")
                .filter(|it| !it.starts_with('?') && key_of(it) != key_of(change));
            match (&before, &run(&dir, &kept.chain([change]).collect::<Vec<_>>().join("; "))) {
                (Err(error), _) | (_, Err(error)) => problems.push(format!("{change}: {error:?}")),
                (Ok(before), Ok(after)) if before == after => {
                    problems.push(format!("`{change}` has no effect on `{context}`"));
                }
                _ => {}
            }
        }
    }
    if problems.is_empty() { dir.remove() } else { Err(problems.join("\n").into()) }
}

/// Checks that an operation or a directed test that never runs makes the verdict unknown, with the reason.
pub(super) fn unrun_input_is_unknown() -> Result<(), Failed> {
    let dir = Workspace::new("unrun")?;
    dir.write("base.toml", "title = 't'\nwhy = 'w'\ncluster.members = 3\ntraffic.duration = '3s'")?;
    let blocked = "fault = [{ kind = 'pause', target = 'all', at = '2s', for = '1s' }]; \
                   operation = [{ at = '2500ms', put = { key = 'a' } }, { at = '2600ms', put = { key = 'b' } }]";
    let alone = "directed_tests = ['deposed_leader']; fault = [{ kind = 'found', founders = 1 }]";
    for (lines, start) in [
        (blocked, "operation 1.2 did not run"),
        (alone, "the directed test deposed_leader did not run"),
    ] {
        let ([_, verdict, reason], _) = run(&dir, lines)?;
        if verdict != "unknown" || !reason.as_str().is_some_and(|it| it.starts_with(start)) {
            return Err(format!("`{lines}` gives {verdict}: {reason}").into());
        }
    }
    dir.remove()
}

/// Returns the event hash, the verdict with its reason, and the number of warnings.
fn run(dir: &Workspace, lines: &str) -> Result<([Value; 3], usize), Failed> {
    dir.write("row.toml", &format!("extends = 'base.toml'\n{}", lines.replace("; ", "\n")))?;
    let output = dir.command("run row.toml --seed 1 --json")?.output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    let verdict: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    if !verdict["trace_hash"].is_string() {
        return Err(errors.into_owned().into());
    }
    Ok((
        ["trace_hash", "verdict", "reason"].map(|field| verdict[field].clone()),
        errors.matches("warning: row.toml:").count(),
    ))
}
