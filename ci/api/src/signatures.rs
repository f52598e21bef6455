//! Renders declarations with `public-api`, in a form that depends neither on where a type is defined, nor on type
//! aliases, `Self` or the names of parameters.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use public_api::tokens::Token;
use rustdoc_types::{
    FORMAT_VERSION, GenericParamDefKind, Id, ItemEnum, StructKind, TypeAlias, VariantKind,
};
use serde_json::{Value, json};

use crate::crates::{Crates, Key, Reference};

/// The values of generic parameters and `Self`.
type Bindings = BTreeMap<String, Value>;

/// Rewrites the types in rustdoc's JSON, and records which of the workspace's types occur.
struct Rewriter<'a> {
    crates: &'a Crates,
    names: &'a BTreeMap<Key, String>,
    mentioned: BTreeSet<Key>,
    has_unknown: bool,
}

impl<'a> Rewriter<'a> {
    fn new(crates: &'a Crates, names: &'a BTreeMap<Key, String>) -> Self {
        Rewriter { crates, names, mentioned: BTreeSet::new(), has_unknown: false }
    }

    fn rewrite(&mut self, at: Key, value: &Value, bindings: &Bindings) -> Value {
        let crates = self.crates;
        let resolve =
            |path: &Value| Some(crates.resolve(at.with(Id(path["id"].as_u64()?.try_into().ok()?))));
        let lifetime = value.as_str().filter(|it| it.starts_with('\''));
        if let Some(bound) = value["generic"].as_str().or(lifetime).and_then(|it| bindings.get(it))
        {
            return bound.clone();
        }
        if let Some(Reference::Own(key)) = resolve(&value["resolved_path"])
            && let ItemEnum::TypeAlias(alias) = &crates.item(key).inner
        {
            let arguments = self.rewrite(at, &value["resolved_path"]["args"], bindings);
            return self.expand(key, alias, &arguments["angle_bracketed"]["args"]);
        }
        let mut rewritten: Value = match value {
            // The receiver keeps `Self`, by which `public-api` recognises it.
            Value::Array(input) if input.first().is_some_and(|it| it == "self") => {
                json!(["self", self.rewrite(at, &value[1], &Bindings::new())])
            }
            Value::Array(all) => all.iter().map(|it| self.rewrite(at, it, bindings)).collect(),
            Value::Object(all) => all
                .iter()
                .map(|(name, it)| (name.clone(), self.rewrite(at, it, bindings)))
                .collect(),
            _ => value.clone(),
        };
        if let Some(reference) = resolve(value) {
            // `public-api` prints `path` for an id that it cannot find.
            rewritten["id"] = u32::MAX.into();
            match reference {
                Reference::Own(key) => {
                    self.mentioned.insert(key);
                    rewritten["path"] = name(crates, self.names, key).into();
                }
                Reference::Foreign(name) => rewritten["path"] = name.into(),
                Reference::Unknown => self.has_unknown = true,
            }
        }
        rewritten
    }

    fn expand(&mut self, key: Key, alias: &TypeAlias, arguments: &Value) -> Value {
        let given = |kind: &'static str| {
            arguments.as_array().into_iter().flatten().filter_map(move |it| it.get(kind).cloned())
        };
        let (mut lifetimes, mut types) = (given("lifetime"), given("type"));
        let mut bindings = Bindings::new();
        for parameter in &alias.generics.params {
            let value = match &parameter.kind {
                GenericParamDefKind::Lifetime { .. } => lifetimes.next().unwrap_or("'_".into()),
                GenericParamDefKind::Type { default, .. } => {
                    types.next().unwrap_or_else(|| self.rewrite(key, &json!(default), &bindings))
                }
                GenericParamDefKind::Const { .. } => continue,
            };
            bindings.insert(parameter.name.clone(), value);
        }
        self.rewrite(key, &json!(alias.type_), &bindings)
    }
}

/// Returns a type's name. One that occurs in signatures but cannot be imported has no path.
pub(crate) fn name(crates: &Crates, names: &BTreeMap<Key, String>, key: Key) -> String {
    names.get(&key).map_or(crates.name(key), String::as_str).to_owned()
}

