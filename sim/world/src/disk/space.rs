//! ENOSPC for operations that do not grow a file, as on a sparse file or a copy-on-write file system.

use std::io;

use serde::{Deserialize, Serialize};

use super::fault::DiskFault;
use super::file::FileId;
use super::volume::Volume;

/// The file system's allocation unit, in bytes.
const BLOCK: usize = 4096;

/// An operation that needs a free block although it grows no file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Allocation {
    /// A write into a block of zeros, which the file system may not have allocated.
    Hole,
    /// Any write within a file's length.
    Overwrite,
    /// A sync of a file or a directory.
    Sync,
    /// A rename, or the creation of a file.
    Name,
}

impl Volume {
    /// Fails with ENOSPC if a fault makes this kind of operation need a block, and none is free.
    pub(super) fn allocate(&mut self, now_ns: u64, kind: Allocation) -> io::Result<()> {
        let fault = self.faults.iter().find(|it| it.fault == DiskFault::Allocates { kind });
        let Some(id) = fault.map(|it| it.id).filter(|_| self.free_bytes() < BLOCK as u64) else {
            return Ok(());
        };
        self.effects.entry(id).or_default().errors += 1;
        self.note_full(now_ns);
        Err(io::Error::from_raw_os_error(libc::ENOSPC))
    }

    /// Like [`Volume::allocate`], for the part of a write that lies within its file.
    pub(super) fn allocate_within(
        &mut self,
        now_ns: u64,
        file: FileId,
        offset: u64,
        end: u64,
    ) -> io::Result<()> {
        let Some(contents) = self.files.get(&file).filter(|it| offset < it.len()) else {
            return Ok(());
        };
        if self.faults.is_empty() {
            return Ok(());
        }
        // The holes of a sparse file count as growth instead.
        let bytes =
            if contents.cached.sparse().is_none() { contents.cached.as_slice() } else { &[] };
        let blocks = bytes.chunks(BLOCK).take((end as usize).div_ceil(BLOCK));
        if blocks.skip(offset as usize / BLOCK).any(|block| block.iter().all(|byte| *byte == 0)) {
            self.allocate(now_ns, Allocation::Hole)?;
        }
        self.allocate(now_ns, Allocation::Overwrite)
    }
}

#[cfg(test)]
mod tests {
    use mettle_platform::Open;

    use super::*;
    use crate::disk::{Caller, DiskConfig, IoMode};
    use crate::member::Member;
    use crate::stream::{FaultId, Streams};
    use crate::trace::{Keep, Trace};

    /// Returns whether a write into a hole, an overwrite, a sync and a rename fail with `free` bytes left.
    fn failures(kind: Allocation, free: u64) -> [bool; 4] {
        let trace = Trace::new(Keep::Nothing);
        let mut disk = Volume::new(Member::new(1), Streams::new(1), DiskConfig::default(), trace);
        let caller = Caller { now_ns: 0, incarnation: disk.boot(0), mode: IoMode::Waiting };
        let file = disk.open(caller, "a", Open::Create).result.unwrap();
        disk.write(caller, file, 8191, "x".into()).result.unwrap();
        disk.inject(0, FaultId(1), DiskFault::Full { quota_bytes: 8192 + free });
        disk.inject(0, FaultId(1), DiskFault::Allocates { kind });
        [
            disk.write(caller, file, 9, "x".into()),
            disk.write(caller, file, 4096, "x".into()),
            disk.sync(caller, file),
            disk.rename(caller, "a", "b"),
        ]
        .map(|it| it.result.is_err_and(|error| error.kind() == io::ErrorKind::StorageFull))
    }

    #[test]
    fn each_kind_fails_only_while_no_block_is_free() {
        assert_eq!(failures(Allocation::Hole, 4095), [true, false, false, false]);
        assert_eq!(failures(Allocation::Overwrite, 0), [true, true, false, false]);
        assert_eq!(failures(Allocation::Sync, 0), [false, false, true, false]);
        assert_eq!(failures(Allocation::Name, 0), [false, false, false, true]);
        assert_eq!(failures(Allocation::Overwrite, 4096), [false; 4]);
    }
}
