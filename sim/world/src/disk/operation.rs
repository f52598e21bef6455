//! Types that describe a disk operation: its caller, latency and completion.

use std::io::Result;

use serde::{Deserialize, Serialize};

use crate::stream::Latency;

/// Operation latencies of a healthy disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskConfig {
    /// Latency of an asynchronous read, which may miss the page cache.
    pub read: Latency,
    /// Latency of an asynchronous write or directory change, which goes to the page cache.
    pub write: Latency,
    /// Latency of a sync.
    pub sync: Latency,
    /// Latency of a synchronous read or write, which hits the page cache.
    pub cached: Latency,
    /// Additional latency per MiB read or written (ns).
    pub mib_ns: u64,
    /// CPU time per record that a storage job reads (ns).
    pub record_ns: u64,
}

impl Default for DiskConfig {
    fn default() -> DiskConfig {
        let (us, ms) = (1_000, 1_000_000);
        DiskConfig {
            read: Latency::uniform(80 * us, 80 * us),
            write: Latency::uniform(5 * us, 15 * us),
            sync: Latency {
                base_ns: 500 * us,
                jitter_ns: 1_000 * us,
                tail_ppm: 10_000,
                tail_ns: 30 * ms,
            },
            cached: Latency::uniform(us, 2 * us),
            mib_ns: 0,
            record_ns: 0,
        }
    }
}

/// The process that issues a disk operation, and the time of the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Simulated time of the call (ns).
    pub now_ns: u64,
    /// Incarnation of the calling process.
    pub incarnation: u64,
    /// Whether the call is asynchronous or synchronous.
    pub mode: IoMode,
}

/// How the latency of a disk operation is charged to its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoMode {
    /// Asynchronous: the caller awaits the operation's completion.
    Waiting,
    /// Synchronous: the call returns immediately, and its latency is added to the enclosing storage job.
    Metered,
}

/// The result of a disk operation and its completion time.
#[derive(Debug)]
pub struct Completion<T> {
    /// The result, decided when the operation is issued.
    pub result: Result<T>,
    /// Simulated time at which the caller may see the result (ns).
    pub due_ns: u64,
}

/// The result of polling a pending disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The operation has completed.
    Over,
    /// Poll again at this simulated time (ns).
    Until(u64),
    /// The disk is stalled. The waker is woken when the stall ends.
    Stalled,
}

/// The kind of a disk operation, which determines its latency and the faults that apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Read,
    /// Opening an existing file or listing a directory.
    Open,
    /// Creating, renaming or removing.
    ChangeName,
    /// A write that increases the total size of all files by `growth` bytes.
    Write {
        growth: u64,
    },
    Sync,
}
