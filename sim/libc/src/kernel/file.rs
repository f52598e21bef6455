//! Open files: reading, writing, resizing and syncing them on the simulated disk.

use bytes::Bytes;
use mettle_world::disk::{self, Caller, Completion, Due, Entry, FileId, IoMode, Open, Volume};

use super::descriptor::{Kind, ObjectId};
use super::directory::Directory;
use super::io::Buffers;
use super::path::Place;
use super::process::ProcessId;
use super::scheduler::{Deadline, Wait, Wakeup};
use super::{Kernel, Outcome, Sys, errno, escape};
use crate::outcome::Event;
use crate::raw::Arg;

/// Maximum size of a file, in bytes. The simulated disk keeps two copies of it in memory.
const SIZE_MAX: u64 = 1 << 30;

pub(super) struct File {
    pub(super) content: Content,
    offset: u64,
    /// The `flock` operation that it holds, or 0.
    lock: i32,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Content {
    Disk(FileId),
    /// A copy of a real file.
    Real(Bytes),
}

impl Kernel {
    pub(super) fn close_file(&mut self, process: ProcessId, file: &File) {
        let process = &self.processes[process];
        if let (Content::Disk(file), Some(member)) =
            (&file.content, process.socket_owner.host.member())
        {
            self.disk.with(member, |volume, _| volume.close(process.disk_incarnation, *file));
        }
    }
}

impl Sys {
    /// Runs `work` on the disk of the calling process.
    pub(super) fn volume<T>(&self, work: impl FnOnce(&mut Volume, Caller) -> T) -> T {
        let member = self.host().member().expect("only a member resolves paths on a disk");
        let incarnation = self.process().disk_incarnation;
        self.disk.with(member, |volume, now_ns| {
            work(volume, Caller { now_ns, incarnation, mode: IoMode::Waiting })
        })
    }

    pub(super) fn entry(&self, path: &str) -> Option<Entry> {
        self.volume(|volume, _| volume.entry(path))
    }

    /// Issues a disk operation, reports `event` if it succeeds, and waits until it completes.
    pub(super) fn on_disk<T>(
        &mut self,
        event: Option<Event>,
        operation: impl FnOnce(&mut Volume, Caller) -> Completion<T>,
    ) -> Outcome<T> {
        let Completion { result, due_ns } = self.volume(operation);
        if let (Some(event), Ok(_)) = (event, &result) {
            self.tell(event);
        }
        let (mut due, waker) = (Due::from(due_ns), Wakeup::Thread(self.me).waker());
        loop {
            match self.volume(|volume, caller| volume.wait(caller.now_ns, &mut due, &waker)) {
                disk::Wait::Over => return Ok(result?),
                disk::Wait::Until(at_ns) => self.wait(Wait::Time, Deadline::At(at_ns)),
                disk::Wait::Stalled => self.wait(Wait::Time, Deadline::Never),
            };
        }
    }

    pub(super) fn open(&mut self, directory: i32, path: Arg, flags: i32) -> Outcome {
        let has = |flag| flags & flag == flag;
        let writes = flags & (libc::O_ACCMODE | libc::O_CREAT | libc::O_TRUNC) != 0;
        let file = |content| Kind::File(File { content, offset: 0, lock: 0 });
        let path = match self.place("open", directory, path)? {
            Place::Disk(path) => path,
            // Programs open the parent of their data directory only to sync it.
            Place::Null | Place::Root => return self.add(Kind::Null, flags),
            Place::Random => return self.add(Kind::Random, flags),
            Place::Readable(path) if writes => {
                return escape(format!("open: {path} is a real file, which may only be read"));
            }
            Place::Readable(path) => {
                return self.add(file(Content::Real(std::fs::read(path)?.into())), flags);
            }
        };
        let entry = self.entry(&path);
        let kind = match entry {
            _ if has(libc::O_TMPFILE) => return errno(libc::EOPNOTSUPP),
            Some(_) if has(libc::O_CREAT | libc::O_EXCL) => return errno(libc::EEXIST),
            Some(Entry::Directory) if writes => return errno(libc::EISDIR),
            Some(Entry::Directory) => Kind::Directory(Directory { path, last: String::new() }),
            Some(Entry::File(_)) if has(libc::O_DIRECTORY) => return errno(libc::ENOTDIR),
            None if !has(libc::O_CREAT) => return errno(libc::ENOENT),
            _ => {
                self.require_parent(&path)?;
                let event = entry.is_none().then_some(Event::NameChanged);
                let id =
                    self.on_disk(event, |volume, caller| volume.open(caller, &path, Open::Create))?;
                if has(libc::O_TRUNC) && entry.is_some() {
                    self.resize(id, 0)?;
                }
                file(Content::Disk(id))
            }
        };
        self.add(kind, flags)
    }

