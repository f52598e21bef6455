//! A member's resource usage as the operating system reports it: CPU time, memory and disk space.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

/// The process of a member.
pub(crate) struct Process(procfs::process::Process);

impl Process {
    pub(crate) fn new(pid: u32) -> Process {
        Process(procfs::process::Process::new(pid as i32).unwrap())
    }

    /// Returns the CPU time so far. The resolution is 10 ms, so a measurement needs seconds of work.
    pub(crate) fn cpu(&self) -> Duration {
        let stat = self.0.stat().unwrap();
        let ticks = stat.utime + stat.stime;
        Duration::from_secs_f64(ticks as f64 / procfs::ticks_per_second() as f64)
    }

    /// Returns the bytes written to disk so far.
    pub(crate) fn written(&self) -> u64 {
        self.0.io().unwrap().write_bytes
    }

    /// Returns the resident set size in bytes.
    pub(crate) fn memory(&self) -> u64 {
        self.0.status().unwrap().vmrss.expect("the member's process has exited") * 1024
    }

    /// Returns the number of open file descriptors.
    pub(crate) fn descriptors(&self) -> usize {
        self.0.fd_count().unwrap()
    }

    /// Returns the peak resident set size in bytes since [`Process::reset_peak`].
    pub(crate) fn peak(&self) -> u64 {
        self.0.status().unwrap().vmhwm.expect("the member's process has exited") * 1024
    }

    /// Resets the peak to the current resident set size.
    pub(crate) fn reset_peak(&self) {
        std::fs::write(format!("/proc/{}/clear_refs", self.0.pid), "5").unwrap();
    }
}

/// Returns the CPU time of all reaped child processes. The resolution is 10 ms.
pub(crate) fn reaped_children_cpu() -> Duration {
    let stat = procfs::process::Process::myself().unwrap().stat().unwrap();
    let ticks = stat.cutime + stat.cstime;
    Duration::from_secs_f64(ticks as f64 / procfs::ticks_per_second() as f64)
}

/// The size of a set of files, in bytes.
#[derive(Default)]
pub(crate) struct Space {
    /// Allocated bytes, which excludes holes in sparse files.
    pub(crate) on_disk: u64,
    pub(crate) length: u64,
}

impl Space {
    /// Measures the files and directories named `state*` in `data_dir`.
    pub(crate) fn of_state(data_dir: &Path) -> Space {
        let mut space = Space::default();
        space.add(data_dir, "state");
        assert!(space.length > 0, "no state file in {}", data_dir.display());
        space
    }

    fn add(&mut self, dir: &Path, prefix: &str) {
        // The member is running, so a file may be deleted during the scan.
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
