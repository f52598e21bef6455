//! The Rust API as facts that must stay true, and member lists that must not grow.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use rustdoc_types::{
    Attribute, Enum, GenericParamDefKind, ItemEnum, Struct, StructKind, Trait, Type, Variant,
    VariantKind, Visibility,
};

use crate::crates::{Crates, Key, Reference};
use crate::exports::Exports;
use crate::signatures::{self, Declaration, mentioned};

/// Traits that the compiler implements, but that stable Rust cannot name.
const UNSTABLE: [&str; 3] = ["Freeze", "UnsafeUnpin", "TrivialClone"];

/// Which items an [`Api`] describes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Those that a release promises. A hidden item is released only if an earlier release showed it.
    Documented,
    /// Hidden items too, because the alias of a renamed item keeps its promise.
    Usable,
}

#[derive(Debug, Default)]
pub(crate) struct Api {
    /// What a program may rely on, by path.
    facts: BTreeMap<String, BTreeSet<String>>,
    /// What a program may have to list in full: fields, variants, and the required items of a trait.
    members: BTreeMap<String, BTreeSet<String>>,
    closed_types: BTreeSet<String>,
    /// The functions whose return type the signature does not name, each with its number of arguments.
    pub(crate) opaque_functions: BTreeMap<String, usize>,
}

impl Api {
    /// Also writes the result to `api.txt`, for a reader who wants to know what is released.
    pub(crate) fn of(crates: &Crates, exports: &Exports, scope: Scope) -> Result<Api> {
        let pending = BTreeSet::new();
        let (api, declarations) = (Api::default(), Vec::new());
        let mut collector = Collector { crates, exports, scope, api, declarations, pending };
        collector.paths();
        let mut types = BTreeSet::new();
        while !collector.pending.is_subset(&types) {
            while let Some(key) = collector.pending.pop_first() {
                if types.insert(key) {
                    collector.type_or_trait(key);
                }
            }
            // Associated types can expose further types.
            collector.trait_impls(&types);
        }
        let Collector { mut api, declarations, .. } = collector;
        let (paths, declarations): (Vec<_>, Vec<_>) =
            BTreeSet::from_iter(declarations).into_iter().unzip();
        let rendered = signatures::render(crates, &exports.names, &declarations)?;
        for (path, text) in paths.iter().zip(rendered) {
            api.fact(path, text);
        }
        if scope == Scope::Documented {
            std::fs::write(crates.directory.join("api.txt"), format!("{api:#?}"))?;
        }
        Ok(api)
    }

    fn fact(&mut self, path: &str, fact: impl Into<String>) {
        self.facts.entry(path.to_owned()).or_default().insert(fact.into());
    }

    /// Reports what a program written against `self` may use, but `new` does not provide.
    pub(crate) fn breaks(&self, new: &Api) -> Vec<String> {
        let mut findings = Vec::new();
        let is_removed =
            |path: &str| self.facts.contains_key(path) && !new.facts.contains_key(path);
        for (path, before) in &self.facts {
            let Some(after) = new.facts.get(path) else {
                if !path.rsplit_once("::").is_some_and(|(parent, _)| is_removed(parent)) {
                    findings.push(format!("`{path}` was removed"));
                }
                continue;
            };
            if !before.is_subset(after) {
                let was = before.difference(after).map(|it| format!("\n    was: {it}"));
                let now = after.difference(before).map(|it| format!("\n    now: {it}"));
                findings.push(format!("`{path}` changed{}", was.chain(now).collect::<String>()));
            }
        }
        for (path, before) in &self.members {
            let added = new.members.get(path).into_iter().flat_map(|it| it.difference(before));
            findings.extend(added.map(|member| format!("`{path}` has the new {member}")));
        }
        findings
    }

    /// Drops the promises about each path that a `later` release changed, because no code can keep both. A path that it
    /// merely lacks is no conflict.
    pub(crate) fn yield_to(&mut self, later: &Api) {
        for (path, after) in &later.facts {
            let is_changed = |before: &BTreeSet<String>| !before.is_subset(after);
            if self.facts.get(path).is_some_and(is_changed) {
                self.facts.remove(path);
                self.opaque_functions.remove(path);
            }
            if self.members.get(path) != later.members.get(path) {
                self.members.remove(path);
            }
        }
    }

    /// Lists the paths, methods and trait implementations that only `new` has. A new path stands for all below it.
    pub(crate) fn additions(&self, new: &Api) -> Vec<String> {
        let is_added = |path: &str| new.facts.contains_key(path) && !self.facts.contains_key(path);
        let mut added = Vec::new();
        for (path, after) in &new.facts {
            match self.facts.get(path) {
                Some(before) if before.is_subset(after) => {
                    added.extend(after.difference(before).map(|fact| format!("`{path}`: {fact}")));
                }
                None if !path.rsplit_once("::").is_some_and(|(parent, _)| is_added(parent)) => {
                    added.push(format!("`{path}`"));
                }
                _ => {}
            }
        }
        added
    }

    /// Reports the types of `new` that could never grow once they are released.
    pub(crate) fn new_closed_types(&self, new: &Api) -> Vec<String> {
        let remedy = "make it private, opaque or #[non_exhaustive]";
        let added = new.closed_types.difference(&self.closed_types);
        added.map(|path| format!("`{path}` is a new closed type: {remedy}")).collect()
    }
}

struct Collector<'a> {
    crates: &'a Crates,
    exports: &'a Exports,
    scope: Scope,
    api: Api,
    declarations: Vec<(String, Declaration)>,
    /// Types that are exported or occur in a public declaration.
    pending: BTreeSet<Key>,
}

