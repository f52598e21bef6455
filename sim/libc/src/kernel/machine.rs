//! What a process can learn about itself and its machine. None of it depends on the real machine.

use std::backtrace::Backtrace;
use std::ffi::c_long;

use rand::RngCore;

use super::{Outcome, Sys, errno, escape};
use crate::outcome::Exit;
use crate::raw::{Arg, Call, zeroed};

/// The number of CPUs that every simulated machine reports.
pub const CPUS: usize = 2;
/// The memory that every simulated machine reports, in bytes.
const MEMORY_BYTES: u64 = 8 << 30;
/// The first process id and thread id.
const FIRST_ID: usize = 1000;
/// The limit that every resource reports. It is a common stack size, and ample for descriptors.
const RESOURCE_LIMIT: u64 = 8 << 20;

/// Calls whose effect no simulated program can observe. No signal is ever delivered, and there is only one user.
const IGNORED: [c_long; 16] = [
    libc::SYS_rt_sigaction,
    libc::SYS_getuid,
    libc::SYS_geteuid,
    libc::SYS_getgid,
    libc::SYS_getegid,
    libc::SYS_umask,
    libc::SYS_fchmod,
    libc::SYS_fchown,
    libc::SYS_sched_setaffinity,
    libc::SYS_sched_setscheduler,
    libc::SYS_setpriority,
    libc::SYS_getpriority,
    libc::SYS_mlock,
    libc::SYS_munlock,
    libc::SYS_msync,
    libc::SYS_readahead,
];

impl Sys {
    /// Serves a call about the process or the machine, or returns `None` for any other.
    pub(super) fn machine(
        &mut self,
        Call { number, args: [a, b, c, d, ..] }: Call,
    ) -> Option<Outcome> {
        let written = |result: std::io::Result<()>| result.map(|()| 0).map_err(Into::into);
        Some(match number {
            libc::SYS_getrandom => written(a.write_bytes(&self.random(b.size()))).map(|_| b.size()),
            libc::SYS_getpid => Ok(FIRST_ID + self.process_id()),
            libc::SYS_gettid => Ok(FIRST_ID + self.me),
            libc::SYS_sched_getaffinity => {
                written(c.write((1u64 << CPUS) - 1)).map(|_| size_of::<u64>())
            }
            libc::SYS_clock_getres => written(b.write(libc::timespec { tv_sec: 0, tv_nsec: 1 })),
            libc::SYS_getrusage => written(b.write(zeroed::<libc::rusage>())),
            libc::SYS_prlimit64 if d == Arg::NULL => Ok(0),
            libc::SYS_prlimit64 => written(d.write([RESOURCE_LIMIT; 2])),
            libc::SYS_sysinfo => {
                let mut info: libc::sysinfo = zeroed();
                (info.totalram, info.freeram, info.mem_unit) = (MEMORY_BYTES, MEMORY_BYTES / 2, 1);
                written(a.write(info))
            }
            libc::SYS_uname => written(a.write(self.uname())),
            libc::SYS_prctl => match a.int() {
                libc::PR_SET_NAME | libc::PR_SET_VMA | libc::PR_SET_TIMERSLACK => Ok(0),
                libc::PR_GET_NAME => written(b.write(0u8)),
                _ => errno(libc::EINVAL),
            },
            libc::SYS_tgkill => self.signal(c.int()),
            libc::SYS_kill | libc::SYS_tkill => self.signal(b.int()),
            _ if IGNORED.contains(&number) => Ok(0),
            _ => return None,
        })
    }

    pub(super) fn random(&mut self, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        self.thread().entropy.fill_bytes(&mut bytes);
        bytes
    }

    fn uname(&self) -> libc::utsname {
        let mut names: libc::utsname = zeroed();
        let host = self.host().to_string();
        for (field, text) in [
            (&mut names.sysname, "Linux"),
            (&mut names.nodename, &host),
            (&mut names.release, "6.1.0"),
            (&mut names.machine, std::env::consts::ARCH),
        ] {
            field.iter_mut().zip(text.bytes()).for_each(|(to, byte)| *to = byte as libc::c_char);
        }
        names
    }

    fn signal(&mut self, signal: i32) -> Outcome {
        if signal != libc::SIGABRT {
            return escape(format!(
                "signals are not simulated, and the program sends signal {signal}"
            ));
        }
        self.exit_process(Exit::Panicked(
            "the process aborted".to_owned(),
            Backtrace::force_capture().into(),
        ))
    }
}
