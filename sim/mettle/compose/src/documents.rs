//! Combines Compose files into one document, and follows `extends` and `include`.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::interpolate::Scope;
use crate::long_syntax::{Rewriter, absolute};
use crate::reader::{Reader, Variables};
use crate::yaml::{self, Document, items, optional, text};
use crate::{env_file, merge};

/// The longest chain of `extends` or of `include`. It also ends a cycle.
const DEPTH_MAX: usize = 32;
/// The most services of a file, with those that do not start.
const SERVICES_MAX: usize = 1024;

/// A project, or one that it includes.
pub(crate) struct Loader<'a> {
    pub(crate) reader: &'a mut Reader,
    pub(crate) variables: &'a Variables,
    pub(crate) depth: usize,
}

/// Returns `variables` with those of these files that it lacks.
pub(crate) fn with_env_files(
    reader: &mut Reader,
    variables: &Variables,
    files: &[PathBuf],
) -> Result<Variables, String> {
    let mut values = Variables::new();
    for file in files {
        env_file::read(file, false, reader, variables, &mut values)?;
    }
    values.extend(variables.clone());
    Ok(values)
}

/// Returns the `.env` of a directory, if it has one.
pub(crate) fn usual_env_file(directory: &Path) -> Vec<PathBuf> {
    Vec::from_iter(Some(directory.join(".env")).filter(|file| file.is_file()))
}

impl Loader<'_> {
    /// Merges files in their order. The relative paths in all of them begin at `directory`.
    pub(crate) fn load(&mut self, files: &[PathBuf], directory: &Path) -> Result<Value, String> {
        let mut merged = json!({});
        for file in files {
            for document in self.read(file, directory)? {
                let added = self.add(&mut merged, &document, directory);
                added.map_err(|problem| format!("{}: {problem}", self.reader.shown(file)))?;
            }
        }
        Ok(merged)
    }

    fn add(
        &mut self,
        merged: &mut Value,
        document: &Document,
        directory: &Path,
    ) -> Result<(), String> {
        let mut own = document.value.clone();
        for (name, _) in yaml::entries(&document.value["services"]) {
            own["services"][name] = self.extended(document, name, directory, 0)?;
        }
        for included in items(&document.value["include"]) {
            merge::files(merged, self.include(included, directory)?);
        }
        document.replaced.iter().for_each(|keys| merge::remove(merged, keys));
        merge::files(merged, own);
        Ok(())
    }

    /// Returns the documents of a file, with their variables filled in and in the long syntax.
    fn read(&mut self, file: &Path, directory: &Path) -> Result<Vec<Document>, String> {
        let (text, shown) = (self.reader.text(file)?, self.reader.shown(file));
        let mut documents = yaml::parse(&text).map_err(|problem| format!("{shown}: {problem}"))?;
        let values: Vec<&Value> = documents.iter().map(|document| &document.value).collect();
        self.reader.record(shown.clone(), Some(json!(values).to_string().as_bytes()));
        for Document { value, .. } in &mut documents {
            self.rewrite(value, directory).map_err(|problem| format!("{shown}: {problem}"))?;
        }
        Ok(documents)
    }

    fn rewrite(&mut self, document: &mut Value, directory: &Path) -> Result<(), String> {
        let mut scope = Scope::of(self.reader, self.variables);
        scope.fill(document)?;
        let mut rewriter = Rewriter { directory, scope };
        let sections =
            document.as_object_mut().ok_or("it is no Compose file: it has no `services`")?;
        sections.retain(|_, section| !section.is_null());
        for (key, section) in sections {
            if !["services", "secrets", "configs"].contains(&key.as_str()) {
                continue;
            }
            let entries =
                section.as_object_mut().ok_or_else(|| format!("`{key}` is no mapping"))?;
            if entries.len() > SERVICES_MAX {
                return Err(format!("it exceeds the limit of {SERVICES_MAX} {key}"));
            }
            for (name, entry) in entries.iter_mut().filter(|(_, entry)| !entry.is_null()) {
                let fields =
                    entry.as_object_mut().ok_or_else(|| format!("`{key}.{name}` is no mapping"))?;
                if key == "services" {
                    rewriter
                        .service(fields)
                        .map_err(|problem| format!("in the service {name}: {problem}"))?;
                } else {
                    rewriter.secret(fields);
                }
            }
        }
        Ok(())
    }

    /// Returns a service of a document, merged over those that it extends.
    fn extended(
        &mut self,
        document: &Document,
        name: &str,
        directory: &Path,
        depth: usize,
    ) -> Result<Value, String> {
        let own = document.value["services"].get(name);
        let mut own =
            own.ok_or_else(|| format!("`extends` names the unknown service {name}"))?.clone();
        self.reader.spend(own.to_string().len())?;
        let Some(extends) = own.as_object_mut().and_then(|it| it.remove("extends")) else {
            return Ok(own);
        };
        if depth == DEPTH_MAX {
            return Err(format!(
                "the service {name} extends itself, or more than {DEPTH_MAX} others in a chain"
            ));
        }
        let parent = text(extends.get("service").unwrap_or(&extends));
        let mut base = match optional(&extends["file"]) {
            None => self.extended(document, &parent, directory, depth + 1)?,
            Some(file) => {
                let file = absolute(directory, &file);
                let directory = file.parent().unwrap_or(directory);
                let other = self.read(&file, directory)?.pop();
                let other =
                    other.ok_or_else(|| format!("{} is empty", self.reader.shown(&file)))?;
                self.extended(&other, &parent, directory, depth + 1)?
            }
        };
        let prefix = ["services".to_owned(), name.to_owned()];
        for keys in document.replaced.iter().filter_map(|keys| keys.strip_prefix(&prefix)) {
            merge::remove(&mut base, keys);
        }
        merge::services(&mut base, own);
        Ok(base)
    }

    /// Loads a project of its own, with its own directory and `.env`.
    fn include(&mut self, entry: &Value, directory: &Path) -> Result<Value, String> {
        if self.depth == DEPTH_MAX {
            return Err(format!("it includes itself, or more than {DEPTH_MAX} files in a chain"));
        }
        let paths = |value| {
            items(value).iter().map(|path| absolute(directory, &text(path))).collect::<Vec<_>>()
        };
        let files = paths(entry.get("path").unwrap_or(entry));
        let own_directory = paths(&entry["project_directory"]).pop();
        let own_directory = own_directory.or_else(|| Some(files.first()?.parent()?.to_owned()));
        let own_directory = own_directory.ok_or("an entry of `include` has no `path`")?;
        let mut env_files = paths(&entry["env_file"]);
        if env_files.is_empty() {
            env_files = usual_env_file(&own_directory);
        }
        let variables = &with_env_files(self.reader, self.variables, &env_files)?;
        let mut loader = Loader { reader: self.reader, variables, depth: self.depth + 1 };
        let mut project = loader.load(&files, &own_directory)?;
        merge::remove(&mut project, &["name".to_owned()]);
        Ok(project)
    }
}
