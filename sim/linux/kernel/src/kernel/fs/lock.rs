//! Advisory locks: `flock`, and the record locks of a process or of an open file.

use std::ops::Range;

use super::open::Opened;
use super::path::Place;
use crate::kernel::descriptor::ObjectId;
use crate::kernel::process::ProcessId;
use crate::kernel::scheduler::{Deadline, Wait};
use crate::kernel::{Kernel, Outcome, Sys, errno, escape};
use crate::raw::Arg;

/// The end of a lock that covers the rest of its file.
const END: u64 = 1 << 63;
/// Maximum number of locks on a host.
const LOCKS_MAX: usize = 65_536;
/// The longest chain of waiting processes in which a deadlock is detected.
const CHAIN_MAX: usize = 12;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Flock(ObjectId),
    OpenFile(ObjectId),
    Process(ProcessId),
}

#[derive(Clone)]
pub(super) struct Lock {
    place: Place,
    owner: Owner,
    range: Range<u64>,
    /// `F_RDLCK` or `F_WRLCK`. A request may also be `F_UNLCK`.
    kind: i32,
}

impl Lock {
    fn blocks(&self, wanted: &Lock) -> bool {
        let is_flock = |lock: &Lock| matches!(lock.owner, Owner::Flock(_));
        self.place == wanted.place
            && self.owner != wanted.owner
            && is_flock(self) == is_flock(wanted)
            && self.range.start < wanted.range.end
            && wanted.range.start < self.range.end
            && wanted.kind != libc::F_UNLCK
            && (self.kind == libc::F_WRLCK || wanted.kind == libc::F_WRLCK)
    }
}

/// Writes the fields one by one, because the struct has padding.
fn write_lock(place: Arg, lock: libc::flock) -> std::io::Result<()> {
    place.write(lock.l_type as u16)?;
    place.at::<u16>(1).write(lock.l_whence as u16)?;
    place.at::<u64>(1).write([lock.l_start as u64, lock.l_len as u64])?;
    place.at::<u64>(3).write(lock.l_pid)
}

impl Kernel {
    /// Ends the locks of an open file whose last descriptor is closed.
    pub(super) fn release_file_locks(&mut self, process: ProcessId, id: ObjectId) {
        self.take_locks(process, |lock| {
            [Owner::Flock(id), Owner::OpenFile(id)].contains(&lock.owner)
        });
    }

    pub(super) fn release_record_locks(&mut self, process: ProcessId) {
        let owner = Owner::Process(process);
        self.machine_of(process).files.awaited_locks.retain(|_, lock| lock.owner != owner);
        self.take_locks(process, |lock| lock.owner == owner);
    }

    fn take_locks(&mut self, process: ProcessId, ends: impl FnMut(&mut Lock) -> bool) -> Vec<Lock> {
        let ended: Vec<Lock> = self.machine_of(process).files.locks.extract_if(.., ends).collect();
        if !ended.is_empty() {
            self.wake_all(Wait::FileLock(self.processes[process].leader));
        }
        ended
    }
}