impl Collector<'_> {
    fn paths(&mut self) {
        let exports = self.exports;
        for (path, reference) in &exports.paths {
            match reference {
                _ if self.scope == Scope::Documented && exports.hidden.contains(path) => {}
                Reference::Own(key) => match exports.names.get(key) {
                    Some(name) => {
                        self.pending.insert(*key);
                        self.api.fact(path, format!("names {name}"));
                    }
                    None => self.declare(path, &[*key]),
                },
                Reference::Foreign(name) => self.api.fact(path, format!("names {name}")),
                Reference::Unknown => self.api.fact(path, "is exported"),
            }
        }
    }

    fn declare(&mut self, path: &str, declaration: &[Key]) {
        let crates = self.crates;
        let key = declaration[declaration.len() - 1];
        if self.scope == Scope::Documented && declaration.len() > 1 && crates.has_doc_hidden(key) {
            return;
        }
        self.pending.extend(mentioned(crates, key).into_iter().filter(|it| is_public(crates, *it)));
        self.declarations.push((path.to_owned(), declaration.to_vec()));
        match &crates.item(key).inner {
            ItemEnum::Function(function) => {
                if function.header.is_const {
                    self.api.fact(path, "is const");
                }
                let returns_impl = matches!(function.sig.output, Some(Type::ImplTrait(_)));
                if function.header.is_async || returns_impl {
                    self.api.opaque_functions.insert(path.to_owned(), function.sig.inputs.len());
                }
            }
            ItemEnum::Struct(Struct { generics, .. })
            | ItemEnum::Enum(Enum { generics, .. })
            | ItemEnum::Trait(Trait { generics, .. }) => {
                for (index, parameter) in generics.params.iter().enumerate() {
                    if let GenericParamDefKind::Type { default: Some(_), .. } = parameter.kind {
                        self.api.fact(path, format!("T{index} has a default"));
                    }
                }
            }
            _ => {}
        }
    }

    fn type_or_trait(&mut self, key: Key) {
        let crates = self.crates;
        let path = signatures::name(crates, &self.exports.names, key);
        self.declare(&path, &[key]);
        self.members(&path, key, key);
        for (block, _) in crates.impls(key).filter(|(_, block)| block.trait_.is_none()) {
            for member in crates.members(block).into_iter().filter(|it| is_public(crates, *it)) {
                self.declare(&format!("{path}::{}", crates.name(member)), &[block, member]);
            }
        }
    }

    /// Describes the members of `key`, which is `owner` or one of its variants.
    fn members(&mut self, path: &str, owner: Key, key: Key) {
        let crates = self.crates;
        let item = crates.item(key);
        let mut is_closed = !item.attrs.contains(&Attribute::NonExhaustive);
        let mut listed = BTreeSet::new();
        for member in crates.members(key) {
            if matches!(item.inner, ItemEnum::Struct(_)) && !is_public(crates, member) {
                is_closed = false;
                continue;
            }
            let name = crates.name(member);
            let path = format!("{path}::{name}");
            self.declare(&path, &[owner, member]);
            let kind = match &crates.item(member).inner {
                ItemEnum::StructField(_) => "field",
                ItemEnum::Variant(_) => {
                    self.members(&path, owner, member);
                    "variant"
                }
                ItemEnum::Function(function) if function.has_body => continue,
                ItemEnum::AssocConst { value: Some(_), .. } => continue,
                _ => "required item",
            };
            listed.insert(format!("{kind} `{name}`"));
        }
        if !is_closed {
            return;
        }
        self.api.members.insert(path.to_owned(), listed);
        if matches!(item.inner, ItemEnum::Struct(_) | ItemEnum::Enum(_)) {
            self.api.closed_types.insert(path.to_owned());
        }
        let fact = match &item.inner {
            ItemEnum::Trait(Trait { is_dyn_compatible: true, .. }) => "is dyn compatible",
            ItemEnum::Trait(_) => return,
            ItemEnum::Enum(_) => "can be matched without a wildcard",
            ItemEnum::Struct(Struct { kind: StructKind::Unit, .. })
            | ItemEnum::Variant(Variant { kind: VariantKind::Plain, .. }) => "is a value",
            _ => "can be built from its public fields",
        };
        self.api.fact(path, fact);
    }

    /// Describes the trait implementations, in any crate, that involve only these public types.
    fn trait_impls(&mut self, types: &BTreeSet<Key>) {
        let crates = self.crates;
        for key in crates.keys() {
            let ItemEnum::Impl(block) = &crates.item(key).inner else { continue };
            let is_stable = block.trait_.as_ref().is_some_and(|it| !UNSTABLE.contains(&&*it.path));
            if !is_stable || block.is_negative || block.blanket_impl.is_some() {
                continue;
            }
            let involved = mentioned(crates, key);
            let names =
                involved.iter().map(|it| signatures::name(crates, &self.exports.names, *it));
            let Some(path) = names.min().filter(|_| involved.is_subset(types)) else { continue };
            self.declarations.push((path.clone(), vec![key]));
            for member in crates.members(key) {
                if let ItemEnum::AssocType { .. } = crates.item(member).inner {
                    self.declare(&format!("{path}::{}", crates.name(member)), &[key, member]);
                }
            }
        }
    }
}

fn is_public(crates: &Crates, key: Key) -> bool {
    crates.item(key).visibility == Visibility::Public
}
