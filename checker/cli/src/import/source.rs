//! Input sources: a directory, a file, standard input or a named pipe. A stream is opened only once, and its first
//! bytes can be inspected without consuming them.

use std::fs::File;
use std::io::{self, BufReader, Chain, Cursor, Read};
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use super::bad;
use mettle_checker::history::ReadError;

/// Number of leading bytes inspected to detect the format.
const HEAD_BYTES: usize = 64 << 10;
/// How long to wait for a writer to open a named pipe.
const PIPE_WAIT: Duration = Duration::from_secs(5);

/// What an input path refers to.
pub(super) enum Source {
    Directory,
    Stream(Stream),
}

/// A byte stream whose first bytes are buffered for format detection.
pub(super) struct Stream {
    head: Vec<u8>,
    rest: Box<dyn Read>,
    /// The length of the stream, if it is known.
    length: Option<u64>,
}

/// A reader over the buffered head followed by the rest of the stream.
pub(super) type Whole = BufReader<Chain<Cursor<Vec<u8>>, Box<dyn Read>>>;

impl Source {
    /// Opens a path; `-` is standard input.
    pub(super) fn open(path: &Path) -> Result<Self, ReadError> {
        let name = path.display().to_string();
        if path.as_os_str() == "-" {
            return Stream::new(&name, Box::new(io::stdin()), None).map(Source::Stream);
        }
        let cannot = |error: io::Error| {
            bad(&name, None, format!("cannot be opened: {error}"), "check the path")
        };
        let metadata = std::fs::metadata(path).map_err(cannot)?;
        if metadata.is_dir() {
            return Ok(Source::Directory);
        }
        let file = if is_pipe(&metadata) {
            open_pipe(path).ok_or_else(|| {
                let cause = format!("no process opened this pipe for writing within {PIPE_WAIT:?}");
                bad(&name, None, cause, "start the writer first")
            })?
        } else {
            File::open(path)
        };
        let file = file.map_err(cannot)?;
        let length = metadata.is_file().then_some(metadata.len());
        Stream::new(&name, Box::new(file), length).map(Source::Stream)
    }
}

impl Stream {
    pub(super) fn new(
        name: &str,
        mut rest: Box<dyn Read>,
        length: Option<u64>,
    ) -> Result<Self, ReadError> {
        let mut head = Vec::new();
        (&mut rest).take(HEAD_BYTES as u64).read_to_end(&mut head).map_err(|error| {
            bad(name, None, format!("cannot be read: {error}"), "check the disk and the file")
        })?;
        Ok(Stream { head, rest, length })
    }

    /// Returns the buffered first bytes, which are the entire stream if it is short.
    pub(super) fn head(&self) -> &[u8] {
        &self.head
    }

    /// Returns a reader over the entire stream.
    pub(super) fn whole(self) -> Whole {
        BufReader::with_capacity(1 << 20, Cursor::new(self.head).chain(self.rest))
    }

    /// Extends the head to at most `most` bytes, to detect a format that follows a long preamble.
    pub(super) fn widen(&mut self, name: &str, most: u64) -> Result<(), ReadError> {
        let more = most.saturating_sub(self.head.len() as u64);
        (&mut self.rest).take(more).read_to_end(&mut self.head).map(drop).map_err(|error| {
            bad(name, None, format!("cannot be read: {error}"), "check the disk and the file")
        })
    }

    /// Converts CR to LF if the head uses bare CR line endings.
    pub(super) fn with_line_feeds(self) -> Stream {
        if self.head.contains(&b'\n') || !self.head.contains(&b'\r') {
            return self;
        }
        let length = self.length;
        Stream { head: Vec::new(), rest: Box::new(LineFeeds(self.whole())), length }
    }

    /// Reads the entire stream, or fails if it is longer than `most` bytes.
    pub(super) fn bytes(self, name: &str, most: u64) -> Result<Vec<u8>, ReadError> {
        let long = || {
            let remedy = "split the recording, or allow more memory (--memory)";
            bad(name, None, format!("exceeds the size limit of {most} bytes"), remedy)
        };
        if self.length.is_some_and(|length| length > most) {
            return Err(long());
        }
        let mut bytes = Vec::new();
        self.whole().take(most + 1).read_to_end(&mut bytes).map_err(|error| {
            bad(name, None, format!("cannot be read: {error}"), "check the disk and the file")
        })?;
        if bytes.len() as u64 > most {
            return Err(long());
        }
        Ok(bytes)
    }
}

/// Reads each carriage return as a line feed.
struct LineFeeds(Whole);

impl Read for LineFeeds {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read(buffer)?;
        buffer[..read].iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        Ok(read)
    }
}

#[cfg(unix)]
fn is_pipe(metadata: &std::fs::Metadata) -> bool {
    std::os::unix::fs::FileTypeExt::is_fifo(&metadata.file_type())
}

#[cfg(not(unix))]
fn is_pipe(_: &std::fs::Metadata) -> bool {
    false
}

#[expect(
    clippy::disallowed_methods,
    reason = "the thread only opens a file and cannot affect a verdict"
)]
/// Opens a named pipe on a separate thread, because opening blocks until there is a writer. Returns `None` on timeout.
fn open_pipe(path: &Path) -> Option<io::Result<File>> {
    let (sender, opened) = mpsc::channel();
    let path = path.to_owned();
    std::thread::spawn(move || sender.send(File::open(path)));
    opened.recv_timeout(PIPE_WAIT).ok()
}
