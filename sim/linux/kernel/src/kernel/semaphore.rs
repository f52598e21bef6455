//! System V semaphores. A set outlives its processes, until it is removed or the host loses power.

use std::collections::BTreeMap;

use super::process::{ProcessId, ThreadId};
use super::scheduler::Wait;
use super::{Kernel, Outcome, Sys, errno, escape};
use crate::raw::{Arg, Call};

/// Linux's default limits: the sets of a host, the semaphores of a set, the operations of a call, and a value.
const SETS_MAX: usize = 32_000;
const SEMAPHORES_MAX: usize = 32_000;
const OPERATIONS_MAX: usize = 500;
const VALUE_MAX: i32 = 32_767;

/// A `sembuf`.
#[derive(Clone, Copy)]
struct Operation {
    index: usize,
    /// 0 waits for a value of 0.
    change: i32,
    flags: i32,
}

/// The operations of one call, which happen all at once.
struct Request {
    thread: ThreadId,
    process: ProcessId,
    pid: usize,
    operations: Vec<Operation>,
    /// The operation that it waits for.
    blocked_at: Option<Operation>,
    /// The errno with which it has failed, or 0.
    error: i32,
}

#[derive(Clone, Default)]
struct Semaphore {
    value: i32,
    last_pid: usize,
    /// What the end of each process adds to the value.
    undo: BTreeMap<ProcessId, i32>,
}

pub(super) struct SemaphoreSet {
    key: i32,
    mode: u32,
    /// The user and the group that created it.
    creator: [u32; 2],
    /// Whether any operation has happened. Programs wait for that to know that a set is initialized.
    is_used: bool,
    semaphores: Vec<Semaphore>,
    /// Oldest first. A request stays until its thread has taken the result.
    requests: Vec<Request>,
}

impl SemaphoreSet {
    /// Carries out a request, or records why it cannot be.
    fn attempt(&mut self, position: usize) {
        let request = &mut self.requests[position];
        let mut values = BTreeMap::new();
        request.blocked_at = None;
        for &operation in &request.operations {
            let value =
                values.entry(operation.index).or_insert(self.semaphores[operation.index].value);
            let must_wait =
                if operation.change == 0 { *value != 0 } else { *value + operation.change < 0 };
            *value += operation.change;
            match (must_wait, operation.flags & libc::IPC_NOWAIT) {
                (true, 0) => request.blocked_at = Some(operation),
                (true, _) => request.error = libc::EAGAIN,
                (false, _) if *value > VALUE_MAX => request.error = libc::ERANGE,
                (false, _) => continue,
            }
            return;
        }
        self.is_used = true;
        for &Operation { index, change, flags } in &request.operations {
            let semaphore = &mut self.semaphores[index];
            semaphore.value += change;
            semaphore.last_pid = request.pid;
            if flags & libc::SEM_UNDO != 0 {
                *semaphore.undo.entry(request.process).or_default() -= change;
            }
        }
    }

    /// Completes the waiting requests that now can be, and returns their threads.
    fn complete_requests(&mut self) -> Vec<ThreadId> {
        let mut completed = Vec::new();
        let mut position = 0;
        while let Some(request) = self.requests.get(position) {
            position += 1;
            if request.blocked_at.is_some() {
                self.attempt(position - 1);
                if self.requests[position - 1].blocked_at.is_none() {
                    completed.push(self.requests[position - 1].thread);
                    position = 0;
                }
            }
        }
        completed
    }
}

impl Kernel {
    fn wake_requesters(&mut self, threads: impl IntoIterator<Item = ThreadId>) {
        for id in threads {
            if let Some(thread) =
                self.threads.get_mut(&id).filter(|thread| thread.wait == Wait::Semaphores)
            {
                thread.wait = Wait::Nothing;
            }
        }
    }

