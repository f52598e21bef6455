//! Collects the files that a command supplies within `/data` and `/etc`.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use bytes::Bytes;
use mettle_kernel::{DATA_DIR, ETC_DIR, InitialFile};

use super::{View, within};
use crate::files::unreadable;

/// The limits of an initial disk. They also end a cycle of links.
const FILES_MAX: usize = 100_000;
const BYTES_MAX: u64 = 1 << 30;

#[derive(Default)]
struct Disk {
    files: Vec<InitialFile>,
    bytes: u64,
}

fn files_in(directory: &str, files: &BTreeMap<String, Bytes>) -> impl Iterator<Item = InitialFile> {
    files.iter().filter_map(move |(path, bytes)| {
        let mode = if super::is_program(bytes) { 0o755 } else { 0o644 };
        let path = within(path, directory)?.to_owned();
        Some(InitialFile { path, mode, contents: Some(bytes.clone()) })
    })
}

/// Returns whether a supplied file belongs in the writable `/etc`. An entry of `/etc` that holds a mount is read-only.
pub(super) fn is_in_etc(path: &str, mounts: &BTreeMap<String, PathBuf>) -> bool {
    let name = within(path, ETC_DIR).and_then(|rest| rest.split('/').next());
    name.map(|name| format!("{ETC_DIR}/{name}")).is_some_and(|entry| {
        !mounts.keys().any(|point| within(point, &entry).or(within(&entry, point)).is_some())
    })
}

impl View {
    pub(crate) fn initial_etc(&self) -> Vec<InitialFile> {
        files_in(ETC_DIR, &self.etc).collect()
    }

    /// Returns the contents of the initial disk, parents first.
    pub(crate) fn initial_disk(&self) -> io::Result<Vec<InitialFile>> {
        let mut disk = Disk::default();
        for (point, real) in &self.mounts {
            if let Some(path) = within(point, DATA_DIR) {
                self.copy(real, path.to_owned(), &mut disk)?;
            }
        }
        disk.files.extend(files_in(DATA_DIR, &self.files));
        Ok(disk.files)
    }

    /// Follows links.
    fn copy(&self, real: &Path, path: String, disk: &mut Disk) -> io::Result<()> {
        let metadata = fs::metadata(real).map_err(|error| unreadable(real, &error))?;
        let mode = metadata.mode() & 0o777;
        disk.bytes += metadata.len();
        if disk.files.len() >= FILES_MAX || disk.bytes > BYTES_MAX {
            let limits = format!("{FILES_MAX} files and {} GiB", BYTES_MAX >> 30);
            return Err(io::Error::other(format!(
                "the initial disk exceeds its limits of {limits}"
            )));
        }
        if metadata.is_file() {
            let contents = Some(self.used.read(real)?.read(0, u64::MAX)?);
            disk.files.push(InitialFile { path, mode, contents });
        } else if metadata.is_dir() {
            let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
            disk.files.extend((!path.is_empty()).then_some(InitialFile {
                path,
                mode,
                contents: None,
            }));
            for name in self.used.list(real)? {
                self.copy(&real.join(&name), format!("{prefix}{name}"), disk)?;
            }
        }
        Ok(())
    }
}
