//! Collects the files that a command supplies within `/data`.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

use mettle_kernel::{DATA_DIR, InitialFile};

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

impl View {
    /// Returns the contents of the initial disk, parents first.
    pub(crate) fn initial_disk(&self) -> io::Result<Vec<InitialFile>> {
        let mut disk = Disk::default();
        for (point, real) in &self.mounts {
            if let Some(path) = within(point, DATA_DIR) {
                self.copy(real, path.to_owned(), &mut disk)?;
            }
        }
        disk.files.extend(self.files.iter().filter_map(|(path, bytes)| {
            let mode = if super::is_program(bytes) { 0o755 } else { 0o644 };
            Some(InitialFile {
                path: within(path, DATA_DIR)?.to_owned(),
                mode,
                contents: Some(bytes.clone()),
            })
        }));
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