    /// Reverts the operations with `SEM_UNDO` of a process that has ended.
    pub(super) fn undo_semaphores(&mut self, process: ProcessId) {
        let mut completed = Vec::new();
        for set in self.machine_of(process).semaphores.values_mut() {
            set.requests.retain(|request| request.process != process);
            for semaphore in &mut set.semaphores {
                let change = semaphore.undo.remove(&process).unwrap_or(0);
                semaphore.value = (semaphore.value + change).clamp(0, VALUE_MAX);
            }
            completed.extend(set.complete_requests());
        }
        self.wake_requesters(completed);
    }
}

fn read_halves(address: Arg, count: usize) -> Outcome<Vec<u16>> {
    let mut bytes = Vec::new();
    address.read_into(2 * count, &mut bytes)?;
    Ok(bytes.as_chunks().0.iter().copied().map(u16::from_ne_bytes).collect())
}

impl Sys<'_> {
    /// Serves a call about semaphores, or returns `None` for any other.
    pub(super) fn semaphore_call(
        &mut self,
        Call { number, args: [a, b, c, d, ..] }: Call,
    ) -> Option<Outcome> {
        Some(match number {
            _ if !self.is_isolated() => return None,
            libc::SYS_semget => self.semget(a.int(), b.int() as usize, c.int()),
            libc::SYS_semop => self.semop(a.int(), [b, c], Arg::NULL),
            libc::SYS_semtimedop => self.semop(a.int(), [b, c], d),
            libc::SYS_semctl => self.semctl(a.int(), b.int() as usize, c.int(), d),
            _ => return None,
        })
    }

    fn semaphore_set(&mut self, id: i32) -> Outcome<&mut SemaphoreSet> {
        self.machine().semaphores.get_mut(&id).map_or_else(|| errno(libc::EINVAL), Ok)
    }

    fn semget(&mut self, key: i32, count: usize, flags: i32) -> Outcome {
        let sets = &self.machine().semaphores;
        let has = |flag| flags & flag == flag;
        match sets.iter().find(|(_, set)| set.key == key && key != libc::IPC_PRIVATE) {
            _ if count > SEMAPHORES_MAX => return errno(libc::EINVAL),
            Some(_) if has(libc::IPC_CREAT | libc::IPC_EXCL) => return errno(libc::EEXIST),
            Some((_, set)) if set.semaphores.len() < count => return errno(libc::EINVAL),
            Some((id, _)) => return Ok(*id as usize),
            None if key != libc::IPC_PRIVATE && !has(libc::IPC_CREAT) => {
                return errno(libc::ENOENT);
            }
            None if count == 0 => return errno(libc::EINVAL),
            None if sets.len() >= SETS_MAX => return errno(libc::ENOSPC),
            None => {}
        }
        let set = SemaphoreSet {
            key,
            mode: flags as u32 & 0o777,
            creator: self.credentials().effective(),
            is_used: false,
            semaphores: vec![Semaphore::default(); count],
            requests: Vec::new(),
        };
        let id = self.next_memory() as i32;
        self.machine().semaphores.insert(id, set);
        Ok(id as usize)
    }

    fn semop(&mut self, id: i32, [array, count]: [Arg; 2], timeout: Arg) -> Outcome {
        let halves = match count.int() as u32 as usize {
            0 => return errno(libc::EINVAL),
            count if count > OPERATIONS_MAX => return errno(libc::E2BIG),
            count => read_halves(array, 3 * count)?,
        };
        let decode = |&[index, change, flags]: &[u16; 3]| Operation {
            index: index.into(),
            change: (change as i16).into(),
            flags: flags.into(),
        };
        let operations: Vec<_> = halves.as_chunks().0.iter().map(decode).collect();
        let deadline = self.after_timespec(timeout)?;
        let (thread, process, pid) = (self.me, self.process_id(), self.pid());
        let set = self.semaphore_set(id)?;
        if operations.iter().any(|operation| set.semaphores.len() <= operation.index) {
            return errno(libc::EFBIG);
        }
        set.requests.push(Request { thread, process, pid, operations, blocked_at: None, error: 0 });
        set.attempt(set.requests.len() - 1);
        let completed = set.complete_requests();
        self.wake_requesters(completed);
        let mut waited = Ok(true);
        loop {
            let requests = &mut self.semaphore_set(id).or(errno(libc::EIDRM))?.requests;
            let may_wait = matches!(waited, Ok(true));
            let is_over = |request: &mut Request| {
                request.thread == thread && (request.blocked_at.is_none() || !may_wait)
            };
            let ended = requests.extract_if(.., is_over).next();
            match ended {
                Some(Request { blocked_at: Some(_), .. }) => {
                    return waited.and(errno(libc::EAGAIN));
                }
                Some(Request { error: 0, .. }) => return Ok(0),
                Some(Request { error, .. }) => return errno(error),
                None => waited = self.wait_or_interrupt(Wait::Semaphores, deadline),
            }
        }
    }

    fn semctl(&mut self, id: i32, index: usize, command: i32, argument: Arg) -> Outcome {
        let set = self.semaphore_set(id)?;
        let waiting = |for_zero: bool| {
            let blocked = set.requests.iter().filter_map(|request| request.blocked_at);
            blocked
                .filter(|operation| operation.index == index && (operation.change == 0) == for_zero)
                .count()
        };
        match (command, set.semaphores.get(index)) {
            (libc::GETVAL | libc::GETPID | libc::GETNCNT | libc::GETZCNT | libc::SETVAL, None) => {
                errno(libc::EINVAL)
            }
            (libc::GETVAL, Some(semaphore)) => Ok(semaphore.value as usize),
            (libc::GETPID, Some(semaphore)) => Ok(semaphore.last_pid),
            (libc::GETNCNT | libc::GETZCNT, _) => Ok(waiting(command == libc::GETZCNT)),
            (libc::GETALL, _) => {
                let values = set.semaphores.iter().map(|semaphore| semaphore.value as u16);
                argument.write_bytes(&values.flat_map(u16::to_ne_bytes).collect::<Vec<_>>())?;
                Ok(0)
            }
            (libc::SETVAL, _) => self.set_semaphores(id, index, &[argument.int()]),
            (libc::SETALL, _) => {
                let values = read_halves(argument, set.semaphores.len())?;
                self.set_semaphores(id, 0, &values.into_iter().map(i32::from).collect::<Vec<_>>())
            }
            (libc::IPC_STAT, _) => self.write_semaphore_status(id, argument),
            (libc::IPC_SET, _) => {
                set.mode = u32::from(argument.at::<u32>(5).read::<u16>()?) & 0o777;
                Ok(0)
            }
            (libc::IPC_RMID, _) => {
                let requests = std::mem::take(&mut set.requests);
                self.machine().semaphores.remove(&id);
                self.wake_requesters(requests.iter().map(|request| request.thread));
                Ok(0)
            }
            _ => escape(format!("command {command} is not simulated")),
        }
    }

    fn set_semaphores(&mut self, id: i32, first: usize, values: &[i32]) -> Outcome {
        if !values.iter().all(|value| (0..=VALUE_MAX).contains(value)) {
            return errno(libc::ERANGE);
        }
        let last_pid = self.pid();
        let set = self.semaphore_set(id)?;
        for (semaphore, &value) in set.semaphores[first..].iter_mut().zip(values) {
            *semaphore = Semaphore { value, last_pid, undo: BTreeMap::new() };
        }
        let completed = set.complete_requests();
        self.wake_requesters(completed);
        Ok(0)
    }

    /// Writes a `semid_ds`, in which the time of the last operation is now or 0.
    fn write_semaphore_status(&mut self, id: i32, buffer: Arg) -> Outcome {
        let now = self.reading(true) / super::time::SECOND;
        let set = self.semaphore_set(id)?;
        let [user, group] = set.creator;
        let mut bytes =
            [set.key as u32, user, group, user, group, set.mode].map(u32::to_ne_bytes).concat();
        let words = [
            0,
            0,
            0,
            if set.is_used { now } else { 0 },
            0,
            now,
            0,
            set.semaphores.len() as u64,
            0,
            0,
        ];
        bytes.extend(words.map(u64::to_ne_bytes).concat());
        buffer.write_bytes(&bytes)?;
        Ok(0)
    }
}
