//! The rustdoc JSON of a workspace, with the references between its crates resolved.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use rustdoc_types::{Crate, FORMAT_VERSION, Id, Impl, Item, ItemEnum, StructKind, VariantKind};

use crate::attributes::Options;

/// The file with Cargo's JSON messages, beside rustdoc's output.
pub(crate) const ARTIFACTS: &str = "artifacts";

/// Identifies an item within a workspace.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    krate: usize,
    id: Id,
}

impl Key {
    /// Returns the key of `id` in the same crate.
    pub(crate) fn with(self, id: Id) -> Key {
        Key { id, ..self }
    }
}

/// What an id refers to.
pub(crate) enum Reference {
    Own(Key),
    /// An item of a dependency, by name.
    Foreign(String),
    /// An item that rustdoc omits, such as a type inside a function.
    Unknown,
}

pub(crate) struct Crates {
    pub(crate) directory: PathBuf,
    /// The root modules of the libraries, by name.
    pub(crate) libraries: BTreeMap<String, Key>,
    docs: Vec<Crate>,
    definitions: BTreeMap<Vec<String>, Vec<Key>>,
}

impl Crates {
    pub(crate) fn load(directory: &Path) -> Result<Crates> {
        let mut crates = read_all(directory)?;
        ensure!(!crates.is_empty(), "rustdoc wrote nothing to {}", directory.display());
        let mut libraries = BTreeMap::new();
        let mut definitions: BTreeMap<_, Vec<Key>> = BTreeMap::new();
        for (krate, docs) in crates.iter().enumerate() {
            let root = Key { krate, id: docs.root };
            libraries.insert(docs.index[&docs.root].name.clone().unwrap_or_default(), root);
            for (id, summary) in &docs.paths {
                if summary.crate_id == 0 && docs.index.contains_key(id) {
                    definitions.entry(summary.path.clone()).or_default().push(root.with(*id));
                }
            }
        }
        crates.extend(read_all(&directory.join("bin"))?);
        Ok(Crates { directory: directory.into(), libraries, docs: crates, definitions })
    }

    pub(crate) fn item(&self, key: Key) -> &Item {
        &self.docs[key.krate].index[&key.id]
    }

    pub(crate) fn name(&self, key: Key) -> &str {
        self.item(key).name.as_deref().unwrap_or_default()
    }

    /// Returns the path of an item's definition, which may be private.
    pub(crate) fn path(&self, key: Key) -> String {
        let summary = self.docs[key.krate].paths.get(&key.id);
        summary.map_or_else(|| self.name(key).to_owned(), |it| it.path.join("::"))
    }

    /// Returns whether a library has `#![doc(hidden)]`. It is then internal, apart from what other crates re-export.
    pub(crate) fn is_hidden(&self, library: &str) -> bool {
        self.libraries.get(library).is_some_and(|root| self.has_doc_hidden(*root))
    }

    pub(crate) fn has_doc_hidden(&self, key: Key) -> bool {
        Options::of(self.item(key), &["doc"]).has("hidden")
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = Key> {
        let crates = self.docs.iter().enumerate();
        crates.flat_map(|(krate, docs)| docs.index.keys().map(move |&id| Key { krate, id }))
    }

    pub(crate) fn resolve(&self, key: Key) -> Reference {
        let docs = &self.docs[key.krate];
        if docs.index.get(&key.id).is_some_and(|it| it.crate_id == 0) {
            return Reference::Own(key);
        }
        let Some(summary) = docs.paths.get(&key.id).filter(|it| it.crate_id != 0) else {
            return Reference::Unknown;
        };
        match &summary.path[..] {
            [krate, ..] if self.libraries.contains_key(krate) => {
                let mut found = self.definitions.get(&summary.path).into_iter().flatten();
                let found = found.find(|it| self.item(**it).inner.item_kind() == summary.kind);
                found.map_or(Reference::Unknown, |it| Reference::Own(*it))
            }
            // An update of a dependency may move the definition to another private module.
            [krate, .., name] if !["core", "alloc", "std"].contains(&krate.as_str()) => {
                Reference::Foreign(format!("{krate}::{name}"))
            }
            path => Reference::Foreign(path.join("::")),
        }
    }

    /// Returns the fields, variants or items directly inside an item.
    pub(crate) fn members(&self, key: Key) -> Vec<Key> {
        let ids: Vec<Id> = match &self.item(key).inner {
            ItemEnum::Module(it) => it.items.clone(),
            ItemEnum::Trait(it) => it.items.clone(),
            ItemEnum::Impl(it) => it.items.clone(),
            ItemEnum::Enum(it) => it.variants.clone(),
            ItemEnum::Struct(it) => match &it.kind {
                StructKind::Unit => Vec::new(),
                StructKind::Tuple(fields) => fields.iter().flatten().copied().collect(),
                StructKind::Plain { fields, .. } => fields.clone(),
            },
            ItemEnum::Variant(it) => match &it.kind {
                VariantKind::Plain => Vec::new(),
                VariantKind::Tuple(fields) => fields.iter().flatten().copied().collect(),
                VariantKind::Struct { fields, .. } => fields.clone(),
            },
            _ => Vec::new(),
        };
        let index = &self.docs[key.krate].index;
        ids.into_iter().filter(|id| index.contains_key(id)).map(|id| key.with(id)).collect()
    }

    pub(crate) fn impls(&self, key: Key) -> impl Iterator<Item = (Key, &Impl)> {
        let ids: &[Id] = match &self.item(key).inner {
            ItemEnum::Struct(it) => &it.impls,
            ItemEnum::Enum(it) => &it.impls,
            _ => &[],
        };
        ids.iter().filter_map(move |id| match &self.docs[key.krate].index.get(id)?.inner {
            ItemEnum::Impl(block) if block.blanket_impl.is_none() => Some((key.with(*id), block)),
            _ => None,
        })
    }

    /// Returns whether the type derives the trait with this name.
    pub(crate) fn derives(&self, key: Key, name: &str) -> bool {
        self.impls(key).any(|(at, block)| {
            block.trait_.as_ref().is_some_and(|it| it.path.rsplit("::").next() == Some(name))
                && self.item(at).attrs.contains(&rustdoc_types::Attribute::AutomaticallyDerived)
        })
    }
}

fn read_all(directory: &Path) -> Result<Vec<Crate>> {
    let mut crates = Vec::new();
    for entry in fs::read_dir(directory)? {
        let file = entry?.path();
        if file.extension().is_some_and(|it| it == "json") {
            let remedy = || format!("{}: update the parsers in ci/api/Cargo.toml", file.display());
            let docs: Crate =
                serde_json::from_str(&fs::read_to_string(&file)?).with_context(remedy)?;
            ensure!(docs.format_version == FORMAT_VERSION, "another format in {}", remedy());
            crates.push(docs);
        }
    }
    Ok(crates)
}
