//! The settings of a process and its threads: limits, names, priorities and affinities.
//!
//! Priorities and affinities read back as they were set. They do not restrict the schedule, as Linux promises no order.

use std::collections::BTreeMap;

use super::credentials::Credentials;
use super::machine::CPUS;
use super::process::THREADS_MAX;
use super::time::{TICK_NS, timespec};
use super::{Kernel, Outcome, Sys, descriptor, errno, escape};
use crate::raw::{Arg, Call};

const ALL_CPUS: u64 = (1 << CPUS) - 1;
/// Maximum length of a thread's name, in bytes.
const NAME_BYTES: usize = 15;

#[derive(Clone)]
pub(super) struct ProcessAttributes {
    /// The supplementary groups, as `setgroups` passes them.
    pub(super) groups: Vec<u8>,
    pub(super) umask: u32,
    /// The soft and hard limits that were changed.
    pub(super) limits: BTreeMap<u32, [u64; 2]>,
}

impl Default for ProcessAttributes {
    fn default() -> ProcessAttributes {
        ProcessAttributes { groups: Vec::new(), umask: 0o022, limits: BTreeMap::new() }
    }
}

/// A new thread inherits these.
#[derive(Clone, Copy)]
pub(super) struct ThreadAttributes {
    pub(super) credentials: Credentials,
    cpus: u64,
    nice: i32,
    policy: i32,
}

impl Default for ThreadAttributes {
    fn default() -> ThreadAttributes {
        ThreadAttributes {
            credentials: Credentials::default(),
            cpus: ALL_CPUS,
            nice: 0,
            policy: libc::SCHED_OTHER,
        }
    }
}

fn initial_limit(resource: u32) -> [u64; 2] {
    match resource {
        libc::RLIMIT_STACK => [8 << 20, libc::RLIM_INFINITY],
        libc::RLIMIT_NOFILE => [descriptor::OPEN_MAX as u64; 2],
        libc::RLIMIT_NPROC => [THREADS_MAX as u64; 2],
        libc::RLIMIT_RTPRIO => [0; 2],
        _ => [libc::RLIM_INFINITY; 2],
    }
}

