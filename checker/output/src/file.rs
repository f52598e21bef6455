//! Writes and removes single files. Each error names its file.

use std::ffi::OsStr;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::{fs, io};

use crate::OutputKind;

/// Begins the name of a file that is still being written.
const UNFINISHED: &str = ".mettle-unfinished-";

pub(crate) fn is_unfinished(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(UNFINISHED.as_bytes())
}

/// Returns whether a path leads to a device, a pipe or one of the process's descriptors.
fn is_stream(path: &Path) -> bool {
    ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc/self/fd"].iter().any(|it| path.starts_with(it))
        || fs::metadata(path).is_ok_and(|it| !it.is_file() && !it.is_dir())
}

/// Returns whether writing to a path would destroy anything.
pub(crate) fn has_contents(path: &Path) -> bool {
    !is_stream(path) && fs::metadata(path).is_ok_and(|it| it.is_file() && it.len() > 0)
}

pub(crate) fn refusal(path: &Path, reason: &str) -> io::Error {
    let message =
        format!("will not replace {}: {reason}; move it, or name another path", path.display());
    io::Error::new(io::ErrorKind::AlreadyExists, message)
}

fn unwritten(path: &Path, cause: &io::Error) -> io::Error {
    io::Error::new(cause.kind(), format!("cannot write {}: {cause}", path.display()))
}

/// Fails unless [`write()`] may replace what is at `path`. Call it before the work whose result goes there.
pub fn check(path: &Path, kind: OutputKind) -> io::Result<()> {
    if path.is_dir() {
        return Err(unwritten(path, &io::ErrorKind::IsADirectory.into()));
    }
    match has_contents(path).then(|| OutputKind::of(path)) {
        Some(None) => Err(refusal(path, "Mettle did not write it")),
        Some(Some(other)) if other != kind => Err(refusal(path, "it is another kind of file")),
        _ => Ok(()),
    }
}

/// Creates a file, or replaces an empty one or an earlier one of the same kind.
pub fn write(path: &Path, kind: OutputKind, contents: impl AsRef<[u8]>) -> io::Result<()> {
    check(path, kind)?;
    replace(path, contents.as_ref())
}

/// Like [`write()`], but first creates the directories that are missing.
pub fn write_with_parents(
    path: &Path,
    kind: OutputKind,
    contents: impl AsRef<[u8]>,
) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all).map_err(|cause| unwritten(path, &cause))?;
    write(path, kind, contents)
}

/// Writes a file whose form does not show who wrote it, such as a history. It replaces no other contents.
pub fn write_once(path: &Path, contents: &[u8]) -> io::Result<()> {
    let is_same = || {
        fs::metadata(path).is_ok_and(|it| it.len() == contents.len() as u64)
            && fs::read(path).is_ok_and(|old| old == contents)
    };
    if has_contents(path) && !is_same() {
        return Err(refusal(path, "it has other contents"));
    }
    replace(path, contents)
}

/// Removes a file if it is of this kind. A failure only leaves it there.
pub fn remove(path: &Path, kind: OutputKind) {
    if OutputKind::of(path) == Some(kind) {
        let _ = fs::remove_file(path);
    }
}

/// Renames a whole file into place, so that neither a kill nor a concurrent run meets a part that it cannot recognize.
fn replace(path: &Path, contents: &[u8]) -> io::Result<()> {
    let rename = || -> io::Result<()> {
        let mut builder = tempfile::Builder::new();
        builder.prefix(UNFINISHED).permissions(fs::Permissions::from_mode(0o666));
        let mut temporary = builder.tempfile_in(path.with_file_name("."))?;
        temporary.write_all(contents)?;
        if let Ok(old) = fs::metadata(path) {
            temporary.as_file().set_permissions(old.permissions())?;
        }
        Ok(temporary.persist(path).map(drop)?)
    };
    if !is_stream(path) && !path.is_symlink() && rename().is_ok() {
        return Ok(());
    }
    // The file may also be a mount point, or lie in a read-only directory.
    fs::write(path, contents).map_err(|cause| unwritten(path, &cause))
}
