//! A format of histories: one [`Importer`], and one row of the table in the parent module.

use std::fmt;

use mettle_checker::history::{Limits, ReadError};

use super::source::Stream;
use super::{FORMATS, NO_HISTORY, Recording, bad};
use crate::log::Settings;

/// The description of a format for users.
#[derive(Clone, Copy, Debug)]
pub struct About {
    /// The word for `--format`.
    pub name: &'static str,
    /// Its line in `--help`.
    pub help: &'static str,
    /// The description of the format in README.
    pub what: &'static str,
    /// The model that judges the format's histories, for README.
    pub judged_as: &'static str,
}

/// A format in which histories are recorded.
pub(super) trait Importer: Sync {
    /// The description for users.
    fn about(&self) -> About;

    /// Whether the first bytes of a stream show this format.
    fn shows(&self, head: &Head<'_>) -> bool;

    /// Reads a stream that shows this format or was named as this format.
    fn read(&self, from: Opened<'_>) -> Result<Recording, ReadError>;

    /// The names that a history of this format has in the directory of a test run, the preferred name first.
    fn files(&self) -> &'static [&'static str] {
        &[]
    }
}

/// The first bytes of a stream.
pub(super) struct Head<'a> {
    pub(super) bytes: &'a [u8],
    /// The part of the bytes that is text.
    pub(super) text: &'a str,
    /// The first line that is neither blank nor a comment; empty if there is none.
    pub(super) first: &'a str,
}

impl<'a> Head<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        let text = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let text = text.trim_start_matches('\u{feff}');
        let is_text = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with(';');
        let first = text.split(['\n', '\r']).find(is_text).unwrap_or_default().trim_start();
        Head { bytes, text, first }
    }

    /// The rest of the first line, if the line begins an object.
    pub(super) fn object(&self) -> Option<&'a str> {
        self.first.strip_prefix('{').map(str::trim_start)
    }
}

/// A stream to read.
pub(super) struct Opened<'a> {
    /// The name for errors.
    pub(super) name: &'a str,
    pub(super) stream: Stream,
    pub(super) limits: Limits,
    pub(super) settings: &'a Settings,
}

/// The memory charged for one byte of a format that is read whole, the byte included.
const TEXT_WEIGHT: u64 = 24;

/// The size limit of a format that is read whole.
pub(super) fn text_limit(limits: Limits) -> u64 {
    limits.total_bytes.min(limits.memory_bytes / TEXT_WEIGHT)
}

impl Opened<'_> {
    /// The whole stream without a byte order mark, with a line feed for every kind of line ending.
    pub(super) fn bytes(self) -> Result<Vec<u8>, ReadError> {
        let mut bytes = self.stream.bytes(self.name, text_limit(self.limits))?;
        if bytes.starts_with("\u{feff}".as_bytes()) {
            bytes.drain(..3);
        }
        let mut follows_return = false;
        bytes.retain_mut(|byte| {
            let is_second =
                std::mem::replace(&mut follows_return, *byte == b'\r') && *byte == b'\n';
            if follows_return {
                *byte = b'\n';
            }
            !is_second
        });
        Ok(bytes)
    }

    /// The same as text.
    pub(super) fn text(self) -> Result<String, ReadError> {
        let name = self.name;
        String::from_utf8(self.bytes()?).map_err(|error| {
            let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = before.split(|byte| *byte == b'\n').count() as u64;
            bad(name, Some(line), "is not a text", NO_HISTORY)
        })
    }
}

/// One of the known formats.
#[derive(Clone, Copy)]
pub struct Format(pub(super) &'static dyn Importer);

impl Format {
    /// All formats, in the order in which they are tried on first bytes.
    pub fn all() -> impl Iterator<Item = Format> {
        FORMATS.into_iter().map(Format)
    }

    /// The format of a name.
    pub fn named(name: &str) -> Option<Format> {
        Format::all().find(|format| format.name() == name)
    }

    /// The format that first bytes show.
    pub(super) fn shown_by(head: &[u8]) -> Option<Format> {
        let head = Head::new(head);
        Format::all().find(|format| format.0.shows(&head))
    }

    /// The word for `--format`.
    pub fn name(self) -> &'static str {
        self.about().name
    }

    /// The description for users.
    pub fn about(self) -> About {
        self.0.about()
    }
}

impl PartialEq for Format {
    fn eq(&self, other: &Self) -> bool {
        self.name() == other.name()
    }
}

impl Eq for Format {}

impl fmt::Debug for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