impl Sys<'_> {
    /// Serves a call that reads or changes a setting, or returns `None` for any other.
    pub(super) fn attributes(
        &mut self,
        Call { number, args: [a, b, c, d, ..] }: Call,
    ) -> Option<Outcome> {
        Some(match number {
            libc::SYS_umask => Ok(std::mem::replace(
                &mut self.process_mut().attributes.umask,
                a.int() as u32 & 0o777,
            ) as usize),
            libc::SYS_prlimit64 => self.prlimit(a, b.int() as u32, c, d),
            libc::SYS_prctl => {
                self.capability_control(a.int(), b, c).unwrap_or_else(|| self.prctl(a.int(), b))
            }
            libc::SYS_getcpu => self.getcpu(a, b),
            libc::SYS_sched_getaffinity | libc::SYS_sched_setaffinity
                if b.size() < size_of::<u64>() =>
            {
                errno(libc::EINVAL)
            }
            libc::SYS_sched_getaffinity => self
                .attributes_of(a.int())
                .and_then(|it| Ok(c.write(it.cpus).map(|()| size_of::<u64>())?)),
            libc::SYS_sched_setaffinity => self.set_affinity(a, c),
            libc::SYS_getpriority | libc::SYS_setpriority
                if a.int() as u32 != libc::PRIO_PROCESS =>
            {
                escape("the priorities of groups and users are not simulated")
            }
            // The result is offset, so that it is never negative.
            libc::SYS_getpriority => self.attributes_of(b.int()).map(|it| (20 - it.nice) as usize),
            libc::SYS_setpriority => {
                self.attributes_of(b.int()).map(|it| it.nice = c.int().clamp(-20, 19)).and(Ok(0))
            }
            libc::SYS_sched_getscheduler
            | libc::SYS_sched_setscheduler
            | libc::SYS_sched_getparam
            | libc::SYS_sched_setparam
                if a.int() < 0 =>
            {
                errno(libc::EINVAL)
            }
            libc::SYS_sched_getscheduler => {
                self.attributes_of(a.int()).map(|it| it.policy as usize)
            }
            libc::SYS_sched_setparam => self
                .attributes_of(a.int())
                .map(drop)
                .and_then(|()| if b.read::<i32>()? == 0 { Ok(0) } else { errno(libc::EINVAL) }),
            libc::SYS_sched_rr_get_interval => self
                .attributes_of(a.int())
                .and_then(|_| Ok(b.write(timespec(TICK_NS)).map(|()| 0)?)),
            libc::SYS_sched_getparam => {
                self.attributes_of(a.int()).and_then(|_| Ok(b.write(0i32).map(|()| 0)?))
            }
            libc::SYS_sched_get_priority_min | libc::SYS_sched_get_priority_max => match a.int() {
                libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE => Ok(0),
                libc::SCHED_FIFO | libc::SCHED_RR if number == libc::SYS_sched_get_priority_min => {
                    Ok(1)
                }
                libc::SCHED_FIFO | libc::SCHED_RR => Ok(99),
                _ => errno(libc::EINVAL),
            },
            // The simulated disk has no scheduler.
            libc::SYS_ioprio_get | libc::SYS_ioprio_set => Ok(0),
            libc::SYS_sched_setscheduler => match b.int() & !libc::SCHED_RESET_ON_FORK {
                libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE => {
                    self.attributes_of(a.int()).map(|it| it.policy = b.int()).and(Ok(0))
                }
                libc::SCHED_FIFO | libc::SCHED_RR => errno(libc::EPERM),
                _ => errno(libc::EINVAL),
            },
            _ => return None,
        })
    }

    /// Finds a thread of the host by its simulated id, or by the real one that glibc has stored.
    pub(super) fn attributes_of(&mut self, id: i32) -> Outcome<&mut ThreadAttributes> {
        let id = id as usize;
        let leader = self.process().leader;
        if id == 0 {
            return Ok(&mut self.thread().attributes);
        }
        let Kernel { threads, processes, .. } = &mut **self;
        let mut threads =
            threads.iter_mut().filter(|(_, it)| processes[it.process].leader == leader);
        let found = threads.find(|(_, thread)| [thread.tid, thread.real_id].contains(&id));
        found.map_or_else(|| errno(libc::ESRCH), |(_, thread)| Ok(&mut thread.attributes))
    }

    fn set_affinity(&mut self, thread: Arg, set: Arg) -> Outcome {
        let cpus @ 1.. = set.read::<u64>()? & ALL_CPUS else { return errno(libc::EINVAL) };
        self.attributes_of(thread.int())?.cpus = cpus;
        Ok(0)
    }

    fn getcpu(&mut self, cpu: Arg, node: Arg) -> Outcome {
        for (place, value) in [(cpu, self.thread().attributes.cpus.trailing_zeros()), (node, 0)] {
            if place != Arg::NULL {
                place.write(value)?;
            }
        }
        Ok(0)
    }

    pub(super) fn prlimit(&mut self, process: Arg, resource: u32, new: Arg, old: Arg) -> Outcome {
        use libc::{RLIMIT_AS, RLIMIT_CPU, RLIMIT_DATA, RLIMIT_FSIZE};
        let process = self.by_pid(process.int())?;
        if resource > libc::RLIMIT_RTTIME {
            return errno(libc::EINVAL);
        }
        let limits = &mut self.processes[process].attributes.limits;
        let before = limits.get(&resource).copied().unwrap_or(initial_limit(resource));
        if new != Arg::NULL {
            let [soft, hard] = new.read::<[u64; 2]>()?;
            if soft > hard {
                return errno(libc::EINVAL);
            }
            if soft < initial_limit(resource)[0]
                && matches!(resource, RLIMIT_AS | RLIMIT_CPU | RLIMIT_DATA | RLIMIT_FSIZE)
            {
                return escape("limits on memory, CPU time and file size are not simulated");
            }
            limits.insert(resource, [soft, hard]);
        }
        if old != Arg::NULL {
            old.write(before)?;
        }
        Ok(0)
    }

    fn prctl(&mut self, option: i32, argument: Arg) -> Outcome {
        match option {
            libc::PR_SET_NAME => {
                let bytes = (0..NAME_BYTES).map(|at| argument.at::<u8>(at).read::<u8>());
                let bytes: Vec<u8> =
                    bytes.take_while(|byte| !matches!(byte, Ok(0))).collect::<Result<_, _>>()?;
                self.thread().name = String::from_utf8_lossy(&bytes).into_owned();
            }
            libc::PR_GET_NAME => {
                let bytes: Vec<u8> =
                    self.thread().name.bytes().take(NAME_BYTES).chain([0]).collect();
                argument.write_bytes(&bytes)?;
            }
            libc::PR_SET_PDEATHSIG if (0..=64).contains(&argument.int()) => {
                self.process_mut().family.orphan_signal = argument.int();
            }
            libc::PR_GET_PDEATHSIG => argument.write(self.process().family.orphan_signal)?,
            libc::PR_SET_CHILD_SUBREAPER => {
                self.process_mut().family.is_subreaper = argument != Arg::NULL;
            }
            libc::PR_GET_CHILD_SUBREAPER => {
                argument.write(i32::from(self.process().family.is_subreaper))?;
            }
            libc::PR_GET_DUMPABLE => return Ok(1),
            // A mapping's name shows only in /proc, and a timer need not use its slack. There are no core dumps.
            libc::PR_SET_VMA | libc::PR_SET_TIMERSLACK | libc::PR_SET_DUMPABLE => {}
            // Callers expect this from a kernel that lacks an option.
            _ => return errno(libc::EINVAL),
        }
        Ok(0)
    }
}
