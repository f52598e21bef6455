//! The files in memory that a supervisor and its guests share: mapped files of the simulated disks, and shared memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::fd::RawFd;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};

use nix::errno::Errno;
use nix::fcntl::copy_file_range;
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::unistd::{Pid, Whence, lseek};

use super::regions::Region;
use crate::raw::{self, PAGE};

/// How `/proc` names those that the supervisor creates.
pub(super) const NAME: &str = "/memfd:mettle (deleted)";

/// By their inodes.
pub(super) struct SharedFiles(BTreeMap<u64, SharedFile>);

struct SharedFile {
    contents: File,
    /// The supervisor's descriptors for it.
    descriptors: Vec<RawFd>,
    name: &'static std::ffi::CStr,
}

fn create(name: &std::ffi::CStr) -> io::Result<File> {
    Ok(memfd_create(name, MFdFlags::MFD_CLOEXEC)?.into())
}

impl SharedFiles {
    /// Returns those that the supervisor has open.
    pub(super) fn of_supervisor() -> io::Result<SharedFiles> {
        let mut files = BTreeMap::new();
        // The listing must not show the descriptors that this loop opens.
        for entry in fs::read_dir("/proc/self/fd")?.collect::<io::Result<Vec<_>>>()? {
            let (path, name) = (entry.path(), entry.file_name());
            let Ok(descriptor) = name.to_string_lossy().parse::<RawFd>() else { continue };
            if fs::read_link(&path).is_ok_and(|target| target.as_os_str() == NAME) {
                files.entry(fs::metadata(&path)?.ino()).or_insert_with(Vec::new).push(descriptor);
            }
        }
        let open = |(inode, descriptors): (u64, Vec<RawFd>)| {
            let contents = File::open(format!("/proc/self/fd/{}", descriptors[0]))?;
            Ok((inode, SharedFile { contents, descriptors, name: c"mettle" }))
        };
        files.into_iter().map(open).collect::<io::Result<_>>().map(SharedFiles)
    }

    /// Adds those that are only mapped. Only root may open them, so their contents are read from the mappings.
    pub(super) fn recover(
        &mut self,
        mappers: &[(Pid, &[Region])],
        bytes_max: u64,
    ) -> io::Result<()> {
        let open: BTreeSet<u64> = self.0.keys().copied().collect();
        let (mut seen, mut bytes) = (BTreeSet::new(), 0);
        for (pid, regions) in mappers {
            let memory = File::open(format!("/proc/{pid}/mem"))?;
            let mut regions: Vec<_> = regions
                .iter()
                .filter(|it| it.is_of_shared_file() && !open.contains(&it.inode))
                .collect();
            regions.retain(|it| {
                seen.insert((it.inode, it.mapping.offset, it.mapping.len(), it.mapping.is_shared))
            });
            for Region { mapping, inode, .. } in regions {
                // Reading allocates every page.
                bytes += mapping.len();
                if bytes > bytes_max {
                    return Err(super::too_large(bytes, bytes_max));
                }
                if !self.0.contains_key(inode) {
                    let name =
                        if mapping.name.contains("vdso") { c"mettle-vdso" } else { c"mettle" };
                    self.0.insert(
                        *inode,
                        SharedFile { contents: create(name)?, descriptors: Vec::new(), name },
                    );
                }
                let (contents, mut page, mut len) =
                    (&self.0[inode].contents, [0; PAGE as usize], 0);
                // A page beyond the end of the file cannot be read.
                while len < mapping.len()
                    && memory.read_exact_at(&mut page, mapping.range.start + len).is_ok()
                {
                    if page != [0; PAGE as usize] {
                        contents.write_all_at(&page, mapping.offset + len)?;
                    }
                    len += PAGE;
                }
                contents.set_len(contents.metadata()?.len().max(mapping.offset + len))?;
            }
        }
        Ok(())
    }

    /// Returns the memory that they use.
    pub(super) fn bytes(&self) -> io::Result<u64> {
        self.0.values().map(|file| Ok(file.contents.metadata()?.blocks() * 512)).sum()
    }

    /// Copies each file, and makes the supervisor's descriptors refer to the copy. Returns the copies, by the inodes of
    /// the originals.
    pub(super) fn separate(&self) -> io::Result<BTreeMap<u64, File>> {
        let separate = |(inode, file): (&u64, &SharedFile)| {
            let copy = create(file.name)?;
            copy_sparse(&file.contents, &copy)?;
            for descriptor in &file.descriptors {
                raw::copy::replace_descriptor(*descriptor, &copy)?;
            }
            Ok((*inode, copy))
        };
        self.0.iter().map(separate).collect()
    }
}

/// Other processes copy the same file at the same time, so its position means nothing.
fn copy_sparse(from: &File, to: &File) -> io::Result<()> {
    to.set_len(from.metadata()?.len())?;
    let mut read = 0;
    loop {
        read = match lseek(from, read, Whence::SeekData) {
            Err(Errno::ENXIO) => return Ok(()),
            start => start?,
        };
        let (mut written, end) = (read, lseek(from, read, Whence::SeekHole)?);
        while let left @ 1.. = end - read {
            if copy_file_range(from, Some(&mut read), to, Some(&mut written), left as usize)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}
