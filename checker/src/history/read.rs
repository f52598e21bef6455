//! Reads a history file line by line in bounded memory, and reports errors with their line number.

use std::fmt;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use serde::Deserialize;

use super::binary;
use super::memory::{most_objects, too_many_objects, weight_read};
use super::parse::{Wire, describe, parse};
use super::{History, Origin, Record};

/// Size limits that a history reader enforces.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum length of one line, in bytes.
    pub line_bytes: u64,
    /// The maximum size of the whole input, in bytes.
    pub total_bytes: u64,
    /// The approximate maximum memory for all records, in bytes.
    pub memory_bytes: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { line_bytes: 64 << 20, total_bytes: 2 << 30, memory_bytes: 4 << 30 }
    }
}

/// An error reading a history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ReadError {
    /// The file name.
    pub file: String,
    /// The 1-based line number; `None` if the error is not specific to a line.
    pub line: Option<u64>,
    /// A description of the error.
    pub cause: String,
    /// Advice on how to fix the error.
    pub remedy: String,
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file)?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        write!(f, ": {}; {}", self.cause, self.remedy)
    }
}

/// The advice given when a history exceeds the memory limit.
pub(super) const MEMORY_REMEDY: &str = "split the recording, or allow more memory (--memory)";

/// Yields the records of a file one by one; the first error ends the sequence.
pub struct Reader<R> {
    file: String,
    lines: R,
    limits: Limits,
    line: u64,
    consumed: u64,
    weight: u64,
    buffer: Vec<u8>,
    origin: Origin,
    ended: bool,
}

