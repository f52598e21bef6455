//! The paths outside a host's file systems. Only an overlay can change them.

use std::collections::BTreeSet;

use super::generated;
use super::mount::{DATA_DIR, within};
use crate::kernel::guest::Provided;
use crate::kernel::{Failure, Outcome, Sys, errno, escape};

/// Paths that describe the real machine. They do not exist in the simulation, and libraries then use their defaults.
const HIDDEN: [&str; 7] = [
    "/proc",
    "/sys",
    "/etc",
    "/usr/share/zoneinfo",
    "/usr/share/locale",
    "/usr/lib/locale",
    "/usr/lib/debug",
];
/// The libraries whose symbols a program reads to print a backtrace. They are hidden too.
const LIBRARIES: [&str; 3] = ["/libc.so.6", "/libgcc_s.so.1", "/libstdc++.so.6"];

const DEVICES: [&str; 4] = ["/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"];

/// What exists outside the mounts.
pub(super) enum Outside {
    Provided(Provided),
    /// The text of a file in `/proc` or `/sys`.
    Generated(Vec<u8>),
    /// A real path that the test has allowed for reading, without isolation.
    Readable,
    Null,
    Zero,
    Random,
}

pub(super) const DIRECTORY: Outside = Outside::Provided(Provided::Directory);

/// Returns the entry of `directory` that `path` is, or lies in.
pub(super) fn entry_towards<'p>(path: &'p str, directory: &str) -> Option<&'p str> {
    within(path, directory)?.split_terminator('/').next()
}

impl Sys<'_> {
    /// Returns what a path outside the mounts refers to.
    pub(super) fn outside(&mut self, path: &str) -> Outcome<Outside> {
        let is_above_mount = || self.layout().points.iter().any(|it| within(it, path).is_some());
        match path {
            "/dev/null" => Ok(Outside::Null),
            "/dev/zero" => Ok(Outside::Zero),
            "/dev/urandom" | "/dev/random" => Ok(Outside::Random),
            _ if self.is_isolated() && !is_above_mount() => match self.guest.provide(path) {
                Err(Failure::Errno(libc::ENOENT)) => {
                    self.generate(path).map_or_else(|| errno(libc::ENOENT), Ok)
                }
                provided => provided.map(Outside::Provided),
            },
            _ if !self.is_isolated()
                && self.layout().readable.iter().any(|it| within(path, it).is_some()) =>
            {
                Ok(Outside::Readable)
            }
            _ if is_above_mount() => Ok(DIRECTORY),
            _ if HIDDEN.iter().any(|it| within(path, it).is_some())
                || LIBRARIES.iter().any(|it| path.ends_with(it)) =>
            {
                // A thread that prints a backtrace holds a lock that the simulator needs for its own.
                self.is_free = true;
                errno(libc::ENOENT)
            }
            _ => escape(format!(
                "{} is a real file: use a path in {DATA_DIR}, or allow the test to read this one",
                path.escape_debug()
            )),
        }
    }

    /// Returns the sorted entries of a directory outside the mounts.
    pub(super) fn list_outside(&mut self, path: &str) -> Outcome<BTreeSet<String>> {
        if !self.is_isolated() {
            return escape("a real directory can be listed only without `.single_process()`");
        }
        let points = self.layout().points.iter().map(String::as_str);
        let fixed = points.chain(DEVICES).chain(generated::paths());
        let fixed = fixed.filter_map(|it| entry_towards(it, path)).chain([".", ".."]);
        let mut names: BTreeSet<String> = fixed.map(str::to_owned).collect();
        names.extend(self.guest.list(path)?);
        names.extend(self.list_processes(path));
        self.list_changes(path, &mut names);
        Ok(names)
    }

    /// Fails a call that would change a path outside the mounts.
    pub(super) fn refuse_change<T>(&mut self, path: &str) -> Outcome<T> {
        match self.outside(path)? {
            Outside::Readable => {
                escape(format!("{} is a real file, which may only be read", path.escape_debug()))
            }
            _ => errno(libc::EROFS),
        }
    }
}