/// Returns the workspace's types and traits in a declaration, or nothing if rustdoc omits one of them.
pub(crate) fn mentioned(crates: &Crates, key: Key) -> BTreeSet<Key> {
    let names = BTreeMap::new();
    let mut rewriter = Rewriter::new(crates, &names);
    rewriter.rewrite(key, &header(crates, key), &Bindings::new());
    if rewriter.has_unknown { BTreeSet::new() } else { rewriter.mentioned }
}

/// Returns a declaration without its members, and without `const`, which a function may gain.
fn header(crates: &Crates, key: Key) -> Value {
    let mut inner = crates.item(key).inner.clone();
    match &mut inner {
        ItemEnum::Module(it) => it.items.clear(),
        ItemEnum::Impl(it) => (it.items, it.is_unsafe) = (Vec::new(), false),
        ItemEnum::Struct(it) => (it.kind, it.impls) = (StructKind::Unit, Vec::new()),
        ItemEnum::Enum(it) => (it.variants, it.impls) = (Vec::new(), Vec::new()),
        ItemEnum::Trait(it) => (it.items, it.implementations) = (Vec::new(), Vec::new()),
        ItemEnum::Variant(it) => it.kind = VariantKind::Plain,
        ItemEnum::Function(it) => it.header.is_const = false,
        _ => {}
    }
    json!(inner)
}

/// An item, preceded by the type, trait or `impl` block whose generic parameters it may use.
pub(crate) type Declaration = Vec<Key>;

/// Renders each declaration. `public-api` reads one crate, so they are copied into a generated crate.
pub(crate) fn render(
    crates: &Crates,
    names: &BTreeMap<Key, String>,
    declarations: &[Declaration],
) -> Result<Vec<String>> {
    let mut rewriter = Rewriter::new(crates, names);
    let mut items = Vec::new();
    for declaration in declarations {
        let mut bindings = Bindings::new();
        for &key in declaration {
            if let ItemEnum::Impl(block) = &crates.item(key).inner {
                let own = rewriter.rewrite(key, &json!(block.for_), &bindings);
                bindings.insert("Self".to_owned(), own);
            }
            items.push(rewriter.rewrite(key, &header(crates, key), &bindings));
        }
    }
    let root = items.len();
    let ids: Vec<usize> = (0..root).collect();
    items.push(json!({"module": {"is_crate": true, "is_stripped": false, "items": ids}}));
    let item = |(id, inner): (usize, Value)| {
        let mut item = json!({"id": id, "crate_id": 0, "name": (id != root).then_some("_"),
            "visibility": "public", "links": {}, "attrs": []});
        item["inner"] = inner;
        (id.to_string(), item)
    };
    let mut merged = json!({"root": root, "includes_private": false, "paths": {}, "external_crates": {},
        "target": {"triple": "", "target_features": []}, "format_version": FORMAT_VERSION});
    merged["index"] = items.into_iter().enumerate().map(item).collect();
    let file = crates.directory.join("merged");
    std::fs::write(&file, merged.to_string())?;
    let api = public_api::Builder::from_rustdoc_json(file).sorted(false).build()?;
    let rendered: BTreeMap<Id, _> = api.items().map(|it| (it.id(), it)).collect();
    anyhow::ensure!(rendered.len() == root + 1, "public-api omitted some declarations");
    let mut rendered = rendered.into_values();
    let line = |declaration: &Declaration| {
        let mut parameters = Vec::new();
        let parts = rendered.by_ref().take(declaration.len());
        parts.map(|it| text(it.tokens(), &mut parameters)).collect::<Vec<_>>().join(" / ")
    };
    Ok(declarations.iter().map(line).collect())
}

/// Joins the tokens, and numbers generic parameters in the order of their first occurrence.
fn text<'a>(tokens: impl Iterator<Item = &'a Token>, parameters: &mut Vec<&'a str>) -> String {
    let mut number = |name: &'a str| {
        parameters.iter().position(|it| *it == name).unwrap_or_else(|| {
            parameters.push(name);
            parameters.len() - 1
        })
    };
    let token = |token: &'a Token| match token {
        Token::Generic(name) if name != "Self" => format!("T{}", number(name)),
        Token::Lifetime(name) if name != "'static" && name != "'_" => format!("'l{}", number(name)),
        _ => token.text().to_owned(),
    };
    tokens.map(token).collect()
}
