//! Reads, writes and seeks in open files.

use bytes::Bytes;
use mettle_world::disk::{Completion, SECTOR};

use super::mapping::real;
use super::mount::{DISK, Node};
use super::open::Opened;
use super::path::Place;
use crate::kernel::io::{Buffers, TRANSFER_MAX};
use crate::kernel::{Outcome, Sys, errno, escape};
use crate::outcome::Event;
use crate::raw::Arg;

/// Maximum length of a file in bytes, as on ext4.
pub(super) const LEN_MAX: u64 = (1 << 44) - 4096;
/// Maximum size of a file without its holes, in bytes. The simulated disk keeps two copies of it in memory.
const STORED_MAX: u64 = 4 << 30;
/// Maximum size of a disk's unsynced writes, in bytes. Each stays in memory, because a power loss may keep any.
const UNSYNCED_MAX: u64 = 4 << 30;
/// Measuring them visits each one, so it happens once in this many written bytes.
const MEASURE_EVERY: u64 = UNSYNCED_MAX / 64;

/// Fails if a range has negative offsets.
pub(super) fn check_range(at: u64, len: usize) -> Outcome<()> {
    if i64::try_from(at.saturating_add(len as u64)).is_ok() { Ok(()) } else { errno(libc::EINVAL) }
}

fn is_misaligned(opened: &Opened, at: u64, buffers: &Buffers) -> bool {
    opened.has(libc::O_DIRECT)
        && !(at.is_multiple_of(SECTOR) && buffers.is_aligned(SECTOR as usize))
}