    fn file(&mut self, id: ObjectId) -> Outcome<&mut File> {
        match &mut self.get(id)?.kind {
            Kind::File(file) => Ok(file),
            _ => errno(libc::EINVAL),
        }
    }

    /// Returns the file on the disk, if it is open for writing.
    fn writable(&mut self, id: ObjectId) -> Outcome<FileId> {
        let is_writable = self.get(id)?.flags & libc::O_ACCMODE != libc::O_RDONLY;
        match self.file(id)?.content {
            Content::Disk(file) if is_writable => Ok(file),
            _ => errno(libc::EBADF),
        }
    }

    pub(super) fn len(&mut self, content: &Content) -> Outcome<u64> {
        match content {
            Content::Disk(file) => Ok(self.volume(|volume, caller| volume.len(caller, *file))?),
            Content::Real(bytes) => Ok(bytes.len() as u64),
        }
    }

    pub(super) fn read_file(
        &mut self,
        id: ObjectId,
        buffers: &Buffers,
        offset: Option<u64>,
    ) -> Outcome {
        if self.get(id)?.flags & libc::O_ACCMODE == libc::O_WRONLY {
            return errno(libc::EBADF);
        }
        let file = self.file(id)?;
        let at = offset.unwrap_or(file.offset);
        let bytes = match file.content.clone() {
            Content::Disk(file) => {
                self.on_disk(None, |volume, caller| volume.read(caller, file, at, buffers.len()))?
            }
            Content::Real(bytes) => bytes.slice((at as usize).min(bytes.len())..),
        };
        let len = buffers.scatter(&bytes)?;
        if offset.is_none() {
            self.file(id)?.offset = at + len as u64;
        }
        Ok(len)
    }

    pub(super) fn write_file(
        &mut self,
        id: ObjectId,
        bytes: Bytes,
        offset: Option<u64>,
    ) -> Outcome {
        let (file, flags, len) = (self.writable(id)?, self.get(id)?.flags, bytes.len());
        let appends = flags & libc::O_APPEND != 0;
        let at = if appends {
            self.len(&Content::Disk(file))?
        } else {
            offset.unwrap_or(self.file(id)?.offset)
        };
        let end = at.saturating_add(len as u64);
        if len == 0 {
            return Ok(0);
        }
        require_size(end)?;
        if offset.is_none() {
            self.file(id)?.offset = end;
        }
        self.totals.bytes_written += len as u64;
        let written = self.on_disk(Some(Event::FileWritten), |volume, caller| {
            volume.write(caller, file, at, bytes)
        });
        self.mirror(file, at..end)?;
        if written.is_err() && offset.is_none() {
            self.file(id)?.offset = at;
        }
        written?;
        if flags & libc::O_DSYNC != 0 {
            self.sync(|volume, caller| volume.sync(caller, file))?;
        }
        Ok(len)
    }

    pub(super) fn fsync(&mut self, fd: i32) -> Outcome {
        match self.kind(fd)? {
            &mut Kind::File(File { content: Content::Disk(file), .. }) => {
                self.sync(|volume, caller| volume.sync(caller, file))
            }
            Kind::Directory(directory) => {
                let path = directory.path.clone();
                self.sync(|volume, caller| volume.sync_dir(caller, &path))
            }
            Kind::Null => Ok(0),
            _ => errno(libc::EINVAL),
        }
    }

