//! Measures run-queue delay: how long threads were runnable but waiting for a CPU.
//!
//! The second field of a thread's `schedstat` file is that time in nanoseconds (Linux, `sched-stats.rst`). On a kernel
//! without the file, the delay is taken to be zero.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

/// Each thread's cumulative delay at the last poll (ns), keyed by its `schedstat` path.
#[derive(Debug, Default)]
pub(super) struct Queued(BTreeMap<PathBuf, u64>);

impl Queued {
    /// Sums each process's delay over its threads since the last poll, and returns the maximum (ns).
    pub(super) fn since_last_ns(&mut self, processes: &[u32]) -> u64 {
        let now: Vec<_> = processes.iter().map(|process| threads(*process)).collect();
        self.look(now)
    }

    fn look(&mut self, processes: Vec<Vec<(PathBuf, u64)>>) -> u64 {
        let since =
            |(file, ns): &(PathBuf, u64)| ns.saturating_sub(*self.0.get(file).unwrap_or(&0));
        let most_ns = processes.iter().map(|threads| threads.iter().map(since).sum()).max();
        self.0 = processes.into_iter().flatten().collect();
        most_ns.unwrap_or(0)
    }
}

/// Returns the `schedstat` path and cumulative delay (ns) of each thread of a process.
fn threads(process: u32) -> Vec<(PathBuf, u64)> {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let waited = |thread: fs::DirEntry| {
        let file = thread.path().join("schedstat");
        let waited_ns = fs::read_to_string(&file).ok()?.split(' ').nth(1)?.parse().ok()?;
        Some((file, waited_ns))
    };
    threads.filter_map(waited).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_whose_threads_waited_most_counts() {
        let thread = |name: &str, waited_ns: u64| (PathBuf::from(name), waited_ns);
        let mut queued = Queued::default();
        let first = vec![vec![thread("a", 5), thread("b", 1)], vec![thread("c", 9)]];
        // Thread b has ended, and d is new.
        let second = vec![vec![thread("a", 7), thread("d", 2)], vec![thread("c", 10)]];
        assert_eq!([first, second].map(|poll| queued.look(poll)), [9, 4]);
    }
}
