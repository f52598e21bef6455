//! The usual files of `/proc`, `/sys` and `/dev`, for isolated processes. Those that no runtime needs do not exist.

use std::fmt::Write as _;

use rand_chacha::rand_core::RngCore as _;

use super::inotify::WATCHES_MAX;
use super::mount::within;
use super::outside::{DIRECTORY, Outside};
use super::path::Place;
use crate::kernel::Sys;
use crate::kernel::capabilities::LAST_CAPABILITY;
use crate::kernel::descriptor::ObjectId;
use crate::kernel::guest::Provided;
use crate::kernel::machine::{CPUS, MEMORY_BYTES, RELEASE};
use crate::kernel::process::ProcessId;
use crate::kernel::time::{SECOND, TICK_NS};

const LINKS: [(&str, &str); 5] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
    ("/var/run", "/run"),
];

/// Returns the text of a file, without its last newline.
type Text = fn(&mut Sys) -> String;

const FILES: [(&str, Text); 31] = [
    ("/proc/cpuinfo", |_| (0..CPUS).map(cpu).collect::<Vec<_>>().join("\n")),
    ("/proc/loadavg", |sys| format!("0.00 0.00 0.00 1/1 {}", sys.pid())),
    ("/proc/meminfo", |_| memory()),
    ("/proc/mounts", mounts),
    ("/proc/net/dev", |sys| sys.device_table()),
    ("/proc/net/route", |sys| sys.route_table()),
    ("/proc/net/tcp", |sys| sys.socket_table(libc::AF_INET, libc::SOCK_STREAM)),
    ("/proc/net/tcp6", |sys| sys.socket_table(libc::AF_INET6, libc::SOCK_STREAM)),
    ("/proc/net/udp", |sys| sys.socket_table(libc::AF_INET, libc::SOCK_DGRAM)),
    ("/proc/net/udp6", |sys| sys.socket_table(libc::AF_INET6, libc::SOCK_DGRAM)),
    ("/proc/net/unix", |sys| sys.unix_table()),
    ("/proc/stat", statistics),
    ("/proc/uptime", |sys| format!("{0}.00 {0}.00", sys.uptime_seconds())),
    ("/proc/version", |_| format!("Linux version {RELEASE}")),
    ("/proc/sys/fs/file-max", |_| i64::MAX.to_string()),
    ("/proc/sys/fs/inotify/max_user_watches", |_| WATCHES_MAX.to_string()),
    ("/proc/sys/kernel/cap_last_cap", |_| LAST_CAPABILITY.to_string()),
    ("/proc/sys/kernel/pid_max", |_| (1 << 22).to_string()),
    ("/proc/sys/kernel/hostname", |sys| sys.host_name()),
    ("/proc/sys/kernel/osrelease", |_| RELEASE.to_owned()),
    ("/proc/sys/kernel/random/boot_id", boot_id),
    ("/proc/sys/kernel/random/uuid", |sys| uuid(&sys.random(16))),
    ("/proc/sys/net/core/somaxconn", |_| "4096".to_owned()),
    ("/proc/sys/net/ipv4/ip_local_port_range", |_| "32768\t60999".to_owned()),
    // No allocation fails for lack of memory.
    ("/proc/sys/vm/overcommit_memory", |_| "1".to_owned()),
    ("/proc/sys/vm/max_map_count", |_| "65530".to_owned()),
    ("/sys/class/net/eth0/mtu", |_| "1500".to_owned()),
    ("/sys/class/net/lo/mtu", |_| "65536".to_owned()),
    ("/sys/devices/system/cpu/online", cpu_list),
    ("/sys/devices/system/cpu/possible", cpu_list),
    ("/sys/devices/system/cpu/present", cpu_list),
];

const SELF: &str = "/proc/self";
const OF_PROCESS: [&str; 10] =
    ["auxv", "cmdline", "comm", "cwd", "exe", "fd", "stat", "statm", "status", "task"];
/// The size and the resident part that every process reports, in pages. The real ones would differ between runs.
const PAGES: [u64; 2] = [16_384, 4096];

/// Returns the paths that belong to no process.
pub(super) fn paths<'a>() -> impl Iterator<Item = &'a str> {
    LINKS.iter().map(|it| it.0).chain(FILES.iter().map(|it| it.0)).chain([SELF])
}

/// Returns the entries that describe the machine. Runtimes that bypass libc, such as rustix, read them here.
fn auxiliary_vector() -> Vec<u8> {
    let ticks_per_second = SECOND / TICK_NS;
    let words = [libc::AT_PAGESZ, 4096, libc::AT_CLKTCK, ticks_per_second, libc::AT_NULL, 0];
    words.into_iter().flat_map(u64::to_ne_bytes).collect()
}

