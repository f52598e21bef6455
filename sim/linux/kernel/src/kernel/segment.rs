//! System V shared memory. A segment outlives its processes, until it is removed or the host loses power.

use std::fs::File;
use std::sync::Arc;

use super::fs::real;
use super::machine::MEMORY_BYTES;
use super::shared_memory::{Region, pages};
use super::{Outcome, Sys, errno, escape};
use crate::raw::{self, Arg, Call};

/// Maximum number of segments on a host. Each has a real descriptor.
const SEGMENTS_MAX: usize = 128;

pub(super) struct Segment {
    key: i32,
    len: usize,
    mode: u32,
    /// The process, the user and the group that created it.
    creator: [u32; 3],
    file: Arc<File>,
    is_removed: bool,
}

impl Sys<'_> {
    /// Serves a call about segments, or returns `None` for any other. The id of one is the number of its memory.
    pub(super) fn segment_call(
        &mut self,
        Call { number, args: [a, b, c, ..] }: Call,
    ) -> Option<Outcome> {
        let calls = [libc::SYS_shmget, libc::SYS_shmat, libc::SYS_shmdt, libc::SYS_shmctl];
        if !calls.contains(&number) || !self.is_isolated() {
            return None;
        }
        self.drop_removed_segments();
        Some(match number {
            libc::SYS_shmget => self.shmget(a.int(), b.size(), c.int()),
            libc::SYS_shmat => self.shmat(a.int(), b.size(), c.int()),
            libc::SYS_shmdt => self.shmdt(a.size()),
            _ => self.shmctl(a.int(), b.int(), c),
        })
    }

    fn attachments(&self, id: i32) -> usize {
        let processes = self.neighbours(self.process_id()).into_iter();
        let regions = processes.flat_map(|process| &self.processes[process].regions.0);
        regions.filter(|it| it.memory == id as u64).count()
    }

    fn drop_removed_segments(&mut self) {
        let mut segments = std::mem::take(&mut self.machine().segments);
        segments.retain(|id, it| !it.is_removed || self.attachments(*id) > 0);
        self.machine().segments = segments;
    }

    fn segment(&mut self, id: i32) -> Outcome<&mut Segment> {
        self.machine().segments.get_mut(&id).map_or_else(|| errno(libc::EINVAL), Ok)
    }

    fn shmget(&mut self, key: i32, len: usize, flags: i32) -> Outcome {
        let (segments, has) = (&self.machine().segments, |flag| flags & flag == flag);
        match segments.iter().find(|(_, it)| it.key == key && key != libc::IPC_PRIVATE) {
            Some(_) if has(libc::IPC_CREAT | libc::IPC_EXCL) => return errno(libc::EEXIST),
            Some((_, it)) if it.len < len => return errno(libc::EINVAL),
            Some((id, _)) => return Ok(*id as usize),
            None if key != libc::IPC_PRIVATE && !has(libc::IPC_CREAT) => {
                return errno(libc::ENOENT);
            }
            None if len == 0 => return errno(libc::EINVAL),
            None if has(libc::SHM_HUGETLB) || len as u64 > MEMORY_BYTES => {
                return errno(libc::ENOMEM);
            }
            None if segments.len() >= SEGMENTS_MAX => return errno(libc::ENOSPC),
            None => {}
        }
        let file = Arc::new(real(raw::memory_file())?);
        real(file.set_len(pages(0, len).end as u64))?;
        let ([user, group], id) = (self.credentials().effective(), self.next_memory() as i32);
        let (mode, creator) = (flags as u32 & 0o777, [self.pid() as u32, user, group]);
        self.machine()
            .segments
            .insert(id, Segment { key, len, mode, creator, file, is_removed: false });
        Ok(id as usize)
    }

    fn shmat(&mut self, id: i32, address: usize, flags: i32) -> Outcome {
        if flags & !libc::SHM_RDONLY != 0 {
            return escape(format!("the flags {flags:#x} are not simulated"));
        }
        let Segment { len, file, .. } = self.segment(id)?;
        let (len, file, is_writable) = (*len, file.clone(), flags == 0);
        let access = libc::PROT_READ | if is_writable { libc::PROT_WRITE } else { 0 };
        let placement = libc::MAP_SHARED | if address == 0 { 0 } else { libc::MAP_FIXED_NOREPLACE };
        let call =
            Call::remote(libc::SYS_mmap, [address, len, access as usize, placement as usize, 0, 0]);
        let address = match self.guest.map(call, &file, is_writable) {
            Err(super::Failure::Errno(libc::EEXIST)) => return errno(libc::EINVAL),
            outcome => outcome?,
        };
        let region =
            Region { range: pages(address, len), memory: id as u64, offset: 0, is_synced: false };
        self.process_mut().regions.insert(region);
        Ok(address)
    }

    fn shmdt(&mut self, address: usize) -> Outcome {
        let Some((id, 0)) = self.process().regions.locate(address) else {
            return errno(libc::EINVAL);
        };
        let len = self.segment(id as i32)?.len;
        self.note_unmap(address, len);
        self.guest.forward(Call::remote(libc::SYS_munmap, [address, len, 0, 0, 0, 0]))
    }

    fn shmctl(&mut self, id: i32, command: i32, buffer: Arg) -> Outcome {
        /// The bit in the mode of a segment that is removed once nothing is attached.
        const REMOVED: u32 = 0o1000;
        let (attachments, segment) = (self.attachments(id), self.segment(id)?);
        match command {
            libc::IPC_RMID => (segment.key, segment.is_removed) = (libc::IPC_PRIVATE, true),
            libc::IPC_STAT => {
                // A `shmid_ds`, as words.
                let (mut words, [pid, user, group]) = ([0; 14], segment.creator);
                let pair = |low: u32, high: u32| u64::from(low) | u64::from(high) << 32;
                let mode = segment.mode | if segment.is_removed { REMOVED } else { 0 };
                words[..3].copy_from_slice(&[
                    pair(segment.key as u32, user),
                    pair(group, user),
                    pair(group, mode),
                ]);
                (words[6], words[10], words[11]) =
                    (segment.len as u64, pid.into(), attachments as u64);
                buffer.write(words)?;
            }
            libc::SHM_LOCK | libc::SHM_UNLOCK => {}
            _ => return escape(format!("command {command} is not simulated")),
        }
        Ok(0)
    }
}