impl Sys<'_> {
    pub(super) fn len(&mut self, opened: &Opened) -> Outcome<u64> {
        match opened.place {
            Place::Inside(Node { mount, file }) => {
                Ok(self.volume(mount, |volume, caller| volume.len(caller, file))?)
            }
            _ => Ok(self.file(opened.id)?.copy.size()),
        }
    }

    pub(in crate::kernel) fn read_file(
        &mut self,
        fd: i32,
        buffers: &Buffers,
        offset: Option<u64>,
    ) -> Outcome {
        let opened = self.opened(fd)?;
        let (at, len) = (offset.unwrap_or(opened.offset), buffers.len());
        if !opened.can_read() {
            return errno(libc::EBADF);
        }
        check_range(at, len)?;
        if opened.kind == libc::S_IFDIR {
            return errno(libc::EISDIR);
        }
        if len == 0 {
            return Ok(0);
        }
        if is_misaligned(&opened, at, buffers) && at < self.len(&opened)? {
            return errno(libc::EINVAL);
        }
        buffers.scatter(&self.read_bytes(&opened, len, offset)?)
    }

    /// Reads at `offset`, or else at the file's own offset, which it advances.
    pub(super) fn read_bytes(
        &mut self,
        opened: &Opened,
        len: usize,
        offset: Option<u64>,
    ) -> Outcome<Bytes> {
        let (at, len) = (offset.unwrap_or(opened.offset), len.min(TRANSFER_MAX));
        let read = if let Place::Inside(Node { mount, file }) = opened.place {
            self.issue(mount, |volume, caller| {
                if !opened.has(libc::O_NOATIME) {
                    volume.record_read(file);
                }
                volume.collect_stores(caller.now_ns, file, at..at + len as u64);
                volume.read(caller, file, at, len)
            })
        } else {
            Completion {
                result: Ok(real(self.file(opened.id)?.copy.read(at, len as u64))?),
                due_ns: 0,
            }
        };
        if let (Ok(bytes), None) = (&read.result, offset) {
            self.file(opened.id)?.offset = at + bytes.len() as u64;
        }
        match opened.place {
            Place::Inside(node) => {
                if read.result.as_ref().is_ok_and(|bytes| !bytes.is_empty()) {
                    self.announce(node, libc::IN_ACCESS);
                }
                self.complete(node.mount, None, read)
            }
            _ => Ok(read.result?),
        }
    }

    /// Writes as if the file had also been opened with `flags`.
    pub(in crate::kernel) fn write_file(
        &mut self,
        fd: i32,
        buffers: &Buffers,
        offset: Option<u64>,
        flags: i32,
    ) -> Outcome {
        let mut opened = self.opened(fd)?;
        opened.flags |= flags;
        let Some(node @ Node { mount, file }) = opened.place.node().filter(|_| opened.can_write())
        else {
            return errno(libc::EBADF);
        };
        let (at, len) = (offset.unwrap_or(opened.offset), buffers.len());
        check_range(at, len)?;
        let at = if opened.has(libc::O_APPEND) { self.len(&opened)? } else { at };
        match len {
            0 => return Ok(0),
            _ if at >= LEN_MAX => return errno(libc::EFBIG),
            _ if is_misaligned(&opened, at, buffers) => return errno(libc::EINVAL),
            _ => {}
        }
        let (mut end, is_direct) = (LEN_MAX.min(at + len as u64), opened.has(libc::O_DIRECT));
        self.count_growth(mount, len as u64, 0)?;
        let mut bytes = buffers.gather()?;
        let written = self.issue(mount, |volume, caller| {
            if volume.stored_bytes(file) > STORED_MAX {
                return escape(format!(
                    "a file has more than {STORED_MAX} bytes outside its holes, which is the limit"
                ));
            }
            volume.collect_stores(caller.now_ns, file, at..end);
            end = at + volume.shorten_write(file, at..end, if is_direct { SECTOR } else { 1 });
            bytes.truncate((end - at) as usize);
            let written = volume.write(caller, file, at, bytes);
            if is_direct {
                volume.start_writeback(caller.now_ns, file, at..end);
            }
            Ok(written)
        })?;
        if written.result.is_ok() {
            if mount == DISK {
                self.count_written(end - at)?;
            }
            if offset.is_none() {
                self.file(opened.id)?.offset = end;
            }
            self.mirror(node, at..end)?;
            self.announce(node, libc::IN_MODIFY);
        }
        self.complete(mount, Some(Event::FileWritten), written)?;
        if opened.has(libc::O_DSYNC)
            && let Err(error) = self.sync_node(node, Some(at..end), Some(opened.id))
        {
            // A call that fails does not move the offset.
            if let Ok(file) = self.file(opened.id)
                && offset.is_none()
                && file.offset == end
            {
                file.offset = opened.offset;
            }
            return Err(error);
        }
        Ok((end - at) as usize)
    }

    fn count_written(&mut self, len: u64) -> Outcome<()> {
        self.totals.bytes_written += len;
        let host = self.host();
        let unmeasured = self.mounts.unmeasured.entry(host).or_default();
        *unmeasured += len;
        if *unmeasured < MEASURE_EVERY {
            return Ok(());
        }
        *unmeasured = 0;
        let status = self.volume(DISK, |volume, caller| volume.standing(caller.now_ns));
        if status.unsynced_bytes > UNSYNCED_MAX {
            return escape(format!(
                "a disk has more than {UNSYNCED_MAX} bytes of unsynced writes, which is the limit"
            ));
        }
        Ok(())
    }

    pub(super) fn lseek(&mut self, fd: i32, by: i64, whence: i32) -> Outcome {
        let opened = self.opened(fd)?;
        let is_directory = opened.kind == libc::S_IFDIR;
        let offset = match (whence, &opened.place) {
            (_, Place::Anonymous(libc::S_IFSOCK | libc::S_IFIFO)) => return errno(libc::ESPIPE),
            (_, Place::Anonymous(_)) => return Ok(0),
            (libc::SEEK_SET, _) => u64::try_from(by).ok(),
            (libc::SEEK_CUR, _) => opened.offset.checked_add_signed(by),
            (libc::SEEK_END, _) if is_directory => (i64::MAX as u64).checked_add_signed(by),
            (libc::SEEK_END, _) => self.len(&opened)?.checked_add_signed(by),
            (libc::SEEK_DATA | libc::SEEK_HOLE, place) => {
                let (from, len, wants_hole) =
                    (by as u64, self.len(&opened)?, whence == libc::SEEK_HOLE);
                let found = match place.node() {
                    Some(Node { mount, file }) => self.volume(mount, |volume, caller| {
                        volume.collect_stores(caller.now_ns, file, from..u64::MAX);
                        volume.seek(file, from, wants_hole)
                    }),
                    None => (from < len).then_some(if wants_hole { len } else { from }),
                };
                Some(found.map_or_else(|| errno(libc::ENXIO), Ok)?)
            }
            _ => None,
        };
        let limit = if is_directory { i64::MAX as u64 } else { LEN_MAX };
        let Some(offset) = offset.filter(|offset| *offset <= limit) else {
            return errno(libc::EINVAL);
        };
        self.file(opened.id)?.offset = offset;
        Ok(offset as usize)
    }

    /// Serves the requests that mean something else for a file than for other objects.
    pub(in crate::kernel) fn file_ioctl(
        &mut self,
        fd: i32,
        request: libc::Ioctl,
        argument: Arg,
    ) -> Outcome {
        let opened = self.opened(fd)?;
        match request {
            libc::FIONREAD if opened.kind == libc::S_IFREG => {
                argument.write(self.len(&opened)?.wrapping_sub(opened.offset) as i32)?;
                Ok(0)
            }
            libc::FICLONE | libc::FICLONERANGE => errno(libc::EOPNOTSUPP),
            _ => errno(libc::ENOTTY),
        }
    }

    /// Only checks its argument: a read takes as long whether or not its pages are cached.
    pub(super) fn readahead(&mut self, fd: i32) -> Outcome {
        match self.opened(fd)? {
            opened if !opened.can_read() => errno(libc::EBADF),
            opened if opened.kind != libc::S_IFREG => errno(libc::EINVAL),
            _ => Ok(0),
        }
    }

    pub(super) fn fadvise(&mut self, fd: i32, len: i64, advice: i32) -> Outcome {
        match self.opened(fd)?.place {
            Place::Anonymous(libc::S_IFIFO) => errno(libc::ESPIPE),
            _ if len < 0 || !(0..=libc::POSIX_FADV_NOREUSE).contains(&advice) => {
                errno(libc::EINVAL)
            }
            // Linux does not evict pages that are mapped.
            Place::Inside(node)
                if advice == libc::POSIX_FADV_DONTNEED
                    && !self.machine().files.mirrors.contains_key(&node) =>
            {
                self.volume(node.mount, |volume, caller| volume.forget_cached(caller, node.file))?;
                Ok(0)
            }
            _ => Ok(0),
        }
    }
}
