//! Describes an executable, checks it, and starts it as a traced process.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit};

use crate::error::{Error, Result};
use crate::raw;
use crate::tracee::Tracee;

pub(crate) const DAMAGED: &str = "it is a damaged ELF file, or not an executable one";

/// An executable, and everything that it can observe at its start.
#[derive(Clone, Debug)]
pub struct Program {
    /// The real file. The guest never sees this path, and `PATH` is not searched.
    pub path: PathBuf,
    /// The dynamic loader to use, in place of the real one at the path that the program names.
    pub loader: Option<PathBuf>,
    /// The arguments, beginning with the program's name.
    pub args: Vec<OsString>,
    /// The whole environment. The guest sees it sorted by name.
    pub env: Vec<(OsString, OsString)>,
    /// Determines `AT_RANDOM`, the steps of `rdtsc`, and the values of `rdrand`.
    pub seed: u64,
    /// The user and group id in the auxiliary vector.
    pub user: u32,
    /// The real CPU time that a thread may use between two stops.
    pub compute_limit: Duration,
    /// Whether `cpuid` is trapped, if the machine can do that. Tests turn it off to act as one that cannot.
    pub hides_cpu: bool,
}

impl Program {
    /// Describes a run without arguments or environment.
    pub fn new(path: impl Into<PathBuf>) -> Program {
        Program {
            path: path.into(),
            loader: None,
            args: vec!["program".into()],
            env: Vec::new(),
            seed: 0,
            user: 0,
            compute_limit: Duration::from_secs(10),
            hides_cpu: true,
        }
    }

    /// Returns the process, stopped before its first instruction, with `shared` as its standard output.
    pub(crate) fn start(&self, shared: File) -> Result<Tracee> {
        let file = self.open(self.loader.as_ref().unwrap_or(&self.path))?;
        let expected = file.metadata()?;
        let (name, args) =
            self.args.split_first().ok_or_else(|| self.error("its arguments lack its name"))?;
        if getrlimit(Resource::RLIMIT_STACK)?.1 < raw::STACK_LEN {
            return Err(self.error("it needs a stack of 8 MiB: raise `ulimit -Hs`"));
        }
        // Linux copies the path to the stack, where its length would move every address.
        let mut command = Command::new("/proc/self/fd/0");
        command.stdin(file).stdout(shared).current_dir("/");
        command.arg0(name).args(args).env_clear().envs(self.env.iter().cloned());
        let child = raw::spawn_traced(command).map_err(|error| match error.raw_os_error() {
            Some(libc::EPERM | libc::ENOSYS) => Error::NotPermitted(error),
            Some(libc::ENOENT) => self.error("its dynamic loader is missing, or /proc is"),
            _ => self.error(error),
        })?;
        let tracee = Tracee::adopt(child)?.ok_or_else(|| self.error(DAMAGED))?;
        // libc starts a shell in place of a file that Linux rejects.
        let actual = fs::metadata(tracee.proc_path("exe"))?;
        if (actual.dev(), actual.ino()) != (expected.dev(), expected.ino()) {
            return Err(self.error(DAMAGED));
        }
        Ok(tracee)
    }

    pub(crate) fn open(&self, path: &Path) -> Result<File> {
        // Opening a named pipe would block.
        if !fs::metadata(path).map_err(|error| self.error(error))?.is_file() {
            return Err(self.error("it is not a regular file"));
        }
        let file = File::open(path).map_err(|error| self.error(error))?;
        let mut header = Vec::new();
        (&file).take(20).read_to_end(&mut header).map_err(|error| self.error(error))?;
        Err(self.error(match header[..] {
            [b'#', b'!', ..] => {
                "it is a script: name its interpreter, or the program that it starts"
            }
            [0x7f, b'E', b'L', b'F', ..] if header.len() < 20 => DAMAGED,
            [0x7f, b'E', b'L', b'F', libc::ELFCLASS64, .., low, high]
                if u16::from_le_bytes([low, high]) == libc::EM_X86_64 =>
            {
                return Ok(file);
            }
            [0x7f, b'E', b'L', b'F', ..] => "it is built for an architecture other than x86-64",
            _ => "it is not an ELF executable",
        }))
    }

    pub(crate) fn error(&self, reason: impl ToString) -> Error {
        Error::Program { path: self.path.clone(), reason: reason.to_string() }
    }
}
