//! Names that no type declares. A pattern finds them in the release, and each must still be quoted in those files.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use regex_lite::Regex;

use crate::commands;
use crate::crates::Crates;

struct Names {
    kind: &'static str,
    /// The start of the files' paths.
    files: &'static str,
    /// Its first group is the name.
    pattern: &'static str,
}

const fn names(kind: &'static str, files: &'static str, pattern: &'static str) -> Names {
    Names { kind, files, pattern }
}

const CARGO_METTLE: &str = "argument of cargo mettle";
const FLAG: &str = "flag of mettled";

/// A released crate's sources, and those of a hidden crate that holds part of its code.
const PARTS: [(&str, &str); 3] = [
    ("server/src", "server/core/src"),
    ("sim/mettle/src", "sim/spec/src"),
    ("sim/mettle/src", "sim/sweep/src"),
];

const ALL: &[Names] = &[
    names("metric", "server/src", r#""((?:etcd|mettle|grpc|process|os|go)_\w+)""#),
    names("check id", "docs/guarantees.md", r"\n\| `([^`]+)`"),
    names("long name of a check", "docs/reference/check-names.md", r"` \| `([^`]+)`"),
    names(FLAG, "server/src/flags", r#"\b(?:value|switch)\(\s*"([a-z0-9-]+)""#),
    names(FLAG, "server/src/flags", r#"flag: "(bound-[a-z-]+)""#),
    names("command of mettled", "server/src/main.rs", r#"arg == "([a-z-]+)""#),
    names(
        "argument of mettled snapshot",
        "server/src/snapshot_command",
        r#""([a-z-]+)" (?:=>|if)"#,
    ),
    names("JSON field", "server/src", r#""(\w+)":"#),
    names("JSON field", "sim/mettle/src", r#""(\w+)":"#),
    // `commands` sees the releases' parsers only if they are derived.
    names(
        CARGO_METTLE,
        "sim/mettle/src/tools/arguments",
        r#"\b(?:command|flag|option)\(\s*"([a-z-]+)""#,
    ),
    names("probe", "server/src/probe", r#"(?m)^    "([^"]+)",$"#),
    names("planted bug", "scenarios/src/planted.toml", r#"\n(?:name|label) = "(\w+)""#),
];

pub(crate) fn compare(
    old: &Path,
    is_newest: bool,
    new: &Path,
    crates: &Crates,
) -> Result<Vec<String>> {
    // An ignored flag may become a real one.
    let mut parsers = commands::all(crates);
    parsers.retain(|path, _| path.starts_with("mettle_server::flags"));
    let mut findings = Vec::new();
    for Names { kind, files, pattern } in ALL {
        let (before, mut after) = (text_with_parts(old, files)?, text_with_parts(new, files)?);
        if *kind == CARGO_METTLE {
            // Its `sweep` shares these flags with `mettle-sim`.
            after += &text(new, "sim/sweep/src/flags")?;
        }
        let pattern = Regex::new(pattern)?;
        let released: BTreeSet<String> =
            pattern.captures_iter(&before).map(|it| it[1].to_owned()).collect();
        let predates_files = !is_newest && before.is_empty();
        ensure!(
            !released.is_empty() || predates_files,
            "the release has no {kind} in {files}: update {}",
            file!()
        );
        let mut present: BTreeSet<&str> =
            after.split(if files.starts_with("docs/") { '`' } else { '"' }).collect();
        if *kind == FLAG {
            present.extend(parsers.values().flatten().filter_map(|it| it.strip_prefix("--")));
        }
        let missing = released.iter().filter(|it| !present.contains(it.as_str()));
        findings.extend(missing.map(|name| format!("{kind} `{name}` was removed from {files}")));
    }
    Ok(findings)
}

/// Like [`text`], but also looks in the crate's hidden [`PARTS`].
fn text_with_parts(root: &Path, prefix: &str) -> Result<String> {
    let parts = PARTS
        .iter()
        .filter_map(|(whole, part)| Some(format!("{part}{}", prefix.strip_prefix(whole)?)));
    parts.chain([prefix.to_owned()]).map(|it| text(root, &it)).collect()
}

/// Concatenates the files whose path starts with `prefix`, without their tests and comments.
fn text(root: &Path, prefix: &str) -> Result<String> {
    let (directory, start) = prefix.rsplit_once('/').unwrap_or_default();
    let mut all = String::new();
    if !root.join(directory).is_dir() {
        return Ok(all);
    }
    for entry in fs::read_dir(root.join(directory))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with(start) || name.contains("tests") {
            continue;
        }
        if entry.path().is_dir() {
            all += &text(root, &format!("{directory}/{name}/"))?;
        } else if entry
            .path()
            .extension()
            .is_some_and(|it| it == "rs" || it == "md" || it == "toml")
        {
            let file = fs::read_to_string(entry.path())?;
            let code = file.split("\nmod tests {").next().unwrap_or_default();
            all.extend(code.split_inclusive('\n').filter(|it| !it.trim_start().starts_with("//")));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_found_in_a_hidden_part_of_its_own_crate() {
        let root = std::env::temp_dir().join(format!("mettle-api-names-{}", std::process::id()));
        for (directory, code) in
            [("server/core/src/probe", "moved"), ("sim/sweep/src/probe", "other")]
        {
            fs::create_dir_all(root.join(directory)).unwrap();
            fs::write(root.join(directory).join("mod.rs"), code).unwrap();
        }
        let found = text_with_parts(&root, "server/src/probe");
        fs::remove_dir_all(root).unwrap();
        assert_eq!(found.unwrap(), "moved");
    }
}
