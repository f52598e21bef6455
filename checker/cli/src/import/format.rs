//! The [`Importer`] trait, which each history format implements, and format detection.

use std::fmt;

use mettle_checker::history::{Limits, ReadError};
use mettle_workloads::Model;

use super::source::Stream;
use super::{FORMATS, NO_HISTORY, Recording, bad};
use crate::log::Settings;

/// User-facing descriptions of a format.
#[derive(Clone, Copy, Debug)]
pub struct About {
    /// The value for `--format`.
    pub name: &'static str,
    /// The description in `--help`.
    pub help: &'static str,
    /// The description in the format table of `docs/checker.md`.
    pub what: &'static str,
    /// The model that its histories are checked against, for the same table.
    pub judged_as: &'static str,
}

/// Detects and reads one history format.
pub(super) trait Importer: Sync {
    /// Returns the user-facing descriptions.
    fn about(&self) -> About;

    /// Returns whether the start of a stream matches this format.
    fn detects(&self, head: &Head<'_>) -> bool;

    /// Reads a stream in this format.
    fn read(&self, from: Opened<'_>) -> Result<Recording, ReadError>;

    /// Returns the file names that this format uses in a test run's directory, in order of preference.
    fn files(&self) -> &'static [&'static str] {
        &[]
    }
}

/// The first bytes of a stream.
pub(super) struct Head<'a> {
    pub(super) bytes: &'a [u8],
    /// The longest valid UTF-8 prefix of `bytes`, without a byte order mark.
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

    /// Returns the rest of the first line, if that line starts with `{`.
    pub(super) fn object(&self) -> Option<&'a str> {
        self.first.strip_prefix('{').map(str::trim_start)
    }
}

/// An open input stream, with the limits and settings for reading it.
pub(super) struct Opened<'a> {
    /// The input's name, for error messages.
    pub(super) name: &'a str,
    pub(super) stream: Stream,
    pub(super) limits: Limits,
    pub(super) settings: &'a Settings,
}

/// Estimated bytes of memory needed per input byte, for formats that are loaded entirely into memory.
const TEXT_WEIGHT: u64 = 24;
/// Transactions are stored as they are parsed, and need this many times less.
const COMPACT_FACTOR: u64 = 3;

/// Returns the maximum input size in bytes for formats that are loaded entirely into memory.
pub(super) fn text_limit(limits: Limits) -> u64 {
    limits.total_bytes.min(limits.memory_bytes / TEXT_WEIGHT)
}

impl Opened<'_> {
    /// Reads the entire stream, stripping a byte order mark and converting all line endings to LF.
    pub(super) fn bytes(self) -> Result<Vec<u8>, ReadError> {
        let is_compact = self.settings.workload().is_some_and(Model::is_transactional);
        let limit = text_limit(self.limits);
        let limit =
            if is_compact { self.limits.total_bytes.min(limit * COMPACT_FACTOR) } else { limit };
        let mut bytes = self.stream.bytes(self.name, limit)?;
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

    /// Like [`Opened::bytes`], but also validates UTF-8.
    pub(super) fn text(self) -> Result<String, ReadError> {
        let name = self.name;
        String::from_utf8(self.bytes()?).map_err(|error| {
            let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = before.split(|byte| *byte == b'\n').count() as u64;
            bad(name, Some(line), "is not valid UTF-8 text", NO_HISTORY)
        })
    }
}

/// A supported history format.
#[derive(Clone, Copy)]
pub struct Format(pub(super) &'static dyn Importer);

impl Format {
    /// Returns all formats, in detection order.
    pub fn all() -> impl Iterator<Item = Format> {
        FORMATS.into_iter().map(Format)
    }

    /// Returns the format with this `--format` name.
    pub fn named(name: &str) -> Option<Format> {
        Format::all().find(|format| format.name() == name)
    }

    /// Detects the format from the first bytes of a stream.
    pub(super) fn detect(head: &[u8]) -> Option<Format> {
        let head = Head::new(head);
        Format::all().find(|format| format.0.detects(&head))
    }

    /// Returns the value for `--format`.
    pub fn name(self) -> &'static str {
        self.about().name
    }

    /// Returns the user-facing descriptions.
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
