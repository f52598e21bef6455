//! Makes files durable.

use std::ops::Range;

use mettle_world::disk::Completion;

use super::file::LEN_MAX;
use super::mount::{DISK, Node};
use super::path::Place;
use crate::kernel::descriptor::{DescriptorKind, ObjectId};
use crate::kernel::{Kernel, Outcome, Sys, errno};
use crate::outcome::{Event, Notice};

impl Sys<'_> {
    pub(in crate::kernel) fn fsync(&mut self, fd: i32) -> Outcome {
        let opened = self.opened(fd)?;
        match opened.place {
            Place::Inside(node) => self.sync_node(node, None, Some(opened.id)),
            Place::Outside(path) => {
                self.twin(&path).map_or(Ok(0), |twin| self.sync_node(twin, None, None))
            }
            Place::Anonymous(_) => errno(libc::EINVAL),
        }
    }

    /// Syncs a directory, a file or a range of it. As on Linux, each open file reports a failure once, whichever met it.
    pub(super) fn sync_node(
        &mut self,
        node: Node,
        range: Option<Range<u64>>,
        through: Option<ObjectId>,
    ) -> Outcome {
        if node.mount != DISK {
            if !node.file.is_directory()
                && let Ok(path) = self.absolute(&Place::Inside(node))
            {
                self.guest.notify(Notice::SyncedInMemory(&String::from_utf8_lossy(&path)));
            }
            return Ok(0);
        }
        let synced = self.volume(DISK, |volume, caller| {
            volume.collect_stores(caller.now_ns, node.file, 0..LEN_MAX);
            match range {
                Some(range) => volume.sync_range(caller, node.file, range),
                None => volume.sync(caller, node.file),
            }
        });
        if let (Err(error), false) = (&synced.result, node.file.is_directory()) {
            let leader = self.process().leader;
            let Kernel { objects, processes, .. } = &mut **self;
            for object in objects.values_mut().filter(|it| processes[it.process].leader == leader) {
                if let DescriptorKind::File(file) = &mut object.kind
                    && file.place == Place::Inside(node)
                {
                    file.sync_error = error.raw_os_error();
                }
            }
            self.mirror(node, 0..LEN_MAX)?;
        }
        let outcome = self.await_sync(synced);
        through.and_then(|id| self.file(id).ok()?.sync_error.take()).map_or(outcome, errno)
    }

    fn await_sync(&mut self, synced: Completion<()>) -> Outcome {
        self.totals.syncs += 1;
        self.process_mut().syncing += 1;
        let outcome = self.complete(DISK, Some(Event::SyncStarted), synced);
        self.process_mut().syncing -= 1;
        outcome?;
        self.tell(Event::SyncFinished);
        Ok(0)
    }

    pub(super) fn sync_disk(&mut self, can_fail: bool) -> Outcome {
        if self.host().member().is_none() {
            return Ok(0);
        }
        let synced = self.volume(DISK, |volume, caller| {
            volume.collect_all_stores(caller.now_ns);
            volume.sync_all(caller, can_fail)
        });
        self.await_sync(synced)
    }

    pub(super) fn syncfs(&mut self, fd: i32) -> Outcome {
        match self.opened(fd)?.place {
            Place::Inside(Node { mount: DISK, .. }) => self.sync_disk(true),
            Place::Outside(path) if self.is_overlaid(&path) && self.upper() == Some(DISK) => {
                self.sync_disk(true)
            }
            _ => Ok(0),
        }
    }

    /// Makes nothing durable by itself: Linux writes no metadata for it, and does not flush the device's cache.
    pub(super) fn sync_file_range(&mut self, fd: i32, start: i64, len: i64, flags: i32) -> Outcome {
        const FLAGS: u32 = libc::SYNC_FILE_RANGE_WAIT_BEFORE
            | libc::SYNC_FILE_RANGE_WRITE
            | libc::SYNC_FILE_RANGE_WAIT_AFTER;
        match self.opened(fd)?.place {
            _ if flags as u32 & !FLAGS != 0
                || start < 0
                || len < 0
                || start.checked_add(len).is_none() =>
            {
                return errno(libc::EINVAL);
            }
            Place::Anonymous(_) => return errno(libc::ESPIPE),
            Place::Inside(Node { mount, file })
                if flags as u32 & libc::SYNC_FILE_RANGE_WRITE != 0 =>
            {
                let end = if len == 0 { u64::MAX } else { (start + len) as u64 };
                self.volume(mount, |volume, caller| {
                    volume.collect_stores(caller.now_ns, file, start as u64..end);
                    volume.start_writeback(caller.now_ns, file, start as u64..end);
                });
            }
            _ => {}
        }
        Ok(0)
    }
}