/// A line of a history file, other than the header line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "nearly all are records")]
pub enum Line {
    /// A record.
    Record(Record),
    /// A watermark: every record called before this time (ns) appears earlier in the file.
    CalledBefore(u64),
    /// The end-of-history marker.
    End,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EndLine {
    end: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CalledBefore {
    called_before_ns: u64,
}

/// Reads an entire history file, in JSON or binary format.
pub fn read_file(path: &Path, limits: Limits) -> Result<History, ReadError> {
    let name = path.display().to_string();
    let problem = |cause: String, remedy: &str| ReadError {
        file: name.clone(),
        line: None,
        cause,
        remedy: remedy.to_owned(),
    };
    let file = File::open(path)
        .map_err(|error| problem(format!("cannot be opened: {error}"), "check the path"))?;
    let is_directory = file.metadata().is_ok_and(|metadata| metadata.is_dir());
    if is_directory {
        return Err(problem("is a directory".to_owned(), "specify the history file inside it"));
    }
    read_stream(name, BufReader::with_capacity(1 << 20, file), limits).map(|(history, _)| history)
}

/// Reads a JSON or binary history and returns it with each record's line number. `name` labels errors.
pub fn read_stream<R: BufRead>(
    name: String,
    mut stream: R,
    limits: Limits,
) -> Result<(History, Lines), ReadError> {
    // An I/O error can be ignored here: the JSON reader below hits it again and reports it.
    if stream.fill_buf().is_ok_and(|head| head.starts_with(&binary::MAGIC)) {
        let mut reader = binary::Reader::new(name, stream, limits)?;
        let mut history = History { origin: reader.origin().clone(), records: Vec::new() };
        for record in &mut reader {
            history.records.push(record?);
        }
        history.records.shrink_to_fit();
        return Ok((history, Lines::default()));
    }
    let mut reader = Reader::new(name, stream, limits)?;
    let mut history = History { origin: reader.origin().clone(), records: Vec::new() };
    let mut lines = Lines::default();
    while let Some(record) = reader.next() {
        lines.note(history.records.len(), reader.line());
        history.records.push(record?);
    }
    history.records.shrink_to_fit();
    Ok((history, lines))
}

/// Maps record indexes to line numbers. To save memory, it stores only the records that follow skipped lines.
#[derive(Clone, Debug, Default)]
pub struct Lines {
    jumps: Vec<(usize, u64)>,
}

impl Lines {
    /// Returns the 1-based line number of the record at index `place`; `None` for the binary format.
    pub fn line(&self, place: usize) -> Option<u64> {
        let (from, line) =
            self.jumps[..self.jumps.partition_point(|jump| jump.0 <= place)].last()?;
        Some(line + (place - from) as u64)
    }

    fn note(&mut self, place: usize, line: u64) {
        let follows = place.checked_sub(1).and_then(|before| self.line(before));
        if follows != Some(line - 1) {
            self.jumps.push((place, line));
        }
    }
}

impl<R: BufRead> Reader<R> {
    /// Creates a reader and parses the header line. `file` is the name used in errors.
    pub fn new(file: String, lines: R, limits: Limits) -> Result<Self, ReadError> {
        let mut reader = Reader {
            file,
            lines,
            limits,
            line: 0,
            consumed: 0,
            weight: 0,
            buffer: Vec::new(),
            origin: Origin::default(),
            ended: false,
        };
        if !reader.fill()? {
            return Err(reader.error("is empty".to_owned(), "record a history into it"));
        }
        let first = reader.buffer.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&reader.buffer);
        let first: Result<Origin, _> = serde_json::from_slice(first);
        reader.origin = first.map_err(|error| {
            reader.error(
                format!("is not a valid history header ({})", describe(&error)),
                "the first line must be like {\"version\":1}",
            )
        })?;
        if reader.origin.version != 1 {
            let version = reader.origin.version;
            return Err(reader.error(
                format!("history version {version} is not supported"),
                "this build reads version 1 only; use a newer mettle-check",
            ));
        }
        Ok(reader)
    }

    /// Returns the file's header line.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Returns the 1-based number of the most recently read line.
    pub fn line(&self) -> u64 {
        self.line
    }

    fn error(&self, cause: String, remedy: &str) -> ReadError {
        ReadError {
            file: self.file.clone(),
            line: Some(self.line.max(1)),
            cause,
            remedy: remedy.to_owned(),
        }
    }

    /// Reads the next non-blank line into the buffer. Returns false at end of file.
    fn fill(&mut self) -> Result<bool, ReadError> {
        loop {
            self.buffer.clear();
            self.line += 1;
            let most = self.limits.line_bytes.saturating_add(1);
            let read = (&mut self.lines).take(most).read_until(b'\n', &mut self.buffer);
            let read = match read {
                Ok(read) => read as u64,
                Err(error) => {
                    let cause = format!("cannot be read: {error}");
                    return Err(self.error(cause, "check the disk and the file"));
                }
            };
            if read == 0 {
                return Ok(false);
            }
            if read > self.limits.line_bytes {
                let cause = format!("a line is longer than {} bytes", self.limits.line_bytes);
                return Err(
                    self.error(cause, "check that the file is a history with one record per line")
                );
            }
            self.consumed += read;
            if self.consumed > self.limits.total_bytes {
                let cause = format!("the file is larger than {} bytes", self.limits.total_bytes);
                return Err(self.error(cause, "split the recording"));
            }
            if !self.buffer.trim_ascii().is_empty() {
                return Ok(true);
            }
        }
    }

    /// Reads the next line; the first error ends the sequence.
    pub fn next_line(&mut self) -> Option<Result<Line, ReadError>> {
        if self.ended {
            return None;
        }
        let next = match self.fill() {
            Ok(true) => self.parse(),
            Ok(false) => {
                self.ended = true;
                return None;
            }
            Err(error) => Err(error),
        };
        self.ended = next.is_err();
        Some(next)
    }

    fn parse(&mut self) -> Result<Line, ReadError> {
        if self.buffer.trim_ascii_start().starts_with(b"{\"called_before_ns\"") {
            let said: CalledBefore = serde_json::from_slice(&self.buffer).map_err(|error| {
                self.error(describe(&error), "the line must look like {\"called_before_ns\":5}")
            })?;
            return Ok(Line::CalledBefore(said.called_before_ns));
        }
        if self.buffer.trim_ascii_start().starts_with(b"{\"end\"")
            && serde_json::from_slice::<EndLine>(&self.buffer).is_ok_and(|said| said.end)
        {
            return Ok(Line::End);
        }
        self.record().map(Line::Record)
    }

    fn record(&mut self) -> Result<Record, ReadError> {
        let most = most_objects(self.limits.memory_bytes.saturating_sub(self.weight));
        if too_many_objects(&self.buffer, most) {
            let cause = format!("a line contains more than {most} JSON objects");
            return Err(
                self.error(cause, "check that the file is a history with one record per line")
            );
        }
        let record = self.parsed()?;
        self.weight += weight_read(&record);
        if self.weight > self.limits.memory_bytes {
            let cause =
                format!("the history needs more than {} bytes of memory", self.limits.memory_bytes);
            return Err(self.error(cause, MEMORY_REMEDY));
        }
        Ok(record)
    }

    fn parsed(&self) -> Result<Record, ReadError> {
        let wire: Wire<'_> = serde_json::from_slice(&self.buffer).map_err(|error| {
            if error.is_eof() {
                self.error(
                    "the line is incomplete".to_owned(),
                    "the file is truncated: record it again, or remove this line if it is the last",
                )
            } else {
                self.error(describe(&error), "see docs/checker.md for the record format")
            }
        })?;
        parse(&wire).map_err(|problem| self.error(problem.cause, problem.remedy))
    }
}

impl<R: BufRead> Iterator for Reader<R> {
    type Item = Result<Record, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.next_line()? {
                Ok(Line::Record(record)) => return Some(Ok(record)),
                Ok(Line::CalledBefore(_) | Line::End) => {}
                Err(error) => return Some(Err(error)),
            }
        }
    }
}
