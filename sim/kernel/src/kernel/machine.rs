//! What a process can learn about itself and its machine. None of it depends on the real machine.

use rand_chacha::rand_core::RngCore;

use super::io::Buffers;
use super::process::FIRST_ID;
use super::{Outcome, Sys, errno};
use crate::raw::{Call, zeroed};

/// The number of CPUs that every simulated machine reports.
pub const CPUS: usize = 2;
/// The memory that every simulated machine reports, in bytes.
const MEMORY_BYTES: u64 = 8 << 30;

impl Sys<'_> {
    /// Serves a call about the process or the machine, or returns `None` for any other.
    pub(super) fn machine(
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
            libc::SYS_gettid => Ok(FIRST_ID + self.me),
            libc::SYS_clock_getres => super::time::clock_getres(a, b),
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
            // The only user is root, and there is no swap.
            libc::SYS_getuid
            | libc::SYS_geteuid
            | libc::SYS_getgid
            | libc::SYS_getegid
            | libc::SYS_mlock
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
}
