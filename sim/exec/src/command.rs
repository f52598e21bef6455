//! Describes a program to start.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bytes::Bytes;
use mettle_kernel::{Call, Event, Outcome};
use mettle_ptrace::Program;

use crate::channel::Channel;

/// An executable, with everything that it finds on its machine.
///
/// Its callbacks run under the kernel's lock. They may use the world's handles, but not `Machines` or a `Process`.
#[must_use]
pub struct Command {
    pub(crate) program: Program,
    pub(crate) files: BTreeMap<String, Bytes>,
    pub(crate) libraries: Vec<PathBuf>,
    pub(crate) on_line: Box<dyn FnMut(&str)>,
    pub(crate) on_event: Box<dyn FnMut(Event)>,
    pub(crate) channel: Option<Channel>,
}

impl Command {
    /// Describes a run with an empty environment. `PATH` is not searched, and the program does not see its own path.
    pub fn new(program: impl Into<PathBuf>) -> Command {
        Command {
            program: Program::new(program),
            files: BTreeMap::new(),
            libraries: Vec::new(),
            on_line: Box::new(|_| {}),
            on_event: Box::new(|_| {}),
            channel: None,
        }
    }

    /// Sets `argv[0]`, which is `program` by default.
    pub fn name(mut self, name: &str) -> Command {
        self.program.args[0] = name.into();
        self
    }

    /// Adds arguments.
    pub fn args(mut self, args: impl IntoIterator<Item = impl Into<String>>) -> Command {
        self.program.args.extend(args.into_iter().map(|arg| arg.into().into()));
        self
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: &str, value: &str) -> Command {
        self.program.env.push((name.into(), value.into()));
        self
    }

    /// Adds a read-only file, at an absolute path outside `/data`, `/dev` and the temporary directories.
    pub fn file(mut self, path: &str, contents: impl Into<Bytes>) -> Command {
        self.files.insert(path.to_owned(), contents.into());
        self
    }

    /// Adds a real directory, whose shared libraries the program finds in place of the system's.
    pub fn libraries(mut self, directory: impl Into<PathBuf>) -> Command {
        self.libraries.push(directory.into());
        self
    }

    /// Receives each line of standard output and error. Lines are split at 16 KiB, and may have control characters.
    pub fn on_line(self, receive: impl FnMut(&str) + 'static) -> Command {
        Command { on_line: Box::new(receive), ..self }
    }

    /// Serves the system call `number` with `receive`. The program's handler of `signal` must make that call once and
    /// no other. It runs at `Process::inspect`, and on the last thread to run before an escape or a fatal signal.
    pub fn channel(
        self,
        number: i64,
        signal: i32,
        receive: impl FnMut(Call) -> Outcome + 'static,
    ) -> Command {
        let channel =
            Channel { number, signal, receive: Box::new(receive), threads: BTreeMap::new() };
        Command { channel: Some(channel), ..self }
    }

    /// Receives the events at which a fault can aim.
    pub fn on_event(self, receive: impl FnMut(Event) + 'static) -> Command {
        Command { on_event: Box::new(receive), ..self }
    }
}
