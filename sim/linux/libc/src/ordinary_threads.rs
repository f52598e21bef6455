//! Waits for the threads outside the simulation, such as libtest's, to sleep.
//!
//! They share locks with the simulated threads, above all the allocator's. A simulated futex call neither wakes a real
//! waiter nor is woken by a real holder, so any contention could block a thread for ever.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::outcome::Escape;
use crate::raw;

const POLL: Duration = Duration::from_micros(100);

/// Returns once every thread but the caller sleeps.
pub(crate) fn await_sleep(timeout: Duration) -> Result<(), Escape> {
    let others = statuses()
        .map_err(|error| Escape::new(format!("cannot list the threads in /proc: {error}")))?;
    let begun = Instant::now();
    // The loop does not allocate, so the heap's addresses do not depend on its duration.
    while others.iter().any(is_awake) {
        if begun.elapsed() > timeout {
            return Err(Escape::new(format!(
                "a thread that was started before the run is still busy after {timeout:?}: start it in the start function"
            )));
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

/// Opens the `stat` file of every other thread.
fn statuses() -> io::Result<Vec<File>> {
    let (own, mut files) = (raw::real_thread_id().to_string(), Vec::new());
    for entry in fs::read_dir("/proc/self/task")? {
        let entry = entry?;
        if entry.file_name() != *own {
            // The capacity is fixed, so that the number of digits in an id does not move later allocations.
            let mut path = PathBuf::with_capacity(64);
            path.extend(["/proc/self/task".as_ref(), &*entry.file_name(), "stat".as_ref()]);
            // The thread may have ended meanwhile.
            files.extend(File::open(path));
        }
    }
    Ok(files)
}

/// Returns whether a thread can run, or waits for a page. Its state follows its name, which is in parentheses.
fn is_awake(status: &File) -> bool {
    let mut text = [0; 64];
    let text = status.read_at(&mut text, 0).map_or(&[][..], |len| &text[..len]);
    let state = text.iter().rposition(|byte| *byte == b')').and_then(|at| text.get(at + 2));
    matches!(state, Some(b'R' | b'D'))
}
