//! Copies from a file within the kernel. Each end is a descriptor, and null or a pointer to an offset.

use super::file::check_range;
use super::open::Opened;
use crate::kernel::io::Buffers;
use crate::kernel::{Outcome, Sys, errno};
use crate::raw::Arg;

/// Maximum number of bytes that one call copies. Both calls are documented to return short counts.
const COPY_MAX: usize = 64 << 20;
/// The same for a target that does not block. It takes little at a time, and the rest would be read in vain.
const NONBLOCKING_MAX: usize = 64 << 10;

fn given(offset: Arg) -> Outcome<Option<u64>> {
    Ok(if offset == Arg::NULL { None } else { Some(offset.read()?) })
}

impl Sys<'_> {
    pub(super) fn copy_file_range(
        &mut self,
        from: (i32, Arg),
        to: (i32, Arg),
        len: usize,
        flags: i32,
    ) -> Outcome {
        let (source, target) = (self.opened(from.0)?, self.opened(to.0)?);
        match (flags, source.kind, target.kind) {
            (0, libc::S_IFREG, libc::S_IFREG) => {}
            (0, libc::S_IFDIR, _) | (0, _, libc::S_IFDIR) => return errno(libc::EISDIR),
            _ => return errno(libc::EINVAL),
        }
        if !source.can_read() || !target.can_write() || target.has(libc::O_APPEND) {
            return errno(libc::EBADF);
        }
        if source.place.node().map(|it| it.mount) != target.place.node().map(|it| it.mount) {
            return errno(libc::EXDEV);
        }
        let (read_at, write_at) =
            (given(from.1)?.unwrap_or(source.offset), given(to.1)?.unwrap_or(target.offset));
        if read_at.max(write_at).checked_add(len as u64).is_none() {
            return errno(libc::EOVERFLOW);
        }
        let len = len.min(self.len(&source)?.saturating_sub(read_at) as usize);
        if source.place == target.place && read_at.abs_diff(write_at) < len as u64 {
            return errno(libc::EINVAL);
        }
        check_range(read_at.max(write_at), len)?;
        self.transfer(&source, from.1, to, len)
    }

    pub(super) fn sendfile(&mut self, to: i32, (from, offset): (i32, Arg), len: usize) -> Outcome {
        let (source, target) = (self.opened(from)?, self.opened(to)?);
        if !source.can_read() || !target.can_write() {
            return errno(libc::EBADF);
        }
        check_range(given(offset)?.unwrap_or(source.offset), len)?;
        if source.kind != libc::S_IFREG || target.has(libc::O_APPEND) {
            return errno(libc::EINVAL);
        }
        let takes_little = target.has(libc::O_NONBLOCK) && target.kind != libc::S_IFREG
            || target.kind == libc::S_IFIFO;
        self.transfer(
            &source,
            offset,
            (to, Arg::NULL),
            if takes_little { len.min(NONBLOCKING_MAX) } else { len },
        )
    }

    fn transfer(
        &mut self,
        source: &Opened,
        from: Arg,
        (target, to): (i32, Arg),
        len: usize,
    ) -> Outcome {
        let (read_at, write_at) = (given(from)?.unwrap_or(source.offset), given(to)?);
        let bytes = self.read_bytes(source, len.min(COPY_MAX), Some(read_at))?;
        if bytes.is_empty() {
            return Ok(0);
        }
        let count = self.write(target, &Buffers::owned(bytes), write_at)?;
        if from == Arg::NULL {
            self.file(source.id)?.offset = read_at + count as u64;
        } else {
            from.write(read_at + count as u64)?;
        }
        if let Some(at) = write_at {
            to.write(at + count as u64)?;
        }
        Ok(count)
    }
}
