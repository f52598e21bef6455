//! Reads porcupine's key-value histories: EDN in which each operation has a `:key`.

use mettle_checker::history::ReadError;

use super::format::{About, Head, Importer, Opened};
use super::{Recording, knossos};
use crate::log::{Model, Settings};

pub(super) struct Porcupine;

impl Importer for Porcupine {
    fn about(&self) -> About {
        About {
            name: "porcupine",
            help: "porcupine's key-value histories",
            what: "porcupine's key-value EDN",
            judged_as: "the model `kv`",
        }
    }

    /// Never matches: the `knossos` importer detects all EDN and infers the model from the operations.
    fn detects(&self, _: &Head<'_>) -> bool {
        false
    }

    fn read(&self, from: Opened<'_>) -> Result<Recording, ReadError> {
        let name = from.name;
        let model = from.settings.model.or(Some(Model::Kv));
        let settings = Settings { model, ..from.settings.clone() };
        let events = knossos::events(name, &from.text()?)?;
        Recording::of_events(name, &events, &settings)
    }
}
