//! Rewrites the short forms of a file as the long ones, with absolute paths. Files can then be merged key by key.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use crate::interpolate::Scope;
use crate::merge::IS_LIST;
use crate::yaml::{entries, items, text};

/// Returns a path without `.` or `..`, relative to `directory` unless it is absolute.
pub(crate) fn absolute(directory: &Path, path: &str) -> PathBuf {
    Path::new("/").join(mettle_images::normalize(&directory.join(path)))
}

/// Rewrites the values of a file whose paths are relative to `directory`.
pub(crate) struct Rewriter<'a> {
    pub(crate) directory: &'a Path,
    pub(crate) scope: Scope<'a>,
}

/// Returns a mapping, or a list of names as one in which each has the value `usual`.
fn mapping(value: &Value, usual: &Value) -> Value {
    let filled = |value: &Value| if value.is_null() { usual.clone() } else { value.clone() };
    match value {
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (name.clone(), filled(value))).collect()
        }
        _ => items(value).iter().map(|name| (text(name), usual.clone())).collect(),
    }
}

impl Rewriter<'_> {
    fn path(&mut self, value: &Value) -> Value {
        let written = text(value);
        let path = match written.strip_prefix('~') {
            Some(rest) => format!("{}/{rest}", self.scope.get("HOME").unwrap_or_default()),
            None => written,
        };
        absolute(self.directory, &path).to_string_lossy().into()
    }

    /// Rewrites an entry of the top-level `secrets` or `configs`.
    pub(crate) fn secret(&mut self, fields: &mut Map<String, Value>) {
        if let Some(file) = fields.get_mut("file") {
            *file = self.path(file);
        }
        if let Some(value) = fields.get("environment").and_then(|name| self.scope.get(&text(name)))
        {
            fields.insert("content".to_owned(), value.into());
        }
    }

    pub(crate) fn service(&mut self, fields: &mut Map<String, Value>) -> Result<(), String> {
        if fields.get("environment").is_some_and(Value::is_array) {
            fields.insert(IS_LIST.to_owned(), true.into());
        }
        for (key, value) in fields.iter_mut().filter(|(_, value)| !value.is_null()) {
            *value = match key.as_str() {
                "environment" => self.environment(value),
                "env_file" => items(value).iter().map(|file| self.env_file(file)).collect(),
                "depends_on" => {
                    mapping(value, &json!({ "condition": "service_started", "required": true }))
                }
                "networks" => mapping(value, &json!({})),
                "volumes" => {
                    items(value).iter().map(|it| self.volume(it)).collect::<Result<_, _>>()?
                }
                "secrets" => items(value).iter().map(|it| mounted(it, "/run/secrets")).collect(),
                "configs" => items(value).iter().map(|it| mounted(it, "/")).collect(),
                "extra_hosts" | "sysctls" => pairs(value),
                "tmpfs" => items(value).into(),
                _ => continue,
            };
        }
        Ok(())
    }

    /// A name without a value has that of the project's variable, or else is unset.
    fn environment(&mut self, value: &Value) -> Value {
        let split = |line: String| match line.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (line, None),
        };
        let pairs: Vec<_> = match value {
            Value::Object(fields) => fields
                .iter()
                .map(|(name, value)| (name.clone(), (!value.is_null()).then(|| text(value))))
                .collect(),
            lines => items(lines).iter().map(text).map(split).collect(),
        };
        let inherit = |(name, value): (String, Option<String>)| {
            let value = value.or_else(|| self.scope.get(&name).map(str::to_owned));
            (name, Value::from(value))
        };
        pairs.into_iter().map(inherit).collect()
    }

    fn env_file(&mut self, file: &Value) -> Value {
        let mut long = if file.is_object() { file.clone() } else { json!({ "path": file }) };
        long["path"] = self.path(&long["path"]);
        long
    }

    /// Returns the target of a volume, and its long form.
    fn volume(&mut self, value: &Value) -> Result<(String, Value), String> {
        let mut long = value.clone();
        if !value.is_object() {
            let line = text(value);
            let (source, target, options) = match line.split(':').collect::<Vec<_>>()[..] {
                [target] => ("", target, ""),
                [source, target] if !source.is_empty() => (source, target, ""),
                [source, target, options] if !source.is_empty() => (source, target, options),
                _ => return Err(format!("the volume {line:?} is not `SOURCE:TARGET:OPTIONS`")),
            };
            let has = |option| options.split(',').any(|it| it == option);
            long = json!({
                "type": if source.starts_with(['.', '/', '~']) { "bind" } else { "volume" },
                "source": source,
                "target": target,
                "read_only": has("ro"),
                "bind": {},
                "volume": { "nocopy": has("nocopy") },
            });
        }
        if long["type"] == "bind" {
            long["source"] = self.path(&long["source"]);
        }
        let target = text(&long["target"]);
        if !target.starts_with('/') {
            return Err(format!("the target of a volume must be an absolute path, not {target:?}"));
        }
        Ok((absolute(Path::new("/"), &target).to_string_lossy().into_owned(), long))
    }
}

/// Returns the target of a secret or a configuration, and its name.
fn mounted(value: &Value, directory: &str) -> (String, Value) {
    let source = value.get("source").unwrap_or(value);
    let target = absolute(directory.as_ref(), &text(value.get("target").unwrap_or(source)));
    (target.to_string_lossy().into_owned(), source.clone())
}

/// Returns a mapping or a list as a list of `NAME=VALUE`.
fn pairs(value: &Value) -> Value {
    if !value.is_object() {
        let with_sign =
            |line: String| if line.contains('=') { line } else { line.replacen(':', "=", 1) };
        return items(value).iter().map(text).map(with_sign).collect();
    }
    let lines = entries(value)
        .flat_map(|(name, all)| items(all).iter().map(move |it| format!("{name}={}", text(it))));
    lines.collect()
}
