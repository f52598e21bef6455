//! The parent's side of a debugging session: a private place for the socket, and a relay to the standard streams.

use std::fs::{self, DirBuilder};
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use crate::{Output, Request, Target};

/// How many names are tried for the directory. An interrupted replay leaves its own behind.
const ATTEMPTS: u32 = 100;
/// The interval at which the relay looks for the socket.
const CONNECT_INTERVAL: Duration = Duration::from_millis(20);

/// A directory that only this user can enter, because the socket in it shows a program's memory. Dropping removes it.
#[derive(Debug)]
pub struct Socket {
    directory: PathBuf,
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
        let mut attempt = 0;
        let directory = loop {
            let directory = parent.join(format!("mettle-{}-{attempt}", std::process::id()));
            match DirBuilder::new().mode(0o700).create(&directory) {
                Ok(()) => break directory,
                Err(error)
                    if error.kind() == io::ErrorKind::AlreadyExists && attempt < ATTEMPTS =>
                {
                    attempt += 1;
                }
                Err(error) => return Err(failed(error)),
            }
        };
        let socket = Socket { directory, is_relayed };
        let address = SocketAddr::from_pathname(socket.path()).map_err(failed)?;
        if is_relayed {
            thread::spawn(move || relay(&address));
        }
        Ok(socket)
    }

    fn path(&self) -> PathBuf {
        self.directory.join("gdb")
    }

    pub fn request(&self, target: Target) -> Request {
        Request { target, output: Output::Gdb { socket: self.path(), is_relayed: self.is_relayed } }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let _ = fs::remove_file(self.path());
        let _ = fs::remove_dir(&self.directory);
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