fn cpu_list(_: &mut Sys) -> String {
    format!("0-{}", CPUS - 1)
}

/// Describes the CPU that `cpuid` reports.
fn cpu(number: usize) -> String {
    format!(
        "processor\t: {number}\nvendor_id\t: GenuineIntel\ncpu family\t: 6\nmodel\t\t: 44\n\
         model name\t: Simulated CPU\ncpu MHz\t\t: 1000.000\nphysical id\t: 0\ncore id\t\t: {number}\n\
         cpu cores\t: {CPUS}\nflags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 syscall nx lm pni pclmulqdq ssse3 cx16 \
         sse4_1 sse4_2 popcnt aes\n"
    )
}

fn memory() -> String {
    let total = MEMORY_BYTES >> 10;
    let sizes = [("MemTotal", total), ("MemFree", total / 2), ("MemAvailable", total / 2)];
    let unused = ["Buffers", "Cached", "SwapTotal", "SwapFree"].map(|name| (name, 0));
    let lines = sizes.iter().chain(&unused).map(|(name, size)| format!("{name}: {size} kB"));
    lines.collect::<Vec<_>>().join("\n")
}

fn mounts(sys: &mut Sys) -> String {
    let points = sys.layout().points.iter().enumerate().filter(|(_, point)| !point.is_empty());
    let mode = if sys.upper() == Some(super::mount::DISK) { "rw" } else { "ro" };
    points.fold(format!("/dev/root / ext4 {mode} 0 0"), |text, (mount, point)| {
        let (device, kind) =
            if mount == super::mount::DISK { ("/dev/vdb", "ext4") } else { ("tmpfs", "tmpfs") };
        format!("{text}\n{device} {point} {kind} rw 0 0")
    })
}

fn statistics(sys: &mut Sys) -> String {
    let (idle, mut text) = (sys.uptime_ns(sys.host()) / TICK_NS, String::new());
    let _ = writeln!(text, "cpu  0 0 0 {} 0 0 0 0 0 0", idle * CPUS as u64);
    for number in 0..CPUS {
        let _ = writeln!(text, "cpu{number} 0 0 0 {idle} 0 0 0 0 0 0");
    }
    text + &format!("btime {}", (sys.reading(true) / SECOND) as i64 - sys.uptime_seconds())
}

fn boot_id(sys: &mut Sys) -> String {
    let (mut bytes, power_offs) = ([0; 16], sys.machine().power_offs);
    sys.streams.of_boot().open("boot id", sys.host().number(), power_offs).fill_bytes(&mut bytes);
    uuid(&bytes)
}

fn uuid(random: &[u8]) -> String {
    let bits = random.iter().fold(0_u128, |bits, byte| bits << 8 | u128::from(*byte));
    let hex = format!("{:032x}", bits & !(0xf << 76 | 3 << 62) | 4 << 76 | 2 << 62);
    [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &hex[part]).join("-")
}

