//! A buffered connection to gdb. `gdbstub` writes one byte at a time.

use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::os::unix::net::UnixStream;

pub(super) struct Connection {
    input: BufReader<UnixStream>,
    output: Vec<u8>,
    /// Whether the output is dropped, because gdb has had it from an earlier replay.
    pub(super) is_muted: bool,
}

impl Connection {
    pub(super) fn new(stream: UnixStream) -> Connection {
        Connection { input: BufReader::new(stream), output: Vec::new(), is_muted: false }
    }

    pub(super) fn read(&mut self) -> io::Result<u8> {
        gdbstub::conn::Connection::flush(self)?;
        let mut byte = [0];
        self.input.read_exact(&mut byte).map(|()| byte[0])
    }

    /// Returns whether a read would return at once.
    pub(super) fn has_input(&mut self) -> bool {
        let polled = gdbstub::conn::Connection::flush(self)
            .and_then(|()| self.input.get_ref().set_nonblocking(true))
            .and_then(|()| self.input.fill_buf().map(drop));
        let is_waiting = polled.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        self.input.get_ref().set_nonblocking(false).is_err() || !is_waiting
    }
}

impl gdbstub::conn::Connection for Connection {
    type Error = io::Error;

    fn write(&mut self, byte: u8) -> io::Result<()> {
        self.output.extend((!self.is_muted).then_some(byte));
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.input.get_ref().write_all(&std::mem::take(&mut self.output))
    }
}
