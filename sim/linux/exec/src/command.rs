//! Describes a program to start.

use std::path::PathBuf;

use bytes::Bytes;
use mettle_kernel::{Call, Event, Notice, Outcome, Root};
use mettle_ptrace::Program;

use crate::channel::Channel;
use crate::view::Supplies;

/// How a run goes on where the simulation is incomplete.
#[derive(Default)]
pub(crate) struct Tolerance {
    pub(crate) survives_escapes: bool,
    pub(crate) delays: Vec<[u64; 2]>,
    /// `None` unless the run is repeated after a counting loop.
    pub(crate) loops: Option<Vec<[u64; 2]>>,
}

/// An executable, with everything that it finds on its machine.
///
/// Its callbacks run under the kernel's lock. They may use the world's handles, but not `Machines` or a `Process`.
#[must_use]
pub struct Command {
    pub(crate) program: Program,
    /// The id of its group, if that is not the user's.
    pub(crate) group: Option<u32>,
    /// Where the simulated machine has the program, if that is not the usual place.
    pub(crate) path: Option<String>,
    /// Whether the program is among the files of the simulated machine, and not a real path.
    pub(crate) is_inside: bool,
    pub(crate) supplies: Supplies,
    pub(crate) reads_requests: bool,
    pub(crate) tolerance: Tolerance,
    pub(crate) on_notice: Box<dyn FnMut(Notice<'_>)>,
    pub(crate) on_line: Box<dyn FnMut(&str)>,
    pub(crate) on_event: Box<dyn FnMut(Event)>,
    pub(crate) channel: Option<Channel>,
}

impl Command {
    /// Describes a run with an empty environment. `PATH` is not searched. The program finds itself in `/usr/local/bin`.
    pub fn new(program: impl Into<PathBuf>) -> Command {
        Command {
            program: Program::new(program),
            group: None,
            path: None,
            is_inside: false,
            supplies: Supplies::default(),
            reads_requests: false,
            tolerance: Tolerance::default(),
            on_notice: Box::new(|_| {}),
            on_line: Box::new(|_| {}),
            on_event: Box::new(|_| {}),
            channel: None,
        }
    }

    /// Describes a run of a program that the simulated machine has. A name without a slash is searched in its `PATH`.
    pub fn inside(program: &str) -> Command {
        Command { is_inside: true, ..Command::new(program) }
    }

    /// Lets the program find itself at this path, unless the machine cannot have a file there.
    pub fn path(self, path: String) -> Command {
        Command { path: Some(path), ..self }
    }

    /// Sets the user and group id, which is 0 by default. That user owns the disk.
    pub fn user(mut self, id: u32) -> Command {
        self.program.user = id;
        self
    }

    /// Sets another group id than that of the user.
    pub fn group(self, id: Option<u32>) -> Command {
        Command { group: id, ..self }
    }

    pub(crate) fn ids(&self) -> [u32; 2] {
        [self.program.user, self.group.unwrap_or(self.program.user)]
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

    /// Adds a file, at an absolute path outside `/dev`. One in `/data` is copied to a disk that is empty. One in `/etc`
    /// can be rewritten, and is restored at each start. Any other is read-only.
    pub fn file(mut self, path: &str, contents: impl Into<Bytes>) -> Command {
        self.supplies.files.insert(path.to_owned(), contents.into());
        self
    }

    /// Like [`Command::file`], for a real file or directory.
    pub fn mount(mut self, path: &str, real: impl Into<PathBuf>) -> Command {
        self.supplies.mounts.insert(path.to_owned(), real.into());
        self
    }

    /// Mounts a real file or directory at its own path, if it exists and the machine can have it there.
    pub fn readable(mut self, real: impl Into<PathBuf>) -> Command {
        self.supplies.readable.push(real.into());
        self
    }

    /// Makes the root writable, with the files of an image or else the usual ones.
    pub fn root(mut self, root: Root) -> Command {
        self.supplies.root = Some(root);
        self
    }

    /// Adds a device, whose lines are [assertions](Notice::Assertion).
    pub fn assertions(mut self, path: &str) -> Command {
        self.supplies.assertions.push(path.to_owned());
        self
    }

    /// Makes the standard input a pipe for `Kernel::send_request`, and the lines of the output [answers](Notice::Answer).
    pub fn reads_requests(self) -> Command {
        Command { reads_requests: true, ..self }
    }

    /// Makes a call that is not simulated fail with ENOSYS and give a [notice](Notice::Escape), instead of ending.
    pub fn survives_escapes(mut self) -> Command {
        self.tolerance.survives_escapes = true;
        self
    }

    /// Makes a thread sleep for 50 ms before each computation at which an equal run got [stuck](Notice::Stuck).
    ///
    /// A loop whose state never repeats cannot be preempted repeatably. But if the other threads run first, it need not wait.
    pub fn delays(mut self, places: Vec<[u64; 2]>) -> Command {
        self.tolerance.delays = places;
        self
    }

    /// Preempts threads in the [counting loops](Notice::CountingLoop) that equal runs have met, and ends at a new one.
    pub fn counting_loops(mut self, loops: Vec<[u64; 2]>) -> Command {
        self.tolerance.loops = Some(loops);
        self
    }

    /// Receives the notices of all processes of the host.
    pub fn on_notice(self, receive: impl FnMut(Notice<'_>) + 'static) -> Command {
        Command { on_notice: Box::new(receive), ..self }
    }

    /// Adds a real directory, whose shared libraries the program finds in place of the system's.
    pub fn libraries(mut self, directory: impl Into<PathBuf>) -> Command {
        self.supplies.libraries.push(directory.into());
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
        let channel = Channel { number, signal, receive: Box::new(receive) };
        Command { channel: Some(channel), ..self }
    }

    /// Receives the events at which a fault can aim.
    pub fn on_event(self, receive: impl FnMut(Event) + 'static) -> Command {
        Command { on_event: Box::new(receive), ..self }
    }
}
