//! Reads a history from a path or stream, in a given or detected format.

use std::io::Read;
use std::path::Path;

use mettle_checker::assumptions;
use mettle_checker::history::{History, Limits, ReadError, read_stream};

use super::directory::{RunDirectory, runs};
use super::format::{Format, Opened, text_limit};
use super::source::{Source, Stream};
use super::{Input, NO_HISTORY, Recording, bad, etcd};
use crate::log::Settings;
use mettle_checker::context::Context;

/// Reads a history in `format`, or detects the format if that is `None`. The path `-` is standard input, and a
/// directory must contain exactly one history. Rejects an etcd history that is malformed according to
/// [`assumptions`](mettle_checker::assumptions).
pub fn open(
    path: &Path,
    format: Option<Format>,
    limits: Limits,
    settings: &Settings,
) -> Result<Recording, ReadError> {
    open_with_context(path, format, limits, settings).map(|(recording, _)| recording)
}

/// Like [`open`], and also returns the context in the header line of a simulator's history.
pub fn open_with_context(
    path: &Path,
    format: Option<Format>,
    limits: Limits,
    settings: &Settings,
) -> Result<(Recording, Option<Context>), ReadError> {
    let name = path.display().to_string();
    if let Source::Stream(mut stream) = Source::open(path)? {
        let context = context(&name, &mut stream)?;
        return Ok((content(Opened { name: &name, stream, limits, settings }, format)?, context));
    }
    match &runs(path, format)?[..] {
        [RunDirectory { file: Some((file, format)), .. }] => {
            open_with_context(file, Some(*format), limits, settings)
        }
        [RunDirectory { directory, .. }] => Ok((etcd::read_directory(directory, limits)?, None)),
        all => {
            let cause =
                format!("contains {} reports, such as {}", all.len(), all[0].directory.display());
            Err(bad(&name, None, cause, "pass one of them"))
        }
    }
}

/// Like [`open`], but reads from any reader. `name` is used in error messages.
pub fn open_from(
    name: &str,
    from: Box<dyn Read>,
    format: Option<Format>,
    limits: Limits,
    settings: &Settings,
) -> Result<Recording, ReadError> {
    content(Opened { name, stream: Stream::new(name, from, None)?, limits, settings }, format)
}

/// Like [`open`] with default settings, for the histories that an [`Input`] can hold.
pub fn read(path: &Path, format: Option<Format>, limits: Limits) -> Result<Input, ReadError> {
    open(path, format, limits, &Settings::default())?.into_input(&path.display().to_string())
}

/// Like [`read`], but reads from any reader. `name` is used in error messages.
pub fn read_from(
    name: &str,
    from: Box<dyn Read>,
    format: Option<Format>,
    limits: Limits,
) -> Result<Input, ReadError> {
    open_from(name, from, format, limits, &Settings::default())?.into_input(name)
}

/// Reads the context, if the stream begins with a header line that has one.
fn context(name: &str, stream: &mut Stream) -> Result<Option<Context>, ReadError> {
    const KEY: &[u8] = b"\"run_context\":";
    const LINE_BYTES_MAX: u64 = 64 << 20;
    fn first_line(head: &[u8]) -> &[u8] {
        let text = head.strip_prefix("\u{feff}".as_bytes()).unwrap_or(head).trim_ascii_start();
        text.split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default()
    }
    let line = first_line(stream.head());
    if !line.starts_with(b"{") || !line.windows(KEY.len()).any(|it| it == KEY) {
        return Ok(None);
    }
    stream.widen(name, LINE_BYTES_MAX)?;
    Context::from_header(first_line(stream.head())).map_err(|error| {
        bad(
            name,
            Some(1),
            format!("invalid `run_context`: {error}"),
            "use the unmodified history of a report",
        )
    })
}

fn content(mut from: Opened<'_>, format: Option<Format>) -> Result<Recording, ReadError> {
    let (name, head) = (from.name, from.stream.head());
    let refuse = |cause, remedy| Err(bad(name, None, cause, remedy));
    if head.starts_with(b"\xff\xfe") || head.starts_with(b"\xfe\xff") {
        return refuse("is UTF-16", "save it as UTF-8");
    }
    if let Some(format) = format.or_else(|| Format::detect(head)) {
        return format.0.read(from);
    }
    if is_compressed(head) {
        return refuse("is compressed", "decompress it first, or pipe the decompressed data to -");
    }
    if head.contains(&0) {
        return refuse("is binary data in an unknown format", NO_HISTORY);
    }
    from.stream.widen(name, text_limit(from.limits))?;
    match Format::detect(from.stream.head()) {
        Some(format) => format.0.read(from),
        None if from.stream.head().trim_ascii().is_empty() => {
            refuse("is empty", "check that the history was recorded")
        }
        None => {
            let known = Format::all().map(|it| format!("{} ({})", it.name(), it.about().help));
            let known = known.collect::<Vec<_>>().join(", ");
            let cause = format!("the format is not recognised; known formats are {known}");
            Err(bad(name, None, cause, "select one with --format to see where parsing fails"))
        }
    }
}

/// Reads Mettle's own history format, in JSON or binary encoding.
pub(super) fn own(from: Opened<'_>) -> Result<Recording, ReadError> {
    let Opened { name, stream, limits, .. } = from;
    let (history, lines) = read_stream(name.to_owned(), stream.whole(), limits)?;
    let line = |place| lines.line(place).map(|line| (None, line));
    Ok(Recording::Etcd { history: consistent(name, history, line)?, skipped: 0 })
}

/// Rejects a history that violates the checker's input assumptions. The error names the offending file and line.
pub(super) fn consistent(
    name: &str,
    history: History,
    place: impl Fn(usize) -> Option<(Option<String>, u64)>,
) -> Result<History, ReadError> {
    match assumptions(&history) {
        Ok(()) => Ok(history),
        Err(contradiction) => {
            let mut cause = format!("{}: {}", contradiction.what, contradiction.cause);
            let (file, line) = place(contradiction.place).unzip();
            if line.is_none() {
                cause = format!("record {}, {cause}", contradiction.place + 1);
            }
            Err(ReadError {
                file: file.flatten().unwrap_or_else(|| name.to_owned()),
                line,
                cause,
                remedy: contradiction.remedy.to_owned(),
            })
        }
    }
}

/// Returns whether `head` starts with the magic bytes of gzip, zstd, bzip2, xz or zip.
fn is_compressed(head: &[u8]) -> bool {
    const MARKS: [&[u8]; 5] =
        [b"\x1f\x8b", b"\x28\xb5\x2f\xfd", b"BZh", b"\xfd7zXZ\0", b"PK\x03\x04"];
    MARKS.iter().any(|mark| head.starts_with(mark))
}
