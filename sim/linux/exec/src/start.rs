//! Loads programs: the first one of a host, and those of `exec`.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::Path;

use mettle_kernel::{Call, Contents, Event, Executable, Failure, Outcome, Provided, Sink, Sys};
use mettle_ptrace::{Error, Guest, Program};
use mettle_world::disk::Access;

use crate::coverage;
use crate::failure::describe;
use crate::view::View;

/// Serves the kernel before a host has a guest. Nothing waits, maps or prints by then.
pub(crate) struct Loader<'a>(pub(crate) &'a View);

impl mettle_kernel::Guest for Loader<'_> {
    fn suspend(&self, _: &mut Sys<'_>) {
        unreachable!("finding a program never waits");
    }

    fn forward(&self, _: Call) -> Outcome {
        unreachable!("there is no memory yet");
    }

    fn map(&self, _: Call, _: &File, _: bool) -> Outcome {
        unreachable!("there is no memory yet");
    }

    fn print(&self, _: &Sys<'_>, _: Sink, _: &[u8]) {}

    fn report(&self, _: &Sys<'_>, _: Event) {}

    fn provide(&self, path: &str) -> Outcome<Provided> {
        self.0.provide(path)
    }

    fn access(&self, path: &str) -> Option<Access> {
        self.0.access(path)
    }

    fn read(&self, path: &str) -> Outcome<Contents> {
        self.0.read(path)
    }
}

pub(crate) fn is_script(real: &Path) -> bool {
    let mut start = [0; 2];
    real.is_file()
        && File::open(real).and_then(|mut it| it.read_exact(&mut start)).is_ok()
        && start == *b"#!"
}

/// Starts a guest, and records the real files that Linux has loaded for it.
pub(crate) fn spawn(program: &Program, view: &View) -> Result<Guest, Error> {
    let guest = Guest::spawn(program)?;
    guest.mapped_files()?.iter().try_for_each(|path| view.used.read(path).map(drop))?;
    coverage::on_start(&guest, program, view)?;
    Ok(guest)
}

pub(crate) fn load(
    executable: &Executable,
    seed: u64,
    user: u32,
    view: &View,
) -> Result<Guest, Error> {
    let path_of = |file: &File| format!("/proc/self/fd/{}", file.as_raw_fd());
    let mut program = Program::new(path_of(&executable.file));
    program.loader = executable.loader.as_deref().map(|loader| path_of(loader).into());
    let variables = executable.env.iter().filter_map(|text| {
        let at = text.iter().position(|byte| *byte == b'=').filter(|at| *at > 0)?;
        Some((OsString::from_vec(text[..at].into()), OsString::from_vec(text[at + 1..].into())))
    });
    program.args = executable.args.iter().cloned().map(OsString::from_vec).collect();
    (program.env, program.seed, program.user) = (variables.collect(), seed, user);
    spawn(&program, view)
}

/// Loads the first program of a host from the simulated machine. The error says why that fails.
pub(crate) fn load_inside(
    sys: &mut Sys,
    name: &str,
    program: &Program,
    view: &View,
) -> Result<Guest, String> {
    let args: Vec<Vec<u8>> = program.args.iter().map(|it| it.as_bytes().into()).collect();
    let env: Vec<Vec<u8>> = program
        .env
        .iter()
        .map(|(name, value)| [name.as_bytes(), value.as_bytes()].join(&b'='))
        .collect();
    let directories = program
        .env
        .iter()
        .rfind(|it| it.0 == "PATH")
        .map(|it| it.1.to_string_lossy())
        .unwrap_or_default();
    let searched = directories.split_terminator(':').map(|it| format!("{it}/{name}"));
    let paths = if name.contains('/') { vec![name.to_owned()] } else { searched.collect() };
    for path in paths {
        let executable = match sys.executable_at(&path, [args.clone(), env.clone()]) {
            Err(Failure::Errno(libc::ENOENT | libc::ENOTDIR)) if view.provide(&path).is_err() => {
                continue;
            }
            Err(Failure::Errno(libc::ENOENT)) => {
                return Err(
                    "the simulated machine lacks its dynamic loader, or the interpreter on its first line".to_owned()
                );
            }
            Err(Failure::Errno(libc::EACCES)) => {
                return Err("it is not an executable file".to_owned());
            }
            Err(Failure::Errno(libc::ENOEXEC)) => {
                return Err("it is not an ELF executable, and does not begin with #!".to_owned());
            }
            found => found.map_err(describe)?,
        };
        sys.name_program(&executable.path, executable.args.iter().map(Vec::as_slice));
        return load(&executable, program.seed, program.user, view).map_err(|error| match error {
            Error::Program { reason, .. } => reason,
            error => error.to_string(),
        });
    }
    let place =
        if name.contains('/') { String::new() } else { format!(" in its PATH, {directories}") };
    Err(format!("the simulated machine has no such file{place}: install it, or mount it"))
}

/// Gives a new process the working directory of its root.
pub(crate) fn enter_directory(sys: &mut Sys, view: &View) -> io::Result<()> {
    let Some(directory) = view.root.as_ref().and_then(|root| root.directory.as_ref()) else {
        return Ok(());
    };
    let failed =
        |failure| io::Error::other(format!("cannot start in {directory}: {}", describe(failure)));
    sys.start_in(directory).map(drop).map_err(failed)
}
