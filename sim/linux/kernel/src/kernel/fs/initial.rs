//! The files that a host has before its first process starts, on its disk and in `/etc`.

use bytes::Bytes;
use mettle_world::disk::{Caller, FileId, IoMode, Name, NewFile, Volume};

use super::mount::{DISK, ETC_DIR};
use super::root::Prepared;
use crate::kernel::{Outcome, Sys, now_ns};

/// A file or a directory of an initial disk.
pub struct InitialFile {
    /// Its path within the disk. Missing parents are created.
    pub path: String,
    /// With `S_IFLNK`, it is a link to its contents.
    pub mode: u32,
    /// Its user and group, if they are not the caller's.
    pub owners: Option<[u32; 2]>,
    /// `None` for a directory.
    pub contents: Option<Bytes>,
}

fn add(volume: &mut Volume, caller: Caller, file: InitialFile) -> std::io::Result<()> {
    let (parents, last) = file.path.rsplit_once('/').unwrap_or(("", &file.path));
    let mut find = |parent, name: &str, new: NewFile<'_>, mode| {
        let name = Name::new(parent, name.as_bytes());
        volume.lookup(&name).map_or_else(|| volume.create_at(caller, name, new, mode).result, Ok)
    };
    let mut parents = parents.split_terminator('/');
    let parent = parents
        .try_fold(FileId::ROOT, |parent, name| find(parent, name, NewFile::Directory, 0o755))?;
    let Some(bytes) = file.contents else {
        return find(parent, last, NewFile::Directory, file.mode).map(drop);
    };
    if file.mode & libc::S_IFMT == libc::S_IFLNK {
        return find(parent, last, NewFile::Symlink(&bytes), 0o777).map(drop);
    }
    let id = find(parent, last, NewFile::Regular, file.mode)?;
    volume.set_len(caller, id, 0).result?;
    if bytes.is_empty() { Ok(()) } else { volume.write(caller, id, 0, bytes).result.map(drop) }
}

impl Sys<'_> {
    /// Returns whether the host has a disk without any file, as it has at first and after a wipe.
    pub fn has_blank_disk(&mut self) -> bool {
        self.host().member().is_some() && self.volume(DISK, |volume, _| volume.is_empty())
    }

    /// Gives the disk to the caller's user, with durable copies of `files` and of the `prepared` directories. That takes
    /// no time, and meets no fault.
    pub fn install(&mut self, files: Vec<InitialFile>, prepared: &[Prepared]) -> Outcome<()> {
        self.fill(DISK, files, prepared)
    }

    /// Replaces the contents of `/etc`, unless the test reads the real one.
    pub fn install_etc(&mut self, files: Vec<InitialFile>) -> Outcome<()> {
        let mount = self.layout().points.iter().position(|point| point == ETC_DIR);
        mount.map_or(Ok(()), |mount| self.fill(mount, files, &[]))
    }

    fn fill(
        &mut self,
        mount: usize,
        files: Vec<InitialFile>,
        prepared: &[Prepared],
    ) -> Outcome<()> {
        let (mut source, user) = (Volume::in_memory(self.streams), self.user());
        let caller =
            Caller { now_ns: now_ns(), incarnation: source.boot(now_ns()), mode: IoMode::Waiting };
        source.set_wall_clock(self.reading(true));
        for file in files {
            source.set_creator(file.owners.unwrap_or(self.credentials().effective()));
            add(&mut source, caller, file)?;
        }
        for Prepared { by, from, to } in prepared {
            source.copy_directory(&self.disk.snapshot(*by), &from[1..], &to[1..])?;
        }
        self.issue(mount, |volume, caller| volume.install(caller.now_ns, &source, user));
        Ok(())
    }
}
