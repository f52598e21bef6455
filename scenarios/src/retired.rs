//! Keys and probes that only earlier builds supported. A file that uses one still loads, with a warning.
//!
//! The former name of a shipped scenario is an alias.

use std::path::{Path, PathBuf};

/// The retired keys: the table's name in errors, the key, and the reason why it is ignored.
const KEYS: [(&str, &str, &str); 2] = [
    ("the scenario", "catches", "the table of planted bugs names each bug's scenario"),
    ("[limits]", "journal", "the journal backend was removed"),
];

const PROBES: [&str; 3] = [
    "damaged journal written anew",
    "journal ends before a durable frame",
    "member without its disk refused to start",
];

/// The former name of each renamed scenario, and its file stem now.
const SCENARIOS: [(&str, &str); 11] = [
    ("faults/after-upkeep", "crash-after-maintenance"),
    ("faults/cuts", "partition-shapes"),
    ("faults/lives", "crashes-and-shutdowns"),
    ("faults/no-witness", "no-watchers"),
    ("faults/power-again", "power-loss-at-startup"),
    ("faults/snapshot-over-broken-ways", "snapshot-resumed"),
    ("faults/swallowed-and-read-back", "lost-write-read-back"),
    ("faults/wiped-unheard-founder", "wiped-unrecorded-founder"),
    ("swarm/hasty", "fast-elections"),
    ("swarm/tight", "tiny-queues"),
    ("traffic/impatience", "timeouts-and-cancels"),
];

/// Returns the present name or path of a renamed scenario.
pub(crate) fn scenario(path: &Path) -> Option<PathBuf> {
    let name = path.with_extension("");
    let (_, stem) = SCENARIOS.iter().find(|(former, _)| name.ends_with(former))?;
    Some(path.with_file_name(stem).with_extension(path.extension().unwrap_or_default()))
}

/// Returns a warning if `key` is a retired key of `table`.
pub(crate) fn key(table: &str, key: &str) -> Option<String> {
    let (.., why) = KEYS.iter().find(|(within, known, _)| (*within, *known) == (table, key))?;
    Some(format!("`{key}` is retired and ignored: {why}"))
}

/// Returns a warning if `name` is a retired probe.
pub(crate) fn probe(name: &str) -> Option<String> {
    PROBES.contains(&name).then(|| format!("the probe `{name}` is retired, and is never reached"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scenario_keeps_its_former_name() {
        let folder = env!("CARGO_MANIFEST_DIR");
        let root = Path::new(folder).parent().unwrap();
        for (former, stem) in SCENARIOS {
            let paths = ["scenarios", folder].map(|it| format!("{it}/{former}.toml"));
            for name in [former, &paths[0], &paths[1]] {
                assert_eq!(crate::catalog::find(root, name).unwrap()[0].file_stem().unwrap(), stem);
            }
        }
        for base in ["faults/cuts", "faults/cuts.toml"] {
            let text = format!("title = 't'\nwhy = 'w'\nextends = '{base}'");
            crate::parse(&format!("{folder}/x.toml"), "x", &text, &[]).unwrap();
        }
        crate::load(&root.join("scenarios/faults/cuts.toml"), &[]).unwrap();
    }
}
