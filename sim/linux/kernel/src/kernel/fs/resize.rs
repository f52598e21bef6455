//! Changes the length and the space of files.

use libc::{
    FALLOC_FL_COLLAPSE_RANGE, FALLOC_FL_INSERT_RANGE, FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE,
    FALLOC_FL_ZERO_RANGE,
};
use mettle_world::disk::{Fallocate, PAGE};

use super::file::LEN_MAX;
use super::mount::{CAPACITY_BYTES, Node};
use crate::kernel::descriptor::DescriptorKind;
use crate::kernel::guest::Sink;
use crate::kernel::{Outcome, Sys, errno};
use crate::outcome::Event;
use crate::raw::Arg;

impl Sys<'_> {
    pub(super) fn resize(&mut self, node: Node, len: u64) -> Outcome {
        if len > LEN_MAX {
            return errno(libc::EFBIG);
        }
        let resized =
            self.issue(node.mount, |volume, caller| volume.set_len(caller, node.file, len));
        self.mirror(node, 0..0)?;
        if resized.result.is_ok() {
            self.announce(node, libc::IN_MODIFY);
        }
        self.complete(node.mount, Some(Event::FileResized), resized).and(Ok(0))
    }

    pub(super) fn truncate(&mut self, path: Arg, len: i64) -> Outcome {
        let Ok(len) = u64::try_from(len) else { return errno(libc::EINVAL) };
        let place = self.find((libc::AT_FDCWD, path), 0)?;
        let node = self.changeable(&place)?;
        if node.file.is_directory() { errno(libc::EISDIR) } else { self.resize(node, len) }
    }

    pub(super) fn ftruncate(&mut self, fd: i32, len: i64) -> Outcome {
        let Ok(len) = u64::try_from(len) else { return errno(libc::EINVAL) };
        // To the libraries that write them, the assertions are a file.
        if matches!(self.kind(fd)?, DescriptorKind::Output(Sink::Assertions)) {
            return Ok(0);
        }
        let opened = self.opened(fd)?;
        match opened.place.node() {
            Some(node) if opened.can_write() => self.resize(node, len),
            _ => errno(libc::EINVAL),
        }
    }

    pub(super) fn fallocate(&mut self, fd: i32, flags: i32, offset: i64, len: i64) -> Outcome {
        let opened = self.opened(fd)?;
        let (Ok(start), Ok(len @ 1..)) = (u64::try_from(offset), u64::try_from(len)) else {
            return errno(libc::EINVAL);
        };
        let mode = match (flags & !FALLOC_FL_KEEP_SIZE, flags & FALLOC_FL_KEEP_SIZE == 0) {
            (0, extends) => Fallocate::Reserve { zeroes: false, extends },
            (FALLOC_FL_ZERO_RANGE, extends) => Fallocate::Reserve { zeroes: true, extends },
            (FALLOC_FL_PUNCH_HOLE, false) => Fallocate::Punch,
            (FALLOC_FL_COLLAPSE_RANGE, true) => Fallocate::Collapse,
            (FALLOC_FL_INSERT_RANGE, true) => Fallocate::Insert,
            _ => return errno(libc::EOPNOTSUPP),
        };
        if !opened.can_write() {
            return errno(libc::EBADF);
        }
        let Some(node) = opened.place.node() else {
            return errno(if opened.kind == libc::S_IFIFO { libc::ESPIPE } else { libc::ENODEV });
        };
        let (end, old_len, is_aligned) =
            (start + len, self.len(&opened)?, (start | len).is_multiple_of(PAGE));
        let changed = match mode {
            _ if end > LEN_MAX => return errno(libc::EFBIG),
            Fallocate::Reserve { .. } if len > CAPACITY_BYTES => return errno(libc::ENOSPC),
            Fallocate::Collapse if !is_aligned || end >= old_len => return errno(libc::EINVAL),
            Fallocate::Insert if !is_aligned || start >= old_len => return errno(libc::EINVAL),
            Fallocate::Insert if old_len + len > LEN_MAX => return errno(libc::EFBIG),
            Fallocate::Collapse | Fallocate::Insert => start..LEN_MAX,
            Fallocate::Reserve { zeroes: false, .. } => 0..0,
            _ => start..end,
        };
        let done = self.issue(node.mount, |volume, caller| {
            volume.collect_stores(caller.now_ns, node.file, changed.clone());
            volume.fallocate(caller, node.file, mode, start..end)
        });
        self.mirror(node, changed)?;
        if done.result.is_ok() {
            self.announce(node, libc::IN_MODIFY);
        }
        let event =
            if self.len(&opened)? == old_len { Event::FileWritten } else { Event::FileResized };
        self.complete(node.mount, Some(event), done).and(Ok(0))
    }
}
