//! Writes a disk image to a real directory.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, FileTimes, Permissions};
use std::io::{Error, ErrorKind, Result};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use super::image::{Image, Stored};
use super::name::{decode, printable};
use super::{MOUNT_POINT, PAGE};

impl Image {
    /// Writes the image to `directory`, which must be new or empty, with its holes, links, modes and timestamps.
    ///
    /// No symbolic link is followed. One that points into [`MOUNT_POINT`] becomes relative, so that it still works.
    /// Owners, and the set-user-id and set-group-id bits, are left out.
    pub fn export(&self, directory: &Path) -> Result<()> {
        write_at(directory, None, |root| {
            fs::create_dir_all(&root)?;
            fs::read_dir(root)?.next().map_or(Ok(()), |_| Err(ErrorKind::DirectoryNotEmpty.into()))
        })?;
        // Every parent exists before any link does, and nothing is replaced. So no path leads through a link.
        for path in self.directories.keys() {
            write_at(directory, Some(path), fs::create_dir)?;
        }
        let mut written = BTreeMap::new();
        for (path, id) in &self.files {
            let stored = &self.contents[id];
            let target = stored.inode.target.as_ref().map(|target| relocated(target, path));
            write_at(directory, Some(path), |real| {
                match (written.entry((id, target.clone())).or_insert_with(|| real.clone()), target)
                {
                    (first, _) if *first != real => fs::hard_link(first, real),
                    (_, Some(target)) => symlink(target, real),
                    (_, None) => write_file(&File::create_new(real)?, stored),
                }
            })?;
        }
        // Children come first, because a mode may forbid access to them.
        for (path, stored) in self.directories.iter().rev() {
            write_at(directory, Some(path), |real| set_metadata(&File::open(real)?, stored))?;
        }
        Ok(())
    }
}

/// Calls `write` with the real place of `path`, and adds that to an error.
fn write_at(
    root: &Path,
    path: Option<&str>,
    write: impl FnOnce(PathBuf) -> Result<()>,
) -> Result<()> {
    let result = match path.map(decode) {
        None => write(root.to_owned()),
        Some(path)
            if path.split(|byte| *byte == b'/').any(|part| matches!(part, b"" | b"." | b"..")) =>
        {
            Err(ErrorKind::InvalidFilename.into())
        }
        Some(path) => write(root.join(OsString::from_vec(path))),
    };
    result.map_err(|error| {
        let path = path.map(printable).unwrap_or_default();
        Error::new(error.kind(), format!("cannot write {}/{path}: {error}", root.display()))
    })
}

/// Returns the target for the exported link at `path`.
fn relocated(target: &[u8], path: &str) -> OsString {
    OsString::from_vec(match target.strip_prefix(MOUNT_POINT.as_bytes()) {
        Some(rest @ ([] | [b'/', ..])) => {
            [b".", &*b"/..".repeat(path.matches('/').count()), rest].concat()
        }
        _ => target.to_vec(),
    })
}

fn write_file(file: &File, stored: &Stored) -> Result<()> {
    file.set_len(stored.data.len())?;
    stored.data.pages(0).try_for_each(|at| file.write_all_at(stored.data.stored(at, PAGE), at))?;
    set_metadata(file, stored)
}

fn set_metadata(file: &File, Stored { data, inode }: &Stored) -> Result<()> {
    let [accessed, modified] = [inode.times.accessed, inode.times.modified].map(|ns| {
        let distance = Duration::from_nanos(ns.unsigned_abs() as u64);
        if ns < 0 { UNIX_EPOCH - distance } else { UNIX_EPOCH + distance }
    });
    file.set_times(FileTimes::new().set_accessed(accessed).set_modified(modified))?;
    data.sparse()
        .map_or(Ok(()), |it| file.set_permissions(Permissions::from_mode(it.access.mode & 0o1777)))
}
