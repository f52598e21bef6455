//! Reads attributes such as `#[serde(rename = "x")]`, which rustdoc provides as text.

use std::sync::LazyLock;

use heck::{
    ToKebabCase as _, ToLowerCamelCase as _, ToShoutyKebabCase as _, ToShoutySnakeCase as _,
    ToSnakeCase as _, ToUpperCamelCase as _,
};
use regex_lite::Regex;
use rustdoc_types::{Attribute, Item};

static OPTION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(\w+)(?:\s*=\s*("(?:[^"\\]|\\[\s\S])*"|'.'|&?\[[^\]]*\]|[^,)]+))?"#)
        .expect("a valid pattern")
});

/// The options of an item's attributes. An option without a value has the empty string, and a list has several entries.
pub(crate) struct Options(Vec<(String, String)>);

impl Options {
    pub(crate) fn of(item: &Item, attributes: &[&str]) -> Options {
        let mut options = Vec::new();
        for attribute in &item.attrs {
            let Attribute::Other(text) = attribute else { continue };
            let Some((name, list)) = text.split_once('(') else { continue };
            if !attributes.contains(&name.trim_start_matches(['#', '!', '['])) {
                continue;
            }
            for option in OPTION.captures_iter(list) {
                for value in option.get(2).map_or("", |it| it.as_str()).split(',') {
                    let value = value.trim_matches(['"', '\'', '&', '[', ']', ' ', '\n']);
                    options.push((option[1].to_owned(), value.to_owned()));
                }
            }
        }
        Options(options)
    }

    pub(crate) fn all(&self, names: &[&str]) -> Vec<String> {
        let found = self.0.iter().filter(|(name, _)| names.contains(&name.as_str()));
        found.map(|(_, value)| value.clone()).collect()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|it| it.0 == name).map(|it| it.1.as_str())
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }
}

/// Applies a `rename_all` rule of serde or clap.
pub(crate) fn rename(name: &str, rule: &str) -> String {
    match rule {
        "lowercase" | "lower" => name.to_lowercase(),
        "UPPERCASE" | "UPPER" => name.to_uppercase(),
        "snake_case" => name.to_snake_case(),
        "kebab-case" => name.to_kebab_case(),
        "camelCase" => name.to_lower_camel_case(),
        "PascalCase" => name.to_upper_camel_case(),
        "SCREAMING_SNAKE_CASE" => name.to_shouty_snake_case(),
        "SCREAMING-KEBAB-CASE" => name.to_shouty_kebab_case(),
        _ => name.to_owned(),
    }
}
