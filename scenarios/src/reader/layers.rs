//! `extends`: loads the files that a scenario builds on, and overlays their tables.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::error::{Diagnostic, LoadError};
use crate::file::FOLDER;
use crate::names::{Names, RoleTarget};

/// The maximum number of files in a chain of `extends`.
const LAYERS_MAX: usize = 8;

/// Returns the text of a scenario file.
pub(crate) type ReadFile<'a> = &'a dyn Fn(&Path) -> io::Result<String>;

/// A scenario file, followed by the files that it extends.
pub(crate) struct Layers {
    files: Vec<Layer>,
    pub(crate) names: Names,
}

struct Layer {
    file: String,
    /// The text after `offset` spaces. The spans of all layers are thus disjoint, and a span identifies its file.
    padded: String,
    offset: usize,
    /// Whether its keys replace those of the earlier layers.
    overrides: bool,
}

impl Layers {
    /// Follows `extends` from the given file.
    pub(crate) fn load(file: &str, text: &str, read: ReadFile<'_>) -> Result<Layers, LoadError> {
        let mut layers = Vec::new();
        let mut next = Some(Layer {
            file: file.to_owned(),
            padded: text.to_owned(),
            offset: 0,
            overrides: false,
        });
        while let Some(layer) = next {
            next = layer.base(layers.len() + 1, read)?;
            layers.push(layer);
        }
        Ok(Layers { files: layers, names: Names::default() })
    }

    /// Returns the text of each file.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        self.files.iter().map(|layer| &layer.padded[layer.offset..])
    }

    /// Adds keys that replace those of all files.
    pub(crate) fn add_overrides(&mut self, file: &str, text: &str) {
        self.add(file, text, true);
    }

    /// Adds keys that apply unless a file has them.
    pub(crate) fn add_defaults(&mut self, file: &str, text: &str) {
        self.add(file, text, false);
    }

    fn add(&mut self, file: &str, text: &str, overrides: bool) {
        let offset = self.files.last().map_or(0, |last| last.padded.len() + 1);
        let padded = " ".repeat(offset) + text;
        self.files.push(Layer { file: file.to_owned(), padded, offset, overrides });
    }

    /// Returns the top-level table, in which each file overrides those that it extends.
    pub(crate) fn merged(&self) -> Result<DeTable<'_>, LoadError> {
        self.merged_with_targets().map(|(table, _)| table)
    }

    /// Also returns the targets that name a role.
    pub(crate) fn merged_with_targets(&self) -> Result<(DeTable<'_>, Vec<RoleTarget>), LoadError> {
        let mut table = self.files[0].parse()?;
        for layer in &self.files[1..] {
            let mut base = layer.parse()?;
            if layer.overrides {
                std::mem::swap(&mut table, &mut base);
            }
            inherit(&mut table, base);
        }
        let targets = self.names.replace(&mut table);
        Ok((table, targets))
    }

    /// Returns the keys of all files, down to the second level.
    pub(crate) fn keys(&self) -> Result<BTreeSet<String>, LoadError> {
        let mut keys = BTreeSet::new();
        for (name, value) in self.merged()? {
            let name = name.get_ref();
            let items =
                value.get_ref().as_array().map_or(std::slice::from_ref(&value), |it| &it[..]);
            for item in items {
                if let DeValue::Table(table) = item.get_ref() {
                    keys.extend(table.keys().map(|key| format!("{name}.{}", key.get_ref())));
                } else {
                    keys.insert(name.to_string());
                }
            }
        }
        Ok(keys)
    }

    /// Returns the text of all files.
    pub(crate) fn text(&self) -> String {
        self.files.iter().map(|layer| &layer.padded[layer.offset..]).collect()
    }

    pub(super) fn is_inherited(&self, span: &Range<usize>) -> bool {
        self.files.get(1).is_some_and(|base| base.offset <= span.start)
    }

    pub(super) fn complain(&self, span: Range<usize>, problem: String) -> Diagnostic {
        let layer = self.files.iter().rfind(|layer| layer.offset <= span.start);
        layer.expect("the first offset is 0").complain(span, problem)
    }
}

impl Layer {
    fn complain(&self, span: Range<usize>, problem: String) -> Diagnostic {
        let [start, end] = [span.start, span.end].map(|at| at.saturating_sub(self.offset));
        Diagnostic::at(&self.file, &self.padded[self.offset..], start..end, problem)
    }

    fn parse(&self) -> Result<DeTable<'_>, LoadError> {
        DeTable::parse(&self.padded).map(Spanned::into_inner).map_err(|error| {
            self.complain(error.span().unwrap_or(0..0), error.message().trim().to_owned())
                .remedy("correct the TOML syntax")
                .into()
        })
    }

    /// Reads the file that this one extends. `depth` counts the files so far.
    fn base(&self, depth: usize, read: ReadFile<'_>) -> Result<Option<Layer>, LoadError> {
        let table = self.parse()?;
        let Some(value) = table.get("extends") else { return Ok(None) };
        let reject =
            |problem, remedy: &str| Err(self.complain(value.span(), problem).remedy(remedy).into());
        let remedy =
            "write a name such as \"swarm/everything\", or a relative path that ends in .toml";
        let DeValue::String(name) = value.get_ref() else {
            return reject("`extends` is not a string".to_owned(), remedy);
        };
        if depth == LAYERS_MAX {
            let problem =
                format!("`extends` forms a cycle, or a chain of more than {LAYERS_MAX} files");
            return reject(problem, "remove one `extends`");
        }
        let path = locate(Path::new(&self.file), Path::new(name.as_ref()));
        match read(&path) {
            Ok(text) => {
                let offset = self.padded.len() + 1;
                let padded = " ".repeat(offset) + text.trim_start_matches('\u{feff}');
                Ok(Some(Layer {
                    file: path.display().to_string(),
                    padded,
                    offset,
                    overrides: false,
                }))
            }
            Err(cause) => reject(format!("cannot read {}: {cause}", path.display()), remedy),
        }
    }
}

/// Resolves the value of `extends` in `file`. A name is first looked up in the directory of scenarios that holds `file`.
fn locate(file: &Path, name: &Path) -> PathBuf {
    if name.extension().is_some_and(|it| it == "toml") {
        return file.with_file_name(name);
    }
    let name = name.with_added_extension("toml");
    let mut nearby =
        file.ancestors().skip(1).filter(|it| it.ends_with(FOLDER)).map(|it| it.join(&name));
    nearby.find(|path| path.is_file()).unwrap_or_else(|| Path::new(FOLDER).join(&name))
}

/// Adds the keys of `base` that `table` lacks. `weights` is one value, because a weight that it omits is 0.
fn inherit<'s>(table: &mut DeTable<'s>, base: DeTable<'s>) {
    for (key, value) in base {
        let word: &str = key.get_ref();
        let Some(own) = table.get_mut(word) else {
            table.insert(key, value);
            continue;
        };
        if let (DeValue::Table(own), DeValue::Table(base)) = (own.get_mut(), value.into_inner())
            && word != "weights"
        {
            inherit(own, base);
        }
    }
}
