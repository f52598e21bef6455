//! porcupine's key-value histories: EDN whose operations have a `:key`.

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

    /// `knossos` recognises all EDN, and the operations select the model.
    fn shows(&self, _: &Head<'_>) -> bool {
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