impl Sys<'_> {
    /// Ends the process's record locks on a file, as closing any descriptor of it does.
    pub(in crate::kernel) fn release_process_locks(&mut self, fd: i32) {
        if !self.machine().files.locks.is_empty()
            && let Ok(Opened { place, .. }) = self.opened(fd)
        {
            self.set_lock(Lock {
                place,
                owner: Owner::Process(self.process_id()),
                range: 0..END,
                kind: libc::F_UNLCK,
            });
        }
    }

    /// Replaces the owner's locks in a range, splitting and merging them.
    fn set_lock(&mut self, mut new: Lock) {
        let (process, Range { start, end }) = (self.process_id(), new.range.clone());
        let touched = self.take_locks(process, |old| {
            old.owner == new.owner
                && old.place == new.place
                && old.range.start <= end
                && start <= old.range.end
        });
        let locks = &mut self.machine().files.locks;
        for old in touched {
            if old.kind == new.kind {
                new.range = new.range.start.min(old.range.start)..new.range.end.max(old.range.end);
            } else {
                let rest = [old.range.start..start, end..old.range.end]
                    .into_iter()
                    .filter(|it| !it.is_empty());
                locks.extend(rest.map(|range| Lock { range, ..old.clone() }));
            }
        }
        locks.extend((new.kind != libc::F_UNLCK).then_some(new));
    }

    fn conflict(&mut self, wanted: &Lock) -> Option<Lock> {
        let blocking = self.machine().files.locks.iter().filter(|held| held.blocks(wanted));
        blocking.min_by_key(|held| held.range.start).cloned()
    }

    /// Returns whether the holder of a lock waits for the caller, through a short chain. As on Linux, only the locks of
    /// processes count.
    fn would_deadlock(&mut self, wanted: &Lock) -> bool {
        let mut awaited = wanted.clone();
        for _ in 0..CHAIN_MAX {
            let Some(Lock { owner: holder @ Owner::Process(_), .. }) = self.conflict(&awaited)
            else {
                return false;
            };
            if holder == wanted.owner {
                return true;
            }
            let mut waits = self.machine().files.awaited_locks.values();
            let Some(next) = waits.find(|lock| lock.owner == holder) else { return false };
            awaited = next.clone();
        }
        false
    }

    fn acquire(&mut self, id: ObjectId, wanted: Lock, waits: bool) -> Outcome {
        if let Place::Anonymous(_) = wanted.place {
            return escape("locks are simulated only on files and directories");
        }
        while self.conflict(&wanted).is_some() {
            if !waits {
                return errno(libc::EAGAIN);
            }
            if self.would_deadlock(&wanted) {
                return errno(libc::EDEADLK);
            }
            let me = self.me;
            self.machine().files.awaited_locks.insert(me, wanted.clone());
            let waited =
                self.wait_or_restart(Wait::FileLock(self.process().leader), Deadline::Never);
            self.machine().files.awaited_locks.remove(&me);
            waited?;
            // Another thread may have closed the file, and nothing would then end the lock.
            self.get(id)?;
        }
        if wanted.range != (0..END) && self.machine().files.locks.len() >= LOCKS_MAX {
            return errno(libc::ENOLCK);
        }
        self.set_lock(wanted);
        Ok(0)
    }

    pub(super) fn flock(&mut self, fd: i32, operation: i32) -> Outcome {
        let kind = match operation & !libc::LOCK_NB {
            libc::LOCK_SH => libc::F_RDLCK,
            libc::LOCK_EX => libc::F_WRLCK,
            libc::LOCK_UN => libc::F_UNLCK,
            _ => return errno(libc::EINVAL),
        };
        let Opened { id, place, .. } = self.opened(fd)?;
        let wanted = Lock { place, owner: Owner::Flock(id), range: 0..END, kind };
        // A conversion gives up the old lock, even if it then fails.
        self.set_lock(Lock { kind: libc::F_UNLCK, ..wanted.clone() });
        self.acquire(id, wanted, operation & libc::LOCK_NB == 0)
    }

    fn lock_range(&mut self, opened: &Opened, request: &libc::flock) -> Outcome<Range<u64>> {
        let base = match i32::from(request.l_whence) {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => opened.offset,
            libc::SEEK_END => self.stat(&opened.place)?.len,
            _ => return errno(libc::EINVAL),
        };
        let at = i128::from(base) + i128::from(request.l_start);
        let other = if request.l_len == 0 { END.into() } else { at + i128::from(request.l_len) };
        if at >= END.into() || other > END.into() {
            return errno(libc::EOVERFLOW);
        }
        let Ok(start) = u64::try_from(at.min(other)) else { return errno(libc::EINVAL) };
        Ok(start..at.max(other) as u64)
    }

    pub(in crate::kernel) fn record_lock(
        &mut self,
        fd: i32,
        command: i32,
        argument: Arg,
    ) -> Outcome {
        let (opened, request) = (self.opened(fd)?, argument.read::<libc::flock>()?);
        let owner = match command {
            libc::F_GETLK | libc::F_SETLK | libc::F_SETLKW => Owner::Process(self.process_id()),
            _ if request.l_pid == 0 => Owner::OpenFile(opened.id),
            _ => return errno(libc::EINVAL),
        };
        let range = self.lock_range(&opened, &request)?;
        let wanted =
            Lock { place: opened.place.clone(), owner, range, kind: request.l_type.into() };
        match (wanted.kind, matches!(command, libc::F_GETLK | libc::F_OFD_GETLK)) {
            (libc::F_RDLCK | libc::F_WRLCK, true) => {
                write_lock(
                    argument,
                    match self.conflict(&wanted) {
                        None => libc::flock { l_type: libc::F_UNLCK as _, ..request },
                        Some(Lock { owner, range, kind, .. }) => libc::flock {
                            l_type: kind as _,
                            l_whence: libc::SEEK_SET as _,
                            l_start: range.start as i64,
                            l_len: if range.end == END {
                                0
                            } else {
                                (range.end - range.start) as i64
                            },
                            l_pid: if let Owner::Process(id) = owner {
                                self.processes[id].pid() as i32
                            } else {
                                -1
                            },
                        },
                    },
                )?;
                Ok(0)
            }
            (libc::F_RDLCK, _) if !opened.can_read() => errno(libc::EBADF),
            (libc::F_WRLCK, _) if !opened.can_write() => errno(libc::EBADF),
            (libc::F_RDLCK | libc::F_WRLCK | libc::F_UNLCK, false) => self.acquire(
                opened.id,
                wanted,
                matches!(command, libc::F_SETLKW | libc::F_OFD_SETLKW),
            ),
            _ => errno(libc::EINVAL),
        }
    }
}
