//! The JSON form of a fault in a plan: a flat object with the name under `kind`, next to the parameters.

use std::fmt;
use std::sync::LazyLock;

use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value as Json};

use super::{Family, Fault, Kind, NamedAction, named, words};

impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Fault::Network(fault) => fault.serialize(serializer),
            Fault::Cut(fault) => fault.serialize(serializer),
            Fault::Link(fault) => fault.serialize(serializer),
            Fault::Process(fault) => fault.serialize(serializer),
            Fault::Disk(fault) => fault.serialize(serializer),
            Fault::Image(fault) => fault.serialize(serializer),
            Fault::Clock(fault) => fault.serialize(serializer),
            Fault::Client(fault) => fault.serialize(serializer),
            Fault::Operator(act) => act.serialize(serializer),
            Fault::Maintenance(action) => action.serialize(serializer),
            Fault::Named(action) => serializer.collect_map(action.to_fields()),
        }
    }
}

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Fault, D::Error> {
        let (Named(family, kind), fields) = deserializer.deserialize_map(Fields)?;
        if let Some(declaration) = kind.declaration {
            let action = NamedAction::from_fields(declaration, fields);
            return action.map(Fault::Named).map_err(D::Error::custom);
        }
        let fault = (family.parse)(Json::Object(fields.clone())).map_err(D::Error::custom)?;
        match unread(family, &fields) {
            Some(key) => Err(D::Error::custom(format_args!("unknown field `{key}`"))),
            None => Ok(fault),
        }
    }
}

/// Finds an unknown key. serde ignores extra keys on a variant without fields, despite `deny_unknown_fields`.
fn unread<'f>(family: &Family, fields: &'f Map<String, Json>) -> Option<&'f String> {
    fields.keys().filter(|key| *key != "kind").find(|key| {
        let mut odd = fields.clone();
        odd.insert((*key).clone(), Json::Null);
        (family.parse)(Json::Object(odd)).is_ok()
    })
}

/// Collects an object's fields, rejects duplicates, and looks up the family of its `kind`.
struct Fields;

impl<'de> Visitor<'de> for Fields {
    type Value = (Named, Map<String, Json>);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("internally tagged enum Fault")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let (mut found, mut fields) = (None, Map::new());
        while let Some(key) = map.next_key::<String>()? {
            if fields.contains_key(&key) {
                return Err(A::Error::custom(format_args!("duplicate field `{key}`")));
            }
            let value = if key == "kind" {
                let Named(of, kind) = map.next_value()?;
                found = Some(Named(of, kind));
                Json::from(kind.word)
            } else {
                map.next_value()?
            };
            fields.insert(key, value);
        }
        Ok((found.ok_or_else(|| A::Error::missing_field("kind"))?, fields))
    }
}

/// A fault kind and its family, deserialized from the fault's name.
struct Named(&'static Family, &'static Kind);

impl<'de> Deserialize<'de> for Named {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Named, D::Error> {
        struct Word;

        impl Visitor<'_> for Word {
            type Value = Named;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("variant identifier")
            }

            fn visit_str<E: Error>(self, word: &str) -> Result<Named, E> {
                static WORDS: LazyLock<Vec<&str>> = LazyLock::new(words);
                let found = named(word).map(|(family, kind)| Named(family, kind));
                found.ok_or_else(|| E::unknown_variant(word, &WORDS))
            }
        }

        deserializer.deserialize_str(Word)
    }
}