    fn sync(&mut self, operation: impl FnOnce(&mut Volume, Caller) -> Completion<()>) -> Outcome {
        let process = self.process_id();
        self.totals.syncs += 1;
        self.processes[process].syncing += 1;
        let synced = self.on_disk(Some(Event::SyncStarted), operation);
        self.processes[process].syncing -= 1;
        synced?;
        self.tell(Event::SyncFinished);
        Ok(0)
    }

    fn resize(&mut self, file: FileId, len: u64) -> Outcome {
        require_size(len)?;
        self.on_disk(Some(Event::FileResized), |volume, caller| volume.set_len(caller, file, len))?;
        self.mirror(file, 0..0)
    }

    pub(super) fn ftruncate(&mut self, fd: i32, len: u64) -> Outcome {
        let file = self.writable(self.object(fd)?)?;
        self.resize(file, len)
    }

    /// Extends a file to `end`. The disk reserves no space, and cannot punch holes.
    pub(super) fn fallocate(&mut self, fd: i32, mode: i32, end: u64) -> Outcome {
        let file = self.writable(self.object(fd)?)?;
        match mode {
            0 if end > self.len(&Content::Disk(file))? => self.resize(file, end),
            0 | libc::FALLOC_FL_KEEP_SIZE => Ok(0),
            _ => errno(libc::EOPNOTSUPP),
        }
    }

    pub(super) fn fadvise(&mut self, fd: i32, advice: i32) -> Outcome {
        if let (
            &mut Kind::File(File { content: Content::Disk(file), .. }),
            libc::POSIX_FADV_DONTNEED,
        ) = (self.kind(fd)?, advice)
        {
            self.volume(|volume, caller| volume.forget_cached(caller, file))?;
        }
        Ok(0)
    }

    pub(super) fn lseek(&mut self, fd: i32, by: i64, whence: i32) -> Outcome {
        let id = self.object(fd)?;
        let (content, offset) = match &mut self.get(id)?.kind {
            Kind::File(file) => (file.content.clone(), file.offset),
            Kind::Directory(directory) if (by, whence) == (0, libc::SEEK_SET) => {
                directory.last.clear();
                return Ok(0);
            }
            _ => return errno(libc::ESPIPE),
        };
        let base = match whence {
            libc::SEEK_SET => Some(0),
            libc::SEEK_CUR => Some(offset),
            libc::SEEK_END => Some(self.len(&content)?),
            _ => None,
        };
        let Some(offset) = base.and_then(|base| base.checked_add_signed(by)) else {
            return errno(libc::EINVAL);
        };
        self.file(id)?.offset = offset;
        Ok(offset as usize)
    }

    pub(super) fn flock(&mut self, fd: i32, operation: i32) -> Outcome {
        let (id, wanted, process) =
            (self.object(fd)?, operation & !libc::LOCK_NB, self.process_id());
        let Ok(file) = self.file(id) else { return Ok(0) };
        file.lock = 0;
        let content = file.content.clone();
        let conflicts = |file: &File| {
            file.content == content && file.lock != 0 && (file.lock | wanted) & libc::LOCK_EX != 0
        };
        let is_held = |sys: &Sys| {
            sys.objects.values().any(|it| {
                it.process == process && matches!(&it.kind, Kind::File(file) if conflicts(file))
            })
        };
        while wanted != libc::LOCK_UN && is_held(self) {
            if operation & libc::LOCK_NB != 0 {
                return errno(libc::EWOULDBLOCK);
            }
            self.spin();
        }
        self.file(id)?.lock = wanted & !libc::LOCK_UN;
        Ok(0)
    }
}

fn require_size(len: u64) -> Outcome<()> {
    if len > SIZE_MAX {
        return escape(format!(
            "a file would have {len} bytes, but the simulated disk allows {SIZE_MAX}"
        ));
    }
    Ok(())
}
