//! Fills in `$NAME`, `${NAME}`, and the forms with a default, an alternative or an error.

use serde_json::Value;

use crate::reader::{Reader, Variables};

/// The deepest nesting of defaults.
const DEPTH_MAX: u32 = 16;

/// The variables of a text: those of the project, and below them the earlier ones of its own file.
pub(crate) struct Scope<'a> {
    pub(crate) reader: &'a mut Reader,
    pub(crate) project: &'a Variables,
    pub(crate) local: &'a Variables,
}

fn starts_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
}

fn split_name(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len()))
}

/// Returns the position of the brace that closes the one before `text`.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 1;
    text.find(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        depth == 0
    })
}

impl<'a> Scope<'a> {
    pub(crate) fn of(reader: &'a mut Reader, project: &'a Variables) -> Scope<'a> {
        Scope { reader, project, local: const { &Variables::new() } }
    }

    pub(crate) fn get(&mut self, name: &str) -> Option<&'a str> {
        self.reader.variable(self.project, name).or(self.local.get(name).map(String::as_str))
    }

    /// Fills in each string of a document. Keys stay as they are.
    pub(crate) fn fill(&mut self, value: &mut Value) -> Result<(), String> {
        match value {
            Value::String(text) => *text = self.expand(text)?,
            Value::Array(items) => items.iter_mut().try_for_each(|item| self.fill(item))?,
            Value::Object(fields) => fields.values_mut().try_for_each(|field| self.fill(field))?,
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn expand(&mut self, text: &str) -> Result<String, String> {
        self.expand_nested(text, 0)
    }

    fn expand_nested(&mut self, mut text: &str, depth: u32) -> Result<String, String> {
        let mut expanded = String::new();
        while let Some((before, rest)) = text.split_once('$') {
            expanded.push_str(before);
            let (expression, after) = match rest.strip_prefix('{') {
                Some(inner) => {
                    let end =
                        closing_brace(inner).filter(|_| depth < DEPTH_MAX && starts_name(inner));
                    // The rest of the text may be a secret.
                    let invalid = || {
                        format!(
                            "`${{{}` is no valid variable: write `$$` for a dollar sign",
                            split_name(inner).0
                        )
                    };
                    let end = end.ok_or_else(invalid)?;
                    (&inner[..end], &inner[end + 1..])
                }
                None if starts_name(rest) => split_name(rest),
                None => {
                    expanded.push('$');
                    text = rest.strip_prefix('$').unwrap_or(rest);
                    continue;
                }
            };
            let value = self.evaluate(expression, depth)?;
            self.reader.spend(value.len())?;
            expanded.push_str(&value);
            text = after;
        }
        Ok(expanded + text)
    }

    fn evaluate(&mut self, expression: &str, depth: u32) -> Result<String, String> {
        let (name, rest) = split_name(expression);
        let value = self.get(name);
        if rest.is_empty() {
            self.reader.unset.extend(value.is_none().then(|| name.to_owned()));
            return Ok(value.unwrap_or_default().to_owned());
        }
        let value = value.filter(|value| !rest.starts_with(':') || !value.is_empty());
        match (rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1), value) {
            (Some(("-" | "?", _)), Some(value)) => Ok(value.to_owned()),
            (Some(("-", text)), None) | (Some(("+", text)), Some(_)) => {
                self.expand_nested(text, depth + 1)
            }
            (Some(("+", _)), None) => Ok(String::new()),
            (Some(("?", reason)), None) => Err(format!("the variable {name} is missing: {reason}")),
            _ => Err(format!("`${{{name}` is no valid variable: write `$$` for a dollar sign")),
        }
    }
}
