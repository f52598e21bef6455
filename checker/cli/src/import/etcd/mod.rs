//! Reads the report directory of etcd's robustness tests, which holds each client's operations and watches.
//!
//! `client-*/operations.json` holds a sequence of `{ClientId, Input, Call, Output, Return}` objects, and
//! `client-*/watch.json` a sequence of `{Request, Responses}` objects. Fields that reports omit are not checked: leases
//! of keys, create revisions, `more`, and versions in older reports. Reports store long values as hashes, so the hashes
//! are compared.
//!
//! Other entries (`server-*`, `history.html`, `traffic.json`) are ignored.

pub(crate) mod convert;
mod unknown;
pub(crate) mod wire;

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::Path;

use serde::de::DeserializeOwned;

use super::directory::{is_client, subdirectories};
use super::format::{About, Head, Importer, Opened};
use super::read::consistent;
use super::{Input, Recording, bad};
use convert::Report;
use mettle_checker::history::memory::{MOST_OBJECTS, too_many_objects};
use mettle_checker::history::{Limits, ReadError};

/// Estimated bytes of memory needed per byte of report text, including the text itself.
const TEXT_WEIGHT: u64 = 8;

/// The file and line of each record.
#[derive(Default)]
struct Places {
    files: Vec<String>,
    places: Vec<(u32, u64)>,
}

impl Places {
    /// Returns the file and line of the record at index `place`.
    fn of(&self, place: usize) -> Option<(String, u64)> {
        let (file, line) = self.places.get(place)?;
        Some((self.files[*file as usize].clone(), *line))
    }

    fn file(&mut self, name: String) {
        self.files.push(name);
    }

    /// Attributes all new records, up to a total of `records`, to `line` of the current file.
    fn note(&mut self, records: usize, line: u64) {
        self.places.resize(records, (self.files.len() as u32 - 1, line));
    }
}

pub(crate) struct Etcd;

impl Importer for Etcd {
    fn about(&self) -> About {
        About {
            name: "etcd",
            help: "A report directory of etcd's robustness tests",
            what: "a report directory of etcd's robustness tests (`client-*/operations.json`, `watch.json`), \
                   from 2023 to etcd 3.7",
            judged_as: "as `v1`, including lease grants, revokes and puts with a lease; fields that reports \
                        omit are not checked (leases of keys in responses, TTLs, create revisions, \
                        `more`, and versions in old reports)",
        }
    }

    fn detects(&self, head: &Head<'_>) -> bool {
        let begins =
            |rest: &str| rest.starts_with("\"ClientId\"") || rest.starts_with("\"Request\"");
        head.object().is_some_and(begins)
    }

    fn read(&self, from: Opened<'_>) -> Result<Recording, ReadError> {
        let cause = "is a single file, but an etcd robustness report is a directory";
        Err(bad(
            from.name,
            None,
            cause,
            "pass the directory that contains the client-* directories",
        ))
    }
}

/// Parses one robustness test client's `operations.json` (`told`) and `watch.json` (`watched`).
pub fn read_report(told: &[u8], watched: &[u8]) -> Result<Input, ReadError> {
    let (mut report, mut places) = (Report::default(), Places::default());
    operations(&mut report, &mut places, ("operations.json".as_ref(), told))?;
    watches(&mut report, &mut places, ("watch.json".as_ref(), watched))?;
    finish("the report", report, &places)?.into_input("the report")
}

/// Reads a report directory, which contains the `client-*` directories.
pub(super) fn read_directory(directory: &Path, limits: Limits) -> Result<Recording, ReadError> {
    let name = directory.display().to_string();
    let below = subdirectories(directory).map_err(|error| {
        bad(&name, None, format!("cannot be listed: {error}"), "check the path")
    })?;
    let mut left = limits.total_bytes.min(limits.memory_bytes / TEXT_WEIGHT);
    let (mut report, mut places) = (Report::default(), Places::default());
    for client in below.iter().filter(|path| is_client(path)) {
        let path = client.join("operations.json");
        operations(&mut report, &mut places, (&path, &content(&path, &mut left)?))?;
        let path = client.join("watch.json");
        watches(&mut report, &mut places, (&path, &content(&path, &mut left)?))?;
    }
    if report.len() == 0 {
        let cause = "contains no operations in any client directory";
        return Err(bad(&name, None, cause, "check that the report is complete"));
    }
    finish(&name, report, &places)
}

fn finish(name: &str, report: Report, places: &Places) -> Result<Recording, ReadError> {
    let place = |place| places.of(place).map(|(file, line)| (Some(file), line));
    let skipped = report.skipped;
    Ok(Recording::Etcd { history: consistent(name, report.history(), place)?, skipped })
}

type Content<'a> = (&'a Path, &'a [u8]);

fn operations(
    report: &mut Report,
    places: &mut Places,
    (path, bytes): Content<'_>,
) -> Result<(), ReadError> {
    places.file(path.display().to_string());
    objects((path, bytes), |line, wrong, at| {
        report.operation(line).map_err(wrong)?;
        places.note(report.len(), at);
        Ok(())
    })
}

fn watches(
    report: &mut Report,
    places: &mut Places,
    (path, bytes): Content<'_>,
) -> Result<(), ReadError> {
    places.file(path.display().to_string());
    objects((path, bytes), |watch, _, at| {
        report.watch(watch);
        places.note(report.len(), at);
        Ok(())
    })
}

/// Reads a file and deducts its size from the budget `left`. A missing file counts as empty.
fn content(path: &Path, left: &mut u64) -> Result<Vec<u8>, ReadError> {
    let name = path.display().to_string();
    let cannot = |error: std::io::Error| {
        bad(&name, None, format!("cannot be read: {error}"), "check the file and its permissions")
    };
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        file => file.map_err(cannot)?,
    };
    let mut bytes = Vec::new();
    let length = file.metadata().map_or(0, |metadata| metadata.len());
    if length <= *left {
        file.take(*left + 1).read_to_end(&mut bytes).map_err(cannot)?;
    }
    if length > *left || bytes.len() as u64 > *left {
        return Err(bad(
            &name,
            None,
            "is too large for the memory limit",
            "allow more memory (--memory)",
        ));
    }
    *left -= bytes.len() as u64;
    Ok(bytes)
}

/// Calls `with` for each JSON object in a file, passing the object, a constructor for errors at that location, and
/// the line number.
fn objects<T: DeserializeOwned>(
    (path, bytes): Content<'_>,
    mut with: impl FnMut(T, &dyn Fn(String) -> ReadError, u64) -> Result<(), ReadError>,
) -> Result<(), ReadError> {
    let name = path.display().to_string();
    if too_many_objects(bytes, MOST_OBJECTS) {
        return Err(bad(&name, None, "contains too many JSON objects", "split the recording"));
    }
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    let mut stream = serde_json::Deserializer::from_slice(bytes).into_iter::<T>();
    let (mut line, mut counted) = (1, 0);
    loop {
        let blank = |byte: &&u8| byte.is_ascii_whitespace();
        let from = stream.byte_offset();
        let begins = from + bytes[from..].iter().take_while(blank).count();
        let lines = bytes[counted..begins].split(|byte| *byte == b'\n').count() - 1;
        line += lines as u64;
        counted = begins;
        let Some(object) = stream.next() else { return Ok(()) };
        let wrong = |cause: String| {
            bad(&name, Some(line), cause, "expected the JSON objects of an etcd robustness report")
        };
        let object = object.map_err(|error| {
            let mut wrong = wrong(error.to_string());
            wrong.line = Some(error.line() as u64);
            wrong
        })?;
        with(object, &wrong, line)?;
    }
}
