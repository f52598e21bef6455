//! Describes an executable that a host runs as a process of its own.

use std::collections::BTreeMap;
use std::path::PathBuf;

use mettle_kernel::Root;

/// An unmodified x86-64 Linux executable or a script, with everything that it finds on its machine.
///
/// It runs under ptrace, and is trusted: the simulator is not a sandbox.
#[must_use]
#[derive(Clone, Debug)]
#[cfg_attr(not(target_arch = "x86_64"), allow(dead_code, reason = "nothing can run it"))]
pub struct Command {
    pub(crate) program: PathBuf,
    pub(crate) args: Vec<String>,
    pub(crate) env: BTreeMap<String, String>,
    pub(crate) files: BTreeMap<String, Vec<u8>>,
    pub(crate) libraries: Vec<PathBuf>,
    pub(crate) mounts: BTreeMap<String, PathBuf>,
    pub(crate) user: u32,
    pub(crate) group: Option<u32>,
    pub(crate) root: Option<Root>,
    pub(crate) is_inside: bool,
    pub(crate) reads_requests: bool,
}

impl Command {
    /// Describes a run with an empty environment. A name without a slash is searched in the test's `PATH`.
    pub fn new(program: impl Into<PathBuf>) -> Command {
        Command {
            program: program.into(),
            args: Vec::new(),
            env: BTreeMap::new(),
            files: BTreeMap::new(),
            libraries: Vec::new(),
            mounts: BTreeMap::new(),
            user: 0,
            group: None,
            root: None,
            is_inside: false,
            reads_requests: false,
        }
    }

    /// Describes a run of a program among the command's own [mounts](Command::mount) and files. A name without a slash
    /// is searched in the command's `PATH`.
    pub fn inside(program: &str) -> Command {
        Command { is_inside: true, ..Command::new(program) }
    }

    /// Replaces the program by a shell that runs `script`. All that it prints becomes answers.
    #[doc(hidden)]
    pub fn shell(self, script: &str) -> Command {
        let args = vec!["-c".to_owned(), format!("exec 2>&1 </dev/null\n{script}")];
        Command { program: "sh".into(), args, is_inside: true, reads_requests: true, ..self }
    }

    /// Adds an argument.
    pub fn arg(self, arg: impl ToString) -> Command {
        self.args([arg])
    }

    /// Adds several arguments.
    pub fn args(mut self, args: impl IntoIterator<Item = impl ToString>) -> Command {
        self.args.extend(args.into_iter().map(|arg| arg.to_string()));
        self
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: &str, value: impl ToString) -> Command {
        self.env.insert(name.to_owned(), value.to_string());
        self
    }

    /// Adds a file, at an absolute path outside `/dev`. It is read-only, except in `/etc`, where each start restores
    /// it, and in `/data`: there it is copied to the disk at the first start, and after a wipe.
    pub fn file(mut self, path: &str, contents: impl Into<Vec<u8>>) -> Command {
        self.files.insert(path.to_owned(), contents.into());
        self
    }

    /// Like [`Command::file`], for a real file or directory. The report has a hash of each file that was read.
    pub fn mount(mut self, path: &str, real: impl Into<PathBuf>) -> Command {
        self.mounts.insert(path.to_owned(), real.into());
        self
    }

    /// Sets the id of the user and the group, which own `/data`. The default is root.
    pub fn user(self, id: u32) -> Command {
        Command { user: id, ..self }
    }

    /// Makes the root writable, and sets the group if that is not the user's.
    #[doc(hidden)]
    pub fn in_root(self, root: Root, group: Option<u32>) -> Command {
        Command { root: Some(root), group, ..self }
    }

    /// Adds a real directory, whose shared libraries the program finds in place of the system's.
    pub fn libraries(mut self, directory: impl Into<PathBuf>) -> Command {
        self.libraries.push(directory.into());
        self
    }
}

/// Answers the requests of an [isolated](crate::isolated) process.
pub(crate) type Server = Box<dyn FnMut(&[u8]) -> Vec<u8> + Send>;

/// What the traced processes of a run depend on.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Executables {
    /// The XXH3-128 hash of each real file that they have read, in hex.
    pub hashes: BTreeMap<PathBuf, String>,
    /// The names in each real directory that they have listed.
    pub listings: BTreeMap<PathBuf, Vec<String>>,
    /// The files of Python's bytecode that were valid for their sources.
    pub valid_bytecode: Vec<PathBuf>,
    /// False if they have generated code, from which this machine cannot hide its CPU.
    pub fixes_cpu: bool,
}
