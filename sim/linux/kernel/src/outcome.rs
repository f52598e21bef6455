//! What the kernel reports: events, exit statuses and counters.

/// Something that a simulated process does, at which a fault can aim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// A write is in the page cache.
    FileWritten,
    /// A file was truncated or extended, and its length is not durable yet.
    FileResized,
    /// A file was created, renamed or removed, and its directory is not synced yet.
    NameChanged,
    /// A sync has begun.
    SyncStarted,
    /// A sync is about to return.
    SyncFinished,
    /// Data was sent while a sync of the same process is under way.
    SentDuringSync,
    /// A connection was accepted.
    ConnectionAccepted,
}

/// What a traced process has to say, besides its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notice<'a> {
    /// A line of standard output, from a process that reads requests.
    Answer(&'a str),
    /// A line of its file of assertions.
    Assertion(&'a str),
    /// The name of a call that has failed with ENOSYS, and the reason why it is not simulated.
    Escape(&'static str, &'a str),
    /// A process other than the first of its host has crashed. These are its name and its signal.
    Crash(&'a str, i32),
    /// A thread has exceeded its limit for a computation, which ends the run. These are its number and its count of stops.
    Stuck([u64; 2]),
    /// An `open` has failed with EIO or ENOSPC.
    FailedOpen,
    /// A process with this name has run beside the first of its host for a while, and has exited with an error.
    SidecarFailed(&'a str),
    /// A process that was started on a running host has ended. These are its id and its status.
    VisitorEnded(usize, ExitStatus),
    /// A thread waits in a loop that counts its turns, which ends the run. These are an address in it, and the code there.
    CountingLoop([u64; 2]),
    /// It has synced the file at this path, which is not on the disk.
    SyncedInMemory(&'a str),
}

/// How a process ended, as its parent would see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    /// Its main function returned.
    Returned,
    /// It called `exit`. These are the low eight bits of the code.
    Code(i32),
    /// The default action of this signal ended it.
    Signal(i32),
    /// A thread panicked, aborted or crashed.
    Panicked,
}

/// Counters for a whole run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Threads started.
    pub threads: u64,
    /// Times that another thread took over.
    pub switches: u64,
    /// System calls served.
    pub calls: u64,
    /// Syncs of files and directories.
    pub syncs: u64,
    /// Bytes written to files.
    pub bytes_written: u64,
    /// Bytes sent over TCP and UDP.
    pub bytes_sent: u64,
    /// Whether a node has woken a thread of another node through memory.
    pub has_shared_wakeup: bool,
}
