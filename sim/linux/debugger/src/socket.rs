//! The parent's side of a debugging session: a private place for the sockets, and a relay that outlasts each replay.

use std::fs::Permissions;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use crate::{Output, Request, Target};

/// The files beside gdb's socket: the socket that each replay connects to, and the note that one leaves for the next.
pub(crate) const RUN_SOCKET: &str = "run";
pub(crate) const TRAVEL_NOTE: &str = "travel";

/// A directory that only this user can enter, because the socket in it shows a program's memory. Dropping removes it.
#[derive(Debug)]
pub struct Socket {
    directory: tempfile::TempDir,
    is_relayed: bool,
}

impl Socket {
    /// With `is_relayed`, the standard input and output of this process take the place of the socket.
    pub fn reserve(is_relayed: bool) -> io::Result<Socket> {
        let parent = std::path::absolute(std::env::temp_dir())?;
        let failed = |error: io::Error| {
            let reason = format!("cannot create gdb's socket in {}: {error}", parent.display());
            io::Error::new(error.kind(), reason + "; set TMPDIR to another directory")
        };
        let mut builder = tempfile::Builder::new();
        builder.prefix("mettle-").permissions(Permissions::from_mode(0o700));
        let directory = builder.tempdir_in(&parent).map_err(failed)?;
        let socket = Socket { directory, is_relayed };
        let runs = UnixListener::bind(socket.path().with_file_name(RUN_SOCKET)).map_err(failed)?;
        let gdb =
            (!is_relayed).then(|| UnixListener::bind(socket.path())).transpose().map_err(failed)?;
        thread::spawn(move || relay(&runs, gdb));
        Ok(socket)
    }

    /// Repeats a replay for as long as gdb goes back in time, and returns the result of the last.
    pub fn replay<T>(&self, mut run: impl FnMut() -> T) -> T {
        loop {
            let result = run();
            if !self.path().with_file_name(TRAVEL_NOTE).exists() {
                return result;
            }
        }
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("gdb")
    }

    pub fn request(&self, target: Target) -> Request {
        Request { target, output: Output::Gdb { socket: self.path(), is_relayed: self.is_relayed } }
    }
}

/// Where gdb's input goes.
struct CurrentRun {
    stream: UnixStream,
    has_gdb_left: bool,
}

struct ToRun(Arc<Mutex<CurrentRun>>);

impl ToRun {
    fn with(&self, change: impl FnOnce(&mut CurrentRun)) {
        let run = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        change(run);
        if run.has_gdb_left {
            let _ = run.stream.shutdown(Shutdown::Write);
        }
    }
}

impl Write for ToRun {
    /// Between two replays, gdb awaits a stop and sends at most an interrupt, which is dropped.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.with(|run| _ = run.stream.write_all(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Connects gdb to each replay in turn. Without a listener, gdb has the standard streams.
fn relay(runs: &UnixListener, gdb: Option<UnixListener>) -> io::Result<()> {
    let mut stream = runs.accept()?.0;
    let (input, mut output): (Box<dyn Read + Send>, Box<dyn Write>) = match gdb {
        Some(listener) => listener
            .accept()
            .and_then(|(it, _)| Ok((Box::new(it.try_clone()?) as _, Box::new(it) as _)))?,
        None => (Box::new(io::stdin()), Box::new(io::stdout())),
    };
    let current =
        Arc::new(Mutex::new(CurrentRun { stream: stream.try_clone()?, has_gdb_left: false }));
    let (mut to_run, current) = (ToRun(current.clone()), ToRun(current));
    thread::spawn(move || {
        let _ = forward(input, &mut to_run);
        to_run.with(|run| run.has_gdb_left = true);
    });
    loop {
        let _ = forward(&stream, &mut output);
        stream = runs.accept()?.0;
        let next = stream.try_clone()?;
        current.with(|run| run.stream = next);
    }
}

/// Unlike `io::copy`, it flushes: gdb's packets do not end with a newline.
fn forward(mut from: impl Read, mut to: impl Write) -> io::Result<()> {
    let mut buffer = [0; 4096];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            len => to.write_all(&buffer[..len]).and_then(|()| to.flush())?,
        }
    }
}
