//! Finds what a source file imports from its own crate: `use` trees, paths in code, and paths in macro arguments.
//!
//! Test modules are skipped. A name that `lib.rs` re-exports counts as an import of the module that defines it.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{TokenStream, TokenTree};
use syn::spanned::Spanned as _;
use syn::visit::{self, Visit};

use super::super::Finding;
use super::layout::{Crate, File};

/// An import of a top-level module, with its line number.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Import {
    pub(super) top_module: String,
    pub(super) line: usize,
}

/// Returns the file's imports of top-level modules, including its own module, in source order.
pub(super) fn of(
    file: &File<'_>,
    layout: &Crate<'_>,
    reexports: &BTreeMap<String, String>,
) -> Result<Vec<Import>, Finding> {
    let parsed = parse(file)?;
    let top_modules: BTreeSet<&str> =
        layout.files.iter().map(|file| file.top_module.as_str()).collect();
    // In `lib.rs` and `main.rs`, a path may start with a top-level module's name, without `crate::`.
    let bare = if file.module.is_empty() { top_modules.clone() } else { BTreeSet::new() };
    let mut collector = Collector { module: file.module.clone(), bare, paths: Vec::new() };
    collector.visit_file(&parsed);
    let top_module = |path: &[String]| -> Option<String> {
        let first = path.first()?;
        if top_modules.contains(first.as_str()) {
            return Some(first.clone());
        }
        let known = reexports.get(first).or_else(|| layout.macros.get(first));
        match known {
            // A name that `lib.rs` re-exports from another crate belongs to no module of this crate.
            Some(top_module) => {
                top_modules.contains(top_module.as_str()).then(|| top_module.clone())
            }
            None => Some("lib".to_owned()),
        }
    };
    let found = collector.paths.into_iter();
    Ok(found
        .filter_map(|(path, line)| Some(Import { top_module: top_module(&path)?, line }))
        .collect())
}

fn parse(file: &File<'_>) -> Result<syn::File, Finding> {
    syn::parse_file(file.text).map_err(|error| Finding {
        place: format!("{}:{}", file.path, error.span().start().line),
        what: format!("cannot parse the file: {error}"),
    })
}

/// Maps each name that `lib.rs` re-exports to the top-level module that it comes from.
pub(super) fn reexports(layout: &Crate<'_>) -> Result<BTreeMap<String, String>, Finding> {
    let Some(lib) = layout.files.iter().find(|file| file.top_module == "lib") else {
        return Ok(BTreeMap::new());
    };
    let mut reexports = BTreeMap::new();
    for item in parse(lib)?.items {
        let syn::Item::Use(item) = item else { continue };
        let mut paths = Vec::new();
        flatten(&item.tree, &mut Vec::new(), &mut paths);
        for path in paths {
            let start =
                usize::from(path.first().is_some_and(|word| word == "crate" || word == "self"));
            if let (Some(top_module), Some(name)) = (path.get(start), path.last()) {
                reexports.insert(name.clone(), top_module.clone());
            }
        }
    }
    Ok(reexports)
}

/// Appends every path of a `use` tree to `paths`. A renamed import keeps its original name.
fn flatten(tree: &syn::UseTree, before: &mut Vec<String>, paths: &mut Vec<Vec<String>>) {
    match tree {
        syn::UseTree::Path(path) => {
            before.push(path.ident.to_string());
            flatten(&path.tree, before, paths);
            before.pop();
        }
        syn::UseTree::Name(name) => paths.push(with(before, name.ident.to_string())),
        syn::UseTree::Rename(rename) => paths.push(with(before, rename.ident.to_string())),
        syn::UseTree::Glob(_) => paths.push(with(before, "*".to_owned())),
        syn::UseTree::Group(group) => {
            for tree in &group.items {
                flatten(tree, before, paths);
            }
        }
    }
}

fn with(before: &[String], last: String) -> Vec<String> {
    let mut path = before.to_vec();
    path.push(last);
    path
}

/// Collects a file's paths into its own crate, resolved relative to the crate root.
struct Collector<'a> {
    /// The path of the module being visited.
    module: Vec<String>,
    /// The top-level modules that a path may start with, without `crate::`.
    bare: BTreeSet<&'a str>,
    /// The resolved paths, each with its line number.
    paths: Vec<(Vec<String>, usize)>,
}

impl Collector<'_> {
    /// Resolves and records `path` if it starts with `crate`, `self`, `super` or a module in `bare`.
    fn keep(&mut self, path: &[String], line: usize) {
        let mut base = match path.first().map(String::as_str) {
            Some("crate") => Vec::new(),
            Some("self" | "super") => self.module.clone(),
            Some(top_module) if self.bare.contains(top_module) => Vec::new(),
            _ => return,
        };
        let mut rest = path;
        while let Some((first, after)) = rest.split_first() {
            match first.as_str() {
                "crate" | "self" => {}
                "super" => {
                    base.pop();
                }
                _ => break,
            }
            rest = after;
        }
        base.extend(rest.iter().cloned());
        self.paths.push((base, line));
    }

    /// Records the paths that appear in a macro's arguments.
    fn keep_tokens(&mut self, tokens: TokenStream) {
        let trees: Vec<TokenTree> = tokens.into_iter().collect();
        let mut at = 0;
        while at < trees.len() {
            match &trees[at] {
                TokenTree::Group(group) => self.keep_tokens(group.stream()),
                TokenTree::Ident(ident) if ident == "crate" || ident == "super" => {
                    let line = ident.span().start().line;
                    let (path, after) = path_at(&trees, at);
                    self.keep(&path, line);
                    at = after;
                    continue;
                }
                _ => {}
            }
            at += 1;
        }
    }
}

/// Returns the path that starts at token `start`, and the index of the token after it.
fn path_at(trees: &[TokenTree], start: usize) -> (Vec<String>, usize) {
    let mut path = Vec::new();
    let mut at = start;
    while let Some(TokenTree::Ident(ident)) = trees.get(at) {
        path.push(ident.to_string());
        at += 1;
        let colon = |tree: Option<&TokenTree>| matches!(tree, Some(TokenTree::Punct(mark)) if mark.as_char() == ':');
        if !(colon(trees.get(at)) && colon(trees.get(at + 1))) {
            break;
        }
        at += 2;
    }
    (path, at)
}

/// Returns whether the attributes include `#[cfg(test)]`.
fn is_test(attributes: &[syn::Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        attribute.path().is_ident("cfg")
            && attribute.parse_args::<syn::Ident>().is_ok_and(|word| word == "test")
    })
}

impl<'ast> Visit<'ast> for Collector<'_> {
    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if is_test(&item.attrs) {
            return;
        }
        self.module.push(item.ident.to_string());
        visit::visit_item_mod(self, item);
        self.module.pop();
    }

    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        if is_test(&item.attrs) {
            return;
        }
        let mut paths = Vec::new();
        flatten(&item.tree, &mut Vec::new(), &mut paths);
        for path in paths {
            self.keep(&path, item.span().start().line);
        }
    }

    fn visit_item_fn(&mut self, item: &'ast syn::ItemFn) {
        if !is_test(&item.attrs) {
            visit::visit_item_fn(self, item);
        }
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let words: Vec<String> =
            path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        self.keep(&words, path.span().start().line);
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, item: &'ast syn::Macro) {
        self.keep_tokens(item.tokens.clone());
        visit::visit_macro(self, item);
    }

    // `pub(crate)` and `pub(in crate::a)` are not imports.
    fn visit_visibility(&mut self, _: &'ast syn::Visibility) {}
}
