//! Importer for Mettle's compact binary history format; see [`mettle_checker::history::binary`].

use mettle_checker::history::ReadError;
use mettle_checker::history::binary::MAGIC;

use super::format::{About, Head, Importer, Opened};
use super::{Recording, read};

pub(super) struct Binary;

impl Importer for Binary {
    fn about(&self) -> About {
        About {
            name: "binary",
            help: "The compact binary encoding of v1",
            what: "the compact binary encoding of `v1`",
            judged_as: "as `v1`",
        }
    }

    fn detects(&self, head: &Head<'_>) -> bool {
        head.bytes.starts_with(&MAGIC)
    }

    fn read(&self, from: Opened<'_>) -> Result<Recording, ReadError> {
        read::own(from)
    }
}
