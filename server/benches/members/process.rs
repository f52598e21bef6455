//! What the system says of a member: processor time, memory, and the space of its state.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

/// The process of a member.
pub(crate) struct Process(procfs::process::Process);

impl Process {
    pub(crate) fn new(pid: u32) -> Process {
        Process(procfs::process::Process::new(pid as i32).unwrap())
    }

    /// Processor time so far. It grows in ticks of 10 ms, so a figure needs seconds of work.
    pub(crate) fn cpu(&self) -> Duration {
        let stat = self.0.stat().unwrap();
        let ticks = stat.utime + stat.stime;
        Duration::from_secs_f64(ticks as f64 / procfs::ticks_per_second() as f64)
    }

    /// Bytes that are resident.
    pub(crate) fn memory(&self) -> u64 {
        self.0.status().unwrap().vmrss.expect("the member lives") * 1024
    }

    /// Files and connections that are open.
    pub(crate) fn descriptors(&self) -> usize {
        self.0.fd_count().unwrap()
    }

    /// The most bytes that were resident since [`Process::forget_peak`].
    pub(crate) fn peak(&self) -> u64 {
        self.0.status().unwrap().vmhwm.expect("the member lives") * 1024
    }

    /// Lets the peak begin anew at the bytes that are resident.
    pub(crate) fn forget_peak(&self) {
        std::fs::write(format!("/proc/{}/clear_refs", self.0.pid), "5").unwrap();
    }
}

/// Processor time of all children that have ended and were waited for. It grows in ticks of 10 ms.
pub(crate) fn cpu_of_ended_children() -> Duration {
    let stat = procfs::process::Process::myself().unwrap().stat().unwrap();
    let ticks = stat.cutime + stat.cstime;
    Duration::from_secs_f64(ticks as f64 / procfs::ticks_per_second() as f64)
}

/// What files take, in bytes.
#[derive(Default)]
pub(crate) struct Space {
    /// Holes do not count.
    pub(crate) on_disk: u64,
    pub(crate) length: u64,
}

impl Space {
    /// Of the files and folders named `state*` in a data directory.
    pub(crate) fn of_state(data_dir: &Path) -> Space {
        let mut space = Space::default();
        space.add(data_dir, "state");
        assert!(space.length > 0, "no state in {}", data_dir.display());
        space
    }

    fn add(&mut self, dir: &Path, prefix: &str) {
        // The member runs, so a file may be gone before it is looked at.
        let Ok(entries) = std::fs::read_dir(dir) else { return };
        for entry in entries.flatten() {
            if !entry.file_name().to_string_lossy().starts_with(prefix) {
                continue;
            }
            let Ok(metadata) = entry.metadata() else { continue };
            if metadata.is_dir() {
                self.add(&entry.path(), "");
            } else {
                self.on_disk += metadata.blocks() * 512;
                self.length += metadata.len();
            }
        }
    }
}