impl Sys<'_> {
    pub(super) fn generate(&mut self, path: &str) -> Option<Outside> {
        let link = |target: String| Some(Outside::Provided(Provided::Link(target)));
        if let Some((_, target)) = LINKS.iter().find(|it| it.0 == path) {
            return link((*target).to_owned());
        }
        if let Some((_, text)) = FILES.iter().find(|it| it.0 == path) {
            return Some(Outside::Generated((text(self) + "\n").into()));
        }
        if path == SELF {
            return link(self.pid().to_string());
        }
        let Some((id, name)) = self.process_at(path) else {
            return paths().any(|it| within(it, path).is_some()).then_some(DIRECTORY);
        };
        let text = match name {
            "" | "fd" | "task" => return Some(DIRECTORY),
            "exe" => return link(self.processes[id].program.0.clone()),
            "cwd" => {
                return link(String::from_utf8_lossy(&self.working_directory(id).ok()?).into());
            }
            "cmdline" => return Some(Outside::Generated(self.processes[id].program.1.clone())),
            "auxv" => return Some(Outside::Generated(auxiliary_vector())),
            "comm" => self.processes[id].name().to_owned(),
            "stat" => self.stat_line(id),
            "statm" => format!("{} {} 0 0 0 0 0", PAGES[0], PAGES[1]),
            "status" => self.status(id),
            _ => {
                return self
                    .tasks(id)
                    .contains(&name.strip_prefix("task/")?.to_owned())
                    .then_some(DIRECTORY);
            }
        };
        Some(Outside::Generated((text + "\n").into()))
    }

    /// Returns the entries of a directory in `/proc` that depend on the processes.
    pub(super) fn list_processes(&self, path: &str) -> Vec<String> {
        match self.process_at(path) {
            None if path == "/proc" => {
                let all = self.neighbours(self.process_id()).into_iter();
                all.map(|id| self.processes[id].pid().to_string()).collect()
            }
            Some((_, "")) => OF_PROCESS.map(str::to_owned).into(),
            Some((id, "fd")) => {
                let tables = self.processes[id].isolation.iter();
                tables.flat_map(|own| own.descriptors.keys()).map(i32::to_string).collect()
            }
            Some((id, "task")) => self.tasks(id),
            _ => Vec::new(),
        }
    }

    /// Returns the process whose descriptors are in the directory `path`. An `init` has those of the first process.
    pub(super) fn descriptors_at(&self, path: &str) -> Option<ProcessId> {
        match path {
            "/proc/self/fd" => Some(self.process_id()),
            "/proc/1/fd" if self.is_isolated() => Some(self.process().leader),
            _ => self.process_at(path).filter(|(_, name)| *name == "fd").map(|(id, _)| id),
        }
    }

    /// Returns the object of an entry in such a directory.
    pub(super) fn object_at(&self, directory: &str, name: &[u8]) -> Option<ObjectId> {
        let fd = str::from_utf8(name).ok()?.parse().ok()?;
        match &self.processes[self.descriptors_at(directory)?].isolation {
            Some(own) => own.descriptors.get(&fd).map(|descriptor| descriptor.object),
            None => self.object(fd).ok(),
        }
    }

    /// Splits a path within the directory of a running process.
    fn process_at<'p>(&self, path: &'p str) -> Option<(ProcessId, &'p str)> {
        let rest = path.strip_prefix("/proc/")?;
        let (pid, name) = rest.split_once('/').unwrap_or((rest, ""));
        let id = self.by_pid(pid.parse().ok().filter(|pid| *pid > 0)?).ok()?;
        self.processes[id].is_running.then_some((id, name))
    }

    /// Returns the process whose directory in `/proc` a descriptor refers to.
    pub(in crate::kernel) fn process_of_directory(&mut self, fd: i32) -> Option<ProcessId> {
        let Place::Outside(path) = self.place_of(fd).ok()? else { return None };
        self.process_at(&path).filter(|(_, name)| name.is_empty()).map(|(id, _)| id)
    }

    fn tasks(&self, id: ProcessId) -> Vec<String> {
        let own = self.threads.iter().filter(|(_, it)| it.process == id);
        own.map(|(_, thread)| thread.tid.to_string()).collect()
    }

    fn stat_line(&self, id: ProcessId) -> String {
        let process = &self.processes[id];
        // The fields from the fourth on.
        let mut fields = [0; 49];
        let ids = [self.parent_pid(id), process.family.group_id, process.family.session_id];
        fields[..3].copy_from_slice(&ids.map(|it| it as u64));
        (fields[10], fields[14], fields[16]) =
            (self.cpu_ns(id) / TICK_NS, 20, self.tasks(id).len() as u64);
        (fields[19], fields[20]) = (PAGES[0] << 12, PAGES[1]);
        format!(
            "{} ({}) S {}",
            process.pid(),
            process.name(),
            fields.map(|it| it.to_string()).join(" ")
        )
    }

    fn status(&self, id: ProcessId) -> String {
        let (process, [size, resident]) = (&self.processes[id], PAGES.map(|it| it * 4));
        let thread = self.threads.values().find(|it| it.process == id);
        let credentials = thread.map(|thread| thread.attributes.credentials).unwrap_or_default();
        let [user, group] = credentials.effective();
        format!(
            "Name:\t{}\nState:\tS (sleeping)\nTgid:\t{pid}\nPid:\t{pid}\nPPid:\t{}\nTracerPid:\t0\n\
             Uid:\t{user}\t{user}\t{user}\t{user}\nGid:\t{group}\t{group}\t{group}\t{group}\n\
             VmSize:\t{size} kB\nVmRSS:\t{resident} kB\nThreads:\t{}\nSigIgn:\t{:016x}\n{}",
            process.name(),
            self.parent_pid(id),
            self.tasks(id).len(),
            process.signals.ignored(),
            credentials.capabilities.status(),
            pid = process.pid()
        )
    }
}
