//! Collects the files that a command supplies on its disk and in `/etc`.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use bytes::Bytes;
use mettle_kernel::{DATA_DIR, ETC_DIR, InitialFile, Provided, Root};

use super::{View, within};
use crate::failure::describe;
use crate::files::unreadable;

/// The limits of an initial disk. They also end a cycle of links.
const FILES_MAX: usize = 100_000;
const BYTES_MAX: u64 = 1 << 30;

#[derive(Default)]
struct Disk {
    files: Vec<InitialFile>,
    bytes: u64,
}

impl Disk {
    /// Fails unless there is room for another file of this size.
    fn count(&mut self, bytes: u64) -> io::Result<()> {
        self.bytes += bytes;
        if self.files.len() >= FILES_MAX || self.bytes > BYTES_MAX {
            let limits = format!("{FILES_MAX} files and {} GiB", BYTES_MAX >> 30);
            return Err(io::Error::other(format!(
                "the initial disk exceeds its limits of {limits}"
            )));
        }
        Ok(())
    }
}

/// The bits of the group and of others depend on the umask of a checkout. They are cleared, because modes restrict no
/// access here, and some servers reject data or keys that others can read.
fn private_mode(metadata: &fs::Metadata) -> u32 {
    metadata.mode() & 0o700
}

fn files_in(directory: &str, files: &BTreeMap<String, Bytes>) -> impl Iterator<Item = InitialFile> {
    files.iter().filter_map(move |(path, bytes)| {
        let mode = if super::is_program(bytes) { 0o755 } else { 0o644 };
        let path = within(path, directory)?.to_owned();
        Some(InitialFile { path, mode, owners: None, contents: Some(bytes.clone()) })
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
        if self.image().is_some() {
            for volume in self.root.iter().flat_map(Root::volumes) {
                // The parents take the place of the image's directories.
                for parent in volume.match_indices('/').skip(1).map(|(at, _)| &volume[..at]) {
                    let access = self.access(parent);
                    disk.files.push(InitialFile {
                        path: parent[1..].to_owned(),
                        mode: access.map_or(0o755, |it| it.mode),
                        owners: Some(access.map_or([0, 0], |it| [it.user, it.group])),
                        contents: None,
                    });
                }
                self.copy_provided(volume, volume[1..].to_owned(), &mut disk)?;
            }
            return Ok(disk.files);
        }
        let in_data = self
            .root
            .iter()
            .flat_map(|root| &root.on_disk)
            .filter_map(|path| within(path, DATA_DIR));
        for path in in_data.filter(|path| !path.is_empty()) {
            disk.files.push(InitialFile {
                path: path.to_owned(),
                mode: 0o755,
                owners: None,
                contents: None,
            });
        }
        for directory in self.root.iter().flat_map(Root::volumes) {
            self.copy_provided(directory, directory[1..].to_owned(), &mut disk)?;
        }
        for (point, real) in &self.mounts {
            if let Some(path) = within(point, DATA_DIR) {
                self.copy(real, path.to_owned(), &mut disk)?;
            }
        }
        disk.files.extend(files_in(DATA_DIR, &self.files));
        Ok(disk.files)
    }

    /// Copies what the machine would otherwise have at `from`, with its links.
    fn copy_provided(&self, from: &str, path: String, disk: &mut Disk) -> io::Result<()> {
        let failed =
            |failure| io::Error::other(format!("cannot read {from}: {}", describe(failure)));
        let Some((provided, real)) = self.find(from) else { return Ok(()) };
        let of_image =
            self.access(from).filter(|_| real.as_ref().is_some_and(|it| self.is_in_image(it)));
        let owners = of_image.map(|access| [access.user, access.group]);
        let real_mode = of_image
            .map(|access| access.mode)
            .or_else(|| Some(private_mode(&real?.metadata().ok()?)));
        let (mode, contents) = match provided {
            Provided::Link(target) => (libc::S_IFLNK, Some(Bytes::from(target))),
            Provided::File { len, is_executable, .. } => {
                disk.count(len)?;
                let usual = if is_executable { 0o755 } else { 0o644 };
                (
                    real_mode.unwrap_or(usual),
                    Some(self.read(from).map_err(failed)?.read(0, u64::MAX)?),
                )
            }
            _ => (real_mode.unwrap_or(0o755), None),
        };
        disk.count(0)?;
        let mut names =
            if contents.is_none() { self.list(from).map_err(failed)? } else { Vec::new() };
        names.sort_unstable();
        names.dedup();
        disk.files.push(InitialFile { path: path.clone(), mode, owners, contents });
        names.iter().try_for_each(|name| {
            self.copy_provided(&format!("{from}/{name}"), format!("{path}/{name}"), disk)
        })
    }

    /// Follows links.
    fn copy(&self, real: &Path, path: String, disk: &mut Disk) -> io::Result<()> {
        let metadata = fs::metadata(real).map_err(|error| unreadable(real, &error))?;
        let mode = private_mode(&metadata);
        disk.count(metadata.len())?;
        if metadata.is_file() {
            let contents = Some(self.read_real(real)?.read(0, u64::MAX)?);
            disk.files.push(InitialFile { path, mode, owners: None, contents });
        } else if metadata.is_dir() {
            let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
            disk.files.extend((!path.is_empty()).then_some(InitialFile {
                path,
                mode,
                owners: None,
                contents: None,
            }));
            for name in self.list_real(real)? {
                self.copy(&real.join(&name), format!("{prefix}{name}"), disk)?;
            }
        }
        Ok(())
    }
}
