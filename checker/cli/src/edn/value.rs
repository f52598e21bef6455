//! An EDN value. Two values are equal when Clojure's `=` says so, except that tags are ignored.

use std::fmt;

use serde_json::Value;

/// An EDN value.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Edn {
    #[default]
    Nil,
    Number(i64),
    Text(Box<str>),
    Keyword(Box<str>),
    /// Any other token, compared by its text: `true`, `1.5`, `\a`.
    Symbol(Box<str>),
    /// A vector or a list.
    List(Box<[Edn]>),
    /// A set, with its elements sorted.
    Set(Box<[Edn]>),
    /// A map, with its entries sorted.
    Map(Box<[(Edn, Edn)]>),
}

impl Edn {
    /// Returns both elements, if this is a two-element list.
    pub(crate) fn pair(&self) -> Option<(&Edn, &Edn)> {
        match self {
            Edn::List(list) if list.len() == 2 => Some((&list[0], &list[1])),
            _ => None,
        }
    }

    /// Converts to JSON. Keywords, other tokens and the keys of a map become strings.
    pub(crate) fn into_json(self) -> Value {
        match self {
            Edn::Nil => Value::Null,
            Edn::Number(number) => number.into(),
            Edn::Text(text) | Edn::Keyword(text) | Edn::Symbol(text) => text.into_string().into(),
            Edn::List(all) | Edn::Set(all) => all.into_iter().map(Edn::into_json).collect(),
            Edn::Map(entries) => {
                let entry = |(key, value): (Edn, Edn)| match key.into_json() {
                    Value::String(key) => (key, value.into_json()),
                    key => (key.to_string(), value.into_json()),
                };
                entries.into_iter().map(entry).collect()
            }
        }
    }

    /// The elements of a list or a set; `nil` has none.
    pub(crate) fn elements(&self) -> Option<&[Edn]> {
        match self {
            Edn::Nil => Some(&[]),
            Edn::List(all) | Edn::Set(all) => Some(all),
            _ => None,
        }
    }
}

impl fmt::Display for Edn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut all = |open, items: &mut dyn Iterator<Item = &Edn>, close| {
            f.write_str(open)?;
            for (place, item) in items.enumerate() {
                write!(f, "{}{item}", if place > 0 { " " } else { "" })?;
            }
            f.write_str(close)
        };
        match self {
            Edn::List(list) => all("[", &mut list.iter(), "]"),
            Edn::Set(set) => all("#{", &mut set.iter(), "}"),
            Edn::Map(map) => all("{", &mut map.iter().flat_map(|(key, value)| [key, value]), "}"),
            Edn::Nil => f.write_str("nil"),
            Edn::Number(number) => write!(f, "{number}"),
            Edn::Text(text) => write!(f, "{text:?}"),
            Edn::Keyword(word) => write!(f, ":{word}"),
            Edn::Symbol(word) => f.write_str(word),
        }
    }
}
