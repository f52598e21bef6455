//! The fields and enum values of the JSON that serde derives.

use std::collections::BTreeSet;

use rustdoc_types::{ItemEnum, Visibility};

use crate::attributes::{Options, rename};
use crate::crates::{Crates, Key};
use crate::exports::Exports;
use crate::shapes::{self, Shapes};
use crate::signatures::mentioned;

/// Their types have a binary encoding without names, which the version fixtures pin.
const BINARY: [&str; 2] = ["mettle_server::", "mettle_core::"];

/// The private types in these modules are read only by the same build: by a child process, or by a page's script.
const INTERNAL: [&str; 7] = [
    "mettle_harness::",
    "mettle_cluster::",
    "mettle_observe::",
    "mettle::job::",
    "mettle::process::",
    "mettle_page::",
    "mettle_reports::html::",
];

pub(crate) fn compare(old: &Crates, exports: &Exports, new: &Crates) -> Vec<String> {
    // In a hidden crate, `pub` only shares a type with the other crates.
    let is_public = |key: &Key| {
        let is_hidden = old.path(*key).split("::").next().is_some_and(|it| old.is_hidden(it));
        exports.names.contains_key(key)
            || (!is_hidden && old.item(*key).visibility == Visibility::Public)
    };
    let is_interface = |key: &Key| {
        let path = old.path(*key);
        let is_in = |modules: &[&str]| modules.iter().any(|it| path.starts_with(it));
        !is_in(&BINARY) && (is_public(key) || !is_in(&INTERNAL))
    };
    let types: Vec<Key> = serializable(old).filter(is_interface).collect();
    // A private type inside another matters only through the fields that it gives that type.
    let mut nested = BTreeSet::new();
    let mut before = Shapes::new();
    for &key in &types {
        before.insert(old.path(key), fields(old, &[key], &mut nested));
    }
    for key in nested.into_iter().filter(|it| !is_public(it)) {
        before.remove(&old.path(key));
    }
    shapes::compare("JSON field", &before, &all(new))
}

fn all(crates: &Crates) -> Shapes {
    let shape = |key| (crates.path(key), fields(crates, &[key], &mut BTreeSet::new()));
    serializable(crates).map(shape).collect()
}

fn serializable(crates: &Crates) -> impl Iterator<Item = Key> {
    crates.keys().filter(|key| crates.derives(*key, "Serialize"))
}

/// Returns the names, such as `error.line`, of the struct, enum or variant at the end of `stack`.
fn fields(crates: &Crates, stack: &[Key], nested: &mut BTreeSet<Key>) -> BTreeSet<String> {
    let key = stack[stack.len() - 1];
    let container = Options::of(crates.item(key), &["serde"]);
    if let Some(name) = container.get("into") {
        let path = crates.path(key);
        let sibling = format!("{}{name}", path.trim_end_matches(crates.name(key)));
        let stored = serializable(crates).find(|it| crates.path(*it) == sibling);
        nested.extend(stored);
        return stored
            .map(|it| fields(crates, &[stack, &[it]].concat(), nested))
            .unwrap_or_default();
    }
    let mut found = BTreeSet::new();
    for member in crates.members(key) {
        let options = Options::of(crates.item(member), &["serde"]);
        if options.has("skip") || options.has("skip_serializing") {
            continue;
        }
        let mut types = mentioned(crates, member);
        types.retain(|it| !stack.contains(it) && crates.derives(*it, "Serialize"));
        nested.extend(&types);
        let mut name = rename(crates.name(member), container.get("rename_all").unwrap_or_default());
        name = options.get("rename").map_or(name, str::to_owned);
        if let ItemEnum::Variant(_) = crates.item(member).inner {
            types.insert(member);
            if let Some(tag) = container.get("tag") {
                name = format!("{tag}={name}");
            }
        }
        let inner =
            types.into_iter().flat_map(|it| fields(crates, &[stack, &[it]].concat(), nested));
        let is_unnamed =
            container.has("transparent") || container.has("untagged") || name.parse::<u8>().is_ok();
        if is_unnamed || options.has("flatten") || options.has("untagged") {
            found.extend(inner);
        } else {
            found.extend(inner.map(|it| format!("{name}.{it}")));
            found.insert(name);
        }
    }
    found
}
