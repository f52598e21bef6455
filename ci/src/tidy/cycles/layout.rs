//! Groups source files into crates and top-level modules.

use std::collections::{BTreeMap, BTreeSet};

use super::super::Source;

/// A crate in this repository, without its tests.
pub(super) struct Crate<'a> {
    /// The crate's directory, such as `server` or `checker/search`.
    pub(super) name: String,
    /// The crate's source files, except test files.
    pub(super) files: Vec<File<'a>>,
    /// The top-level module that defines each macro.
    pub(super) macros: BTreeMap<String, String>,
}

/// A source file of a crate.
pub(super) struct File<'a> {
    pub(super) path: &'a str,
    pub(super) text: &'a str,
    /// The file's module path below the crate: `[]` for `lib.rs`, `["a", "b"]` for `a/b.rs`.
    pub(super) module: Vec<String>,
    /// The file's top-level module: the first segment of `module`, or `lib` or `main` for a crate root.
    pub(super) top_module: String,
}

impl Crate<'_> {
    /// Returns the names of the top-level modules.
    pub(super) fn top_modules(&self) -> BTreeSet<String> {
        self.files.iter().map(|file| file.top_module.clone()).collect()
    }
}

/// Groups `sources` into crates. Every directory that contains `src/` counts as a crate.
pub(super) fn crates(sources: &[Source]) -> Vec<Crate<'_>> {
    let mut found: BTreeMap<String, Vec<File<'_>>> = BTreeMap::new();
    for source in sources {
        let Some((directory, inside)) = source.path.split_once("/src/") else { continue };
        let Some(module) = module(inside) else { continue };
        let top_module = match module.first() {
            Some(top_module) => top_module.clone(),
            None => inside.trim_end_matches(".rs").to_owned(),
        };
        let file = File { path: &source.path, text: &source.text, module, top_module };
        found.entry(directory.to_owned()).or_default().push(file);
    }
    let into_crate = |(name, files): (String, Vec<_>)| {
        let macros = macros(&files);
        Crate { name, files, macros }
    };
    found.into_iter().map(into_crate).collect()
}

/// Returns the module path for a file path relative to `src/`, or `None` for a test file.
fn module(inside: &str) -> Option<Vec<String>> {
    let bare = inside.strip_suffix(".rs")?;
    let mut segments: Vec<String> = bare.split('/').map(str::to_owned).collect();
    if segments.iter().any(|segment| segment == "tests" || segment == "testscripts") {
        return None;
    }
    let last = segments.last()?.as_str();
    if last == "mod" || (segments.len() == 1 && (last == "lib" || last == "main")) {
        segments.pop();
    }
    Some(segments)
}

/// Maps each macro to the top-level module that defines it, since an exported macro's path does not name it.
fn macros(files: &[File<'_>]) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    for file in files {
        for line in file.text.lines() {
            if let Some(rest) = line.strip_prefix("macro_rules! ") {
                let name = rest.split([' ', '{', '(']).next().unwrap_or_default();
                found.insert(name.to_owned(), file.top_module.clone());
            }
        }
    }
    found
}
