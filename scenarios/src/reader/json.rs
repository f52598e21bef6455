//! Converts a TOML table to JSON, for requests that only the simulator can interpret.

use serde_json::Value as Json;
use toml::Spanned;
use toml::de::DeValue;

use super::Section;
use crate::error::LoadError;

impl Section<'_> {
    /// Returns the table under `key` as JSON.
    pub(crate) fn json(&self, key: &str) -> Result<Option<Json>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        match found.get_ref() {
            DeValue::Table(_) => self.as_json(key, found).map(Some),
            _ => Err(self.wrong_type(key, found, "a table such as { key = \"a\" }")),
        }
    }

    /// Returns the list under `key` as JSON.
    pub(crate) fn json_list(&self, key: &str) -> Result<Vec<Json>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(Vec::new()) };
        match self.as_json(key, found)? {
            Json::Array(items) => Ok(items),
            _ => Err(self.wrong_type(key, found, "a list")),
        }
    }

    fn as_json(&self, key: &str, found: &Spanned<DeValue<'_>>) -> Result<Json, LoadError> {
        match found.get_ref() {
            DeValue::String(text) => Ok(Json::String(text.to_string())),
            DeValue::Boolean(value) => Ok(Json::Bool(*value)),
            DeValue::Integer(integer) => {
                let (digits, radix) = (integer.as_str(), integer.radix());
                let signed = i64::from_str_radix(digits, radix).map(Json::from);
                let number = signed.or_else(|_| u64::from_str_radix(digits, radix).map(Json::from));
                number.map_err(|_| {
                    self.source
                        .complain(found.span(), format!("`{key}` is out of range"))
                        .remedy("write a number that fits 64 bits")
                        .into()
                })
            }
            DeValue::Array(items) => items.iter().map(|item| self.as_json(key, item)).collect(),
            DeValue::Table(table) => {
                let mut fields = serde_json::Map::new();
                for (key, value) in table {
                    let key: &str = key.get_ref().as_ref();
                    fields.insert(key.to_owned(), self.as_json(key, value)?);
                }
                Ok(Json::Object(fields))
            }
            DeValue::Float(_) | DeValue::Datetime(_) => {
                Err(self.wrong_type(key, found, "a whole number or a string"))
            }
        }
    }
}
