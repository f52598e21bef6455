//! Every path that a user can import, and a name for each type that does not change when its definition moves.

use std::collections::BTreeMap;

use rustdoc_types::{ItemEnum, Visibility};

use crate::crates::{Crates, Key, Reference};

#[derive(Default)]
pub(crate) struct Exports {
    pub(crate) paths: Vec<(String, Reference)>,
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
            for (name, child) in children(crates, key, parents) {
                self.visit(crates, format!("{path}::{name}"), child, &[parents, &[key]].concat());
            }
        }
        self.paths.push((path, reference));
    }
}

/// Returns the public names in a module, or the variants of an enum.
fn children(crates: &Crates, module: Key, parents: &[Key]) -> Vec<(String, Reference)> {
    let (mut named, mut globbed) = (Vec::new(), Vec::new());
    if parents.contains(&module) {
        return named;
    }
    for key in crates.members(module) {
        let item = crates.item(key);
        if item.visibility != Visibility::Public && !matches!(item.inner, ItemEnum::Variant(_)) {
            continue;
        }
        let ItemEnum::Use(import) = &item.inner else {
            named.push((crates.name(key).to_owned(), Reference::Own(key)));
            continue;
        };
        match import.id.map_or(Reference::Unknown, |id| crates.resolve(key.with(id))) {
            Reference::Own(source) if import.is_glob => {
                globbed.extend(children(crates, source, &[parents, &[module]].concat()));
            }
            source if import.is_glob => named.push(("*".to_owned(), source)),
            source => named.push((import.name.clone(), source)),
        }
    }
    globbed.retain(|(name, _)| named.iter().all(|(other, _)| other != name));
    named.extend(globbed);
    named
}
