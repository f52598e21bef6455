//! Compares the names that a type gives to a command line or a JSON document. The type itself may be private.

use std::collections::{BTreeMap, BTreeSet};

/// The names of each type, by the path of its definition.
pub(crate) type Shapes = BTreeMap<String, BTreeSet<String>>;

/// Reports the missing names. A type that was moved or renamed is compared with the type that is most like it.
pub(crate) fn compare(kind: &str, old: &Shapes, new: &Shapes) -> Vec<String> {
    eprintln!("api: {} {kind}s", old.values().map(BTreeSet::len).sum::<usize>());
    let (mut findings, nothing) = (Vec::new(), BTreeSet::new());
    for (path, before) in old {
        let closest = || new.values().min_by_key(|after| before.difference(after).count());
        let after = new.get(path).or_else(closest).unwrap_or(&nothing);
        findings.extend(
            missing(before, after).map(|it| format!("{kind} `{it}` of `{path}` was removed")),
        );
    }
    findings
}

/// Returns the names that `after` lacks, except those nested in another missing name.
pub(crate) fn missing<'a>(
    before: &'a BTreeSet<String>,
    after: &'a BTreeSet<String>,
) -> impl Iterator<Item = &'a String> {
    before.difference(after).filter(|name| {
        let mut parents = name.match_indices([' ', '.', '=']).map(|(end, _)| &name[..end]);
        !parents.any(|parent| before.contains(parent) && !after.contains(parent))
    })
}
