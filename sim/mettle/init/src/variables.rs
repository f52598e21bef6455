//! Compose's variables: `$NAME`, `${NAME}`, and the forms with a default, an alternative or an error.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use mettle_scenarios::file::read_text;
use serde_json::Value;

/// The deepest nesting of defaults.
const DEPTH_MAX: u32 = 16;

pub(crate) struct Variables {
    values: BTreeMap<String, String>,
    /// Those that were used without a value or a default.
    pub(crate) missing: BTreeSet<String>,
}

/// Parses the lines `NAME=value` of a file of variables.
pub(crate) fn read_file(path: &Path) -> Result<Vec<(String, String)>, String> {
    let text =
        read_text(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let lines = text
        .trim_start_matches('\u{feff}')
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with('#'));
    let pairs =
        lines.filter_map(|line| line.strip_prefix("export ").unwrap_or(line).split_once('='));
    let unquote = |value: &str| {
        let quoted = ['"', '\'']
            .into_iter()
            .find_map(|quote| Some(value.strip_prefix(quote)?.rsplit_once(quote)?.0));
        quoted.or(value.split(" #").next()).unwrap_or(value).to_owned()
    };
    Ok(pairs.map(|(name, value)| (name.trim().to_owned(), unquote(value.trim()))).collect())
}

fn name_len(text: &str) -> usize {
    text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len())
}

/// Returns the position of the brace that closes the one before `text`.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 1;
    text.find(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        depth == 0
    })
}

impl Variables {
    /// Takes those of `.env` in a directory, and then those of the environment.
    pub(crate) fn of(directory: &Path) -> Result<Variables, String> {
        let file = directory.join(".env");
        let mut values =
            BTreeMap::from_iter(if file.is_file() { read_file(&file)? } else { Vec::new() });
        let own = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        values.extend(own);
        // Compose runs in the directory, and paths in the system file are relative to that too.
        values.insert("PWD".to_owned(), ".".to_owned());
        Ok(Variables { values, missing: BTreeSet::new() })
    }

    pub(crate) fn get(&self, name: &str) -> Option<&String> {
        self.values.get(name)
    }

    /// Fills in each string of a document.
    pub(crate) fn fill(&mut self, value: &mut Value) -> Result<(), String> {
        match value {
            Value::String(text) => *text = self.expand(text, 0)?,
            Value::Array(items) => items.iter_mut().try_for_each(|item| self.fill(item))?,
            Value::Object(fields) => fields.values_mut().try_for_each(|field| self.fill(field))?,
            _ => {}
        }
        Ok(())
    }

    fn expand(&mut self, mut text: &str, depth: u32) -> Result<String, String> {
        let mut expanded = String::new();
        while let Some((before, rest)) = text.split_once('$') {
            expanded.push_str(before);
            let (expression, after) = match rest.strip_prefix('{') {
                Some(inner) => {
                    let end = closing_brace(inner).filter(|_| depth < DEPTH_MAX);
                    let end = end.ok_or_else(|| format!("the variable in {text:?} is invalid"))?;
                    (&inner[..end], &inner[end + 1..])
                }
                None if rest.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') => {
                    rest.split_at(name_len(rest))
                }
                None => {
                    expanded.push('$');
                    text = rest.strip_prefix('$').unwrap_or(rest);
                    continue;
                }
            };
            expanded.push_str(&self.evaluate(expression, depth)?);
            text = after;
        }
        Ok(expanded + text)
    }

    fn evaluate(&mut self, expression: &str, depth: u32) -> Result<String, String> {
        let (name, rest) = expression.split_at(name_len(expression));
        let needs_content = rest.starts_with(':');
        let value =
            self.values.get(name).filter(|value| !needs_content || !value.is_empty()).cloned();
        let rest = rest.trim_start_matches(':');
        match (rest.split_at_checked(1), value) {
            (None | Some(("-" | "?", _)), Some(value)) => Ok(value),
            (Some(("-", text)), None) | (Some(("+", text)), Some(_)) => {
                self.expand(text, depth + 1)
            }
            (Some(("+", _)), None) => Ok(String::new()),
            (Some(("?", reason)), None) => {
                Err(format!("the variable {name} has no value: {reason}"))
            }
            (None, None) if rest.is_empty() => {
                self.missing.insert(name.to_owned());
                Ok(String::new())
            }
            _ => Err(format!("the variable ${{{expression}}} is invalid")),
        }
    }
}
