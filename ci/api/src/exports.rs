//! Every path that a user can import, and a name for each type that does not change when its definition moves.

use std::collections::{BTreeMap, BTreeSet};

use rustdoc_types::{ItemEnum, Visibility};

use crate::crates::{Crates, Key, Reference};

#[derive(Default)]
pub(crate) struct Exports {
    pub(crate) paths: Vec<(String, Reference)>,
    /// The paths that lead through an item with `#[doc(hidden)]`.
    pub(crate) hidden: BTreeSet<String>,
    /// One public path for each struct, enum and trait. A released type keeps the one that it had in the release.
    pub(crate) names: BTreeMap<Key, String>,
    /// The name of the type at each path.
    types: BTreeMap<String, String>,
}

impl Exports {
    pub(crate) fn of(crates: &Crates, release: Option<&Exports>) -> Exports {
        let mut exports = Exports::default();
        for (name, &root) in &crates.libraries {
            if !crates.is_hidden(name) {
                exports.visit(crates, name.clone(), Reference::Own(root), &[]);
            }
        }
        let mut types: Vec<(&String, Key)> = Vec::new();
        for (path, reference) in &exports.paths {
            if let Reference::Own(key) = *reference
                && let ItemEnum::Struct(_) | ItemEnum::Enum(_) | ItemEnum::Trait(_) =
                    crates.item(key).inner
            {
                types.push((path, key));
            }
        }
        let released = |path: &String| release?.types.get(path);
        // The path that named the type in the release comes first, then other released paths, then natural ones.
        types.sort_by_cached_key(|&(path, key)| {
            let is_elsewhere = path.split("::").next() != crates.path(key).split("::").next();
            let is_alias = path.rsplit("::").next() != Some(crates.name(key));
            let name = released(path);
            (name != Some(path), name.is_none(), is_alias, is_elsewhere, path.len(), path)
        });
        for (path, key) in types {
            // If one released type became two, only one of them gets its name.
            let inherited = released(path).filter(|it| !exports.types.contains_key(*it));
            let name = exports.names.entry(key).or_insert(inherited.unwrap_or(path).clone());
            exports.types.insert(path.clone(), name.clone());
        }
        exports
    }

    fn visit(&mut self, crates: &Crates, path: String, reference: Reference, parents: &[Key]) {
        if let Reference::Own(key) = reference
            && let ItemEnum::Module(_) = crates.item(key).inner
        {
            for Child { name, reference, is_hidden } in children(crates, key, parents) {
                let child = format!("{path}::{name}");
                if is_hidden || self.hidden.contains(&path) {
                    self.hidden.insert(child.clone());
                }
                self.visit(crates, child, reference, &[parents, &[key]].concat());
            }
        }
        self.paths.push((path, reference));
    }
}

struct Child {
    name: String,
    reference: Reference,
    is_hidden: bool,
}

/// Returns the public names in a module, or the variants of an enum.
fn children(crates: &Crates, module: Key, parents: &[Key]) -> Vec<Child> {
    let (mut named, mut globbed) = (Vec::new(), Vec::new());
    if parents.contains(&module) {
        return named;
    }
    for key in crates.members(module) {
        let item = crates.item(key);
        if item.visibility != Visibility::Public && !matches!(item.inner, ItemEnum::Variant(_)) {
            continue;
        }
        let is_hidden = crates.has_doc_hidden(key);
        let child = |name: &str, reference| Child { name: name.to_owned(), reference, is_hidden };
        let ItemEnum::Use(import) = &item.inner else {
            named.push(child(crates.name(key), Reference::Own(key)));
            continue;
        };
        match import.id.map_or(Reference::Unknown, |id| crates.resolve(key.with(id))) {
            Reference::Own(source) if import.is_glob => {
                let imported = children(crates, source, &[parents, &[module]].concat()).into_iter();
                globbed.extend(
                    imported
                        .map(|child| Child { is_hidden: is_hidden || child.is_hidden, ..child }),
                );
            }
            source if import.is_glob => named.push(child("*", source)),
            source => named.push(child(&import.name, source)),
        }
    }
    globbed.retain(|child: &Child| named.iter().all(|other| other.name != child.name));
    named.extend(globbed);
    named
}
