//! Describes what a power loss took, by comparing the files before and after it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::contents::{FileContents, Tear};
use super::file::FileId;
use super::name::{Name, printable};
use super::sparse::pieces;
use super::tree::Tree;
use super::{PAGE, SECTOR};

/// Maximum number of changes that a report lists.
const CHANGES_MAX: usize = 20;

/// What a power loss took, in words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LossReport {
    lines: Vec<String>,
    /// For each of the first lines, when the oldest unsynced change to its file was made (ns).
    unsynced_since_ns: Vec<Option<u64>>,
}

impl LossReport {
    /// Returns a line for each of up to 20 changes, and one that counts the rest. No line has control characters.
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    /// Returns when the oldest unsynced change was made to the data that a line describes (ns).
    pub fn unsynced_since_ns(&self, line: usize) -> Option<u64> {
        *self.unsynced_since_ns.get(line)?
    }

    /// `files` still have their cache from before the loss.
    pub(super) fn new(
        before: &Tree,
        after: &Tree,
        files: &BTreeMap<FileId, FileContents>,
        has_lied: bool,
    ) -> LossReport {
        let (mut lines, mut unsynced_since_ns) = (Vec::new(), Vec::new());
        for (id, contents) in files.iter().filter(|(_, contents)| contents.diverged) {
            let path = quoted(after.path(*id));
            lines.extend(changed_data(contents).iter().map(|change| format!("{path} {change}")));
            unsynced_since_ns.resize(lines.len(), contents.lost_since_ns);
        }
        let names = changed_names(before, after, has_lied);
        let total = lines.len() + names.len();
        // Neither kind of change may crowd out the other.
        lines.truncate(CHANGES_MAX - names.len().min(CHANGES_MAX / 2));
        unsynced_since_ns.truncate(lines.len());
        lines.extend(names);
        lines.truncate(CHANGES_MAX);
        if total > CHANGES_MAX {
            lines.push(format!("and {}", counted((total - CHANGES_MAX) as u64, "more change")));
        }
        LossReport { lines, unsynced_since_ns }
    }
}

impl fmt::Display for LossReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.lines.is_empty() {
            f.write_str("nothing was lost")
        } else {
            f.write_str(&self.lines.join("; "))
        }
    }
}

fn quoted(path: Option<String>) -> String {
    match path.as_deref() {
        None | Some("") => "the data directory".to_owned(),
        Some(path) => format!("`{}`", printable(path)),
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn changed_data(FileContents { cached, durable, tears, .. }: &FileContents) -> Vec<String> {
    let mut changes = Vec::new();
    let (old, new) = (cached.len(), durable.len());
    if new == 0 && old > 0 {
        changes.push(format!("is empty: it lost {}", counted(old, "byte")));
    } else if new < old {
        changes.push(format!("lost its last {}", counted(old - new, "byte")));
    } else if new > old {
        changes.push(format!("has {} again, instead of {old}", counted(new, "byte")));
    }
    let pages: BTreeSet<u64> = cached.pages(0).chain(durable.pages(0)).collect();
    let stale = pages
        .into_iter()
        .filter(|at| cached.stored(*at, PAGE) != durable.stored(*at, PAGE))
        .flat_map(|at| pieces(at..old.min(new).min(at + PAGE), SECTOR))
        .filter(|part| cached.read(part.clone()) != durable.read(part.clone()))
        .map(|part| part.start / SECTOR)
        .filter(|sector| !tears.contains_key(sector));
    let with = |kind| -> Vec<u64> {
        tears
            .range(..new.div_ceil(SECTOR))
            .filter(|(_, it)| **it == kind)
            .map(|(sector, _)| *sector)
            .collect()
    };
    for (verb, sectors) in [
        ("lost changes to", stale.collect()),
        ("is torn in", with(Tear::Partial)),
        ("has garbage in", with(Tear::Garbage)),
    ] {
        if let Some(first) = sectors.first() {
            changes.push(format!(
                "{verb} {}, from byte {}",
                counted(sectors.len() as u64, "sector"),
                first * SECTOR
            ));
        }
    }
    if cached.sparse().map(|it| it.access) != durable.sparse().map(|it| it.access) {
        changes.push("has an earlier mode or owner again".to_owned());
    }
    changes
}

fn changed_names(before: &Tree, after: &Tree, has_lied: bool) -> Vec<String> {
    let cause = |tree: &Tree, name: &Name| {
        let other = if has_lied { ", or the disk ignored the sync" } else { "" };
        format!("because {} was not synced{other}", quoted(tree.path(name.directory)))
    };
    let mut returned: BTreeSet<&Name> = after
        .all()
        .filter(|(name, id)| before.get(name) != Some(*id))
        .map(|(name, _)| name)
        .collect();
    let mut changes = Vec::new();
    for (name, id) in before.all().filter(|(name, id)| after.get(name) != Some(*id)) {
        let (path, cause) = (quoted(before.path_of(name)), cause(before, name));
        if let Some(old) = after.names_of(id).find(|old| before.get(old) != Some(id)) {
            returned.remove(old);
            changes.push(format!(
                "the rename of {} to {path} is undone, {cause}",
                quoted(after.path_of(old))
            ));
        } else if after.get(name).is_some() {
            returned.remove(name);
            changes.push(format!("{path} is an earlier file of that name again, {cause}"));
        } else if after.contains(name.directory) {
            changes.push(format!("{path} is gone, {cause}"));
        }
    }
    // The line for a directory stands for everything in it.
    for name in returned.into_iter().filter(|name| before.contains(name.directory)) {
        let earlier = if before.get(name).is_some() { "an earlier " } else { "" };
        changes.push(format!(
            "{earlier}{} is back, {}",
            quoted(after.path_of(name)),
            cause(after, name)
        ));
    }
    changes.sort();
    changes
}
