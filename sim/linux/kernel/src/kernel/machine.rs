//! The state of each host, and what a process can learn about it. None of it depends on the real machine.

use std::collections::BTreeMap;

use mettle_world::host::Host;
use mettle_world::stream::TimeKeyedRng;
use rand_chacha::rand_core::RngCore;

use super::descriptor::ObjectId;
use super::fs::HostFiles;
use super::io::Buffers;
use super::net::UnixName;
use super::process::ProcessId;
use super::segment::Segment;
use super::semaphore::SemaphoreSet;
use super::{Kernel, Outcome, Sys, errno};
use crate::raw::{Call, zeroed};

/// The number of CPUs that every simulated machine reports.
pub const CPUS: usize = 2;
/// The memory that every simulated machine reports, in bytes.
pub(super) const MEMORY_BYTES: u64 = 8 << 30;
/// The release of Linux that it reports.
pub(super) const RELEASE: &str = "6.1.0";

/// What the processes of a host share. It lasts until the host loses power.
#[derive(Default)]
pub(super) struct Machine {
    /// How often the host had lost power before.
    pub(super) power_offs: u64,
    /// Its monotonic and its boot clock when the power returned (ns), in the terms of `Clocks`.
    rebooted_ns: Option<[u64; 2]>,
    /// Schedules its processes, if they are isolated.
    pub(super) schedule: Option<TimeKeyedRng>,
    pub(super) files: HostFiles,
    pub(super) segments: BTreeMap<i32, Segment>,
    pub(super) semaphores: BTreeMap<i32, SemaphoreSet>,
    pub(super) unix_names: BTreeMap<UnixName, ObjectId>,
}

impl Machine {
    pub(super) fn isolate(&mut self, schedule: TimeKeyedRng) {
        self.schedule = Some(schedule);
    }

    /// Without isolation the clocks do not restart, because statics keep their readings across a power loss.
    pub(super) fn rebooted_ns(&self) -> Option<[u64; 2]> {
        self.rebooted_ns.filter(|_| self.schedule.is_some())
    }
}

impl Kernel {
    pub(super) fn machine_of(&mut self, process: ProcessId) -> &mut Machine {
        self.machines.entry(self.processes[process].socket_owner.host).or_default()
    }

    /// Forgets all that was in the memory of `host`, if it has lost power since its last process started.
    pub(super) fn notice_reboot(&mut self, host: Host) {
        let power_offs = self.net.with(|net, _| net.power_offs(host));
        if self.machines.entry(host).or_default().power_offs != power_offs {
            let rebooted_ns = Some([self.clocks.monotonic(host), self.with_suspensions(host)]);
            self.machines.insert(host, Machine { power_offs, rebooted_ns, ..Machine::default() });
            self.clear_time_wait(host);
            self.clear_temporary_files(host);
        }
    }
}

impl Sys<'_> {
    /// Serves a call about the process or the machine, or returns `None` for any other.
    pub(super) fn machine_call(
        &mut self,
        Call { number, args: [a, b, c, ..] }: Call,
    ) -> Option<Outcome> {
        let written = |result: std::io::Result<()>| result.map(|()| 0).map_err(Into::into);
        Some(match number {
            libc::SYS_getrandom
                if c.int() as u32
                    & !(libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE)
                    != 0 =>
            {
                errno(libc::EINVAL)
            }
            libc::SYS_getrandom => {
                Buffers::one(a, b).and_then(|it| it.scatter(&self.random(it.len())))
            }
            libc::SYS_getpid => Ok(self.pid()),
            libc::SYS_gettid => Ok(self.thread().tid),
            libc::SYS_clock_getres => self.clock_getres(a, b),
            libc::SYS_times => self.times(a),
            libc::SYS_getrusage => self.getrusage(a.int(), b),
            libc::SYS_sysinfo => {
                // As words, because the struct has padding: uptime, total and free memory, processes, and the unit.
                let mut info = [0; 14];
                (info[0], info[4], info[5]) =
                    (self.uptime_seconds() as u64, MEMORY_BYTES, MEMORY_BYTES / 2);
                (info[10], info[13]) = (1, 1);
                written(a.write(info))
            }
            libc::SYS_uname => written(a.write(self.uname())),
            // There is no swap.
            libc::SYS_mlock
            | libc::SYS_mlock2
            | libc::SYS_munlock
            | libc::SYS_mlockall
            | libc::SYS_munlockall => Ok(0),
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
        let host = self.host_name();
        for (field, text) in [
            (&mut names.sysname, "Linux"),
            (&mut names.nodename, &host),
            (&mut names.release, RELEASE),
            (&mut names.machine, std::env::consts::ARCH),
        ] {
            field[..64]
                .iter_mut()
                .zip(text.bytes())
                .for_each(|(to, byte)| *to = byte as libc::c_char);
        }
        names
    }
}
