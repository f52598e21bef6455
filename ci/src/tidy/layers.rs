//! Rejects a crate that depends on one in a higher directory. Tests may use any crate.

use std::path::Path;

use toml::{Table, Value};

use super::{Finding, files};

/// The directories of the workspace's crates, from the lowest to the highest.
const LAYERS: [&str; 11] = [
    "server",
    "checker",
    "scenarios",
    "reports",
    "sim/world",
    "sim/linux",
    "sim/plans",
    "sim/sweep",
    "sim/mettle",
    "sim/etcd",
    "ci",
];

pub(super) fn check(root: &Path) -> Vec<Finding> {
    let read = |path: &Path| std::fs::read_to_string(root.join(path)).ok()?.parse::<Table>().ok();
    let Some(workspace) = read(Path::new("Cargo.toml")) else { return Vec::new() };
    let manifests = files(root, "toml").into_iter().filter(|path| path.ends_with("Cargo.toml"));
    let findings = manifests.filter_map(|path| Some(upward(&path, &read(&path)?, &workspace)));
    findings.flatten().collect()
}

fn upward(path: &Path, manifest: &Table, workspace: &Table) -> Vec<Finding> {
    let layer = |path: &Path| LAYERS.iter().position(|it| path.starts_with(it));
    let directory = |name: &str| workspace["workspace"]["dependencies"].get(name)?.get("path");
    let names = manifest.get("dependencies").and_then(Value::as_table).into_iter().flatten();
    let finding = |(name, _): (&String, _)| {
        let directory = directory(name)?.as_str()?;
        (layer(Path::new(directory))? > layer(path)?).then(|| Finding {
            place: path.display().to_string(),
            what: format!("depends on {directory}, a higher layer: move the shared code down"),
        })
    };
    names.filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_dependency_on_a_higher_layer_is_a_finding() {
        let workspace = "workspace.dependencies.plans.path = 'sim/plans'".parse().unwrap();
        let manifest = "dependencies.plans.workspace = true".parse().unwrap();
        let count = |path| upward(Path::new(path), &manifest, &workspace).len();
        assert_eq!((count("reports/Cargo.toml"), count("sim/sweep/Cargo.toml")), (1, 0));
    }
}
