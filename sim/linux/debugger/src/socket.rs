//! The parent's side of a debugging session: a private place for the socket, and a relay to the standard streams.

use std::fs::Permissions;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use crate::{Output, Request, Target};

/// The interval at which the relay looks for the socket.
const CONNECT_INTERVAL: Duration = Duration::from_millis(20);

/// A directory that only this user can enter, because the socket in it shows a program's memory. Dropping removes it.
#[derive(Debug)]
pub struct Socket {
    directory: tempfile::TempDir,
    is_relayed: bool,
}

impl Socket {
    /// With `is_relayed`, the standard input and output of this process are connected to the socket once it exists.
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
        let address = SocketAddr::from_pathname(socket.path()).map_err(failed)?;
        if is_relayed {
            thread::spawn(move || relay(&address));
        }
        Ok(socket)
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("gdb")
    }

    pub fn request(&self, target: Target) -> Request {
        Request { target, output: Output::Gdb { socket: self.path(), is_relayed: self.is_relayed } }
    }
}

fn relay(address: &SocketAddr) -> io::Result<()> {
    let stream = loop {
        match UnixStream::connect_addr(address) {
            Ok(stream) => break stream,
            Err(_) => thread::sleep(CONNECT_INTERVAL),
        }
    };
    let replies = stream.try_clone()?;
    thread::spawn(move || forward(&replies, io::stdout()));
    forward(io::stdin(), &stream)?;
    stream.shutdown(Shutdown::Write)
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
