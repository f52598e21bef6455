//! A child process that has stopped in its run, and starts a copy of itself for each socket that it is sent.
//!
//! What is said on those sockets is up to each harness.

mod socket_passing;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

pub use socket_passing::make_standard;

use crate::child;

/// The memory that all snapshots of a command may use together.
pub const BYTES_MAX: u64 = 2 << 30;

/// The interval at which a snapshot reaps the processes that its copies have ended.
const REAP_INTERVAL: Duration = Duration::from_millis(100);
/// At its end, a snapshot waits for its last children this often, and for this long each time.
const LAST_WAITS: u32 = 1000;
const LAST_WAIT: Duration = Duration::from_millis(2);

/// The parent's hold on a process that is a snapshot, or is to become one. That ends when this is dropped.
pub struct Snapshot {
    /// The process's standard input and output.
    pub channel: UnixStream,
    /// The memory that it uses, without its ancestors.
    pub bytes: u64,
    parent: Parent,
}

enum Parent {
    /// The thread that has started the process, and waits for it. Linux ends the process with that thread.
    Thread(Option<JoinHandle<()>>),
    /// The snapshot that it is a copy of, which must outlive it.
    Snapshot(Arc<Snapshot>),
}

impl Snapshot {
    /// Starts a run from its beginning.
    #[allow(clippy::disallowed_methods, reason = "the parent is not simulated")]
    pub fn start(command: Command) -> io::Result<Snapshot> {
        let (channel, theirs) = UnixStream::pair()?;
        let thread = std::thread::spawn(move || _ = child::run_on_socket(command, theirs));
        Ok(Snapshot { channel, bytes: 0, parent: Parent::Thread(Some(thread)) })
    }

    /// Starts a copy that is to become a later snapshot.
    pub fn continuing(base: Arc<Snapshot>) -> io::Result<Snapshot> {
        Ok(Snapshot { channel: base.copy()?, bytes: 0, parent: Parent::Snapshot(base) })
    }

    /// Starts a copy, and returns the socket on which that awaits its job.
    pub fn copy(&self) -> io::Result<UnixStream> {
        let (own, theirs) = UnixStream::pair()?;
        socket_passing::send(&self.channel, &theirs).map(|()| own)
    }
}

/// Returns a snapshot, and then each one that it descends from.
pub fn lineage(snapshot: &Arc<Snapshot>) -> impl Iterator<Item = &Arc<Snapshot>> {
    std::iter::successors(Some(snapshot), |it| match &it.parent {
        Parent::Snapshot(parent) => Some(parent),
        Parent::Thread(_) => None,
    })
}

/// Returns the memory that some snapshots and their ancestors use together.
pub fn total_bytes<'a>(snapshots: impl IntoIterator<Item = &'a Arc<Snapshot>>) -> u64 {
    let all = snapshots.into_iter().flat_map(lineage).map(|it| (Arc::as_ptr(it), it.bytes));
    all.collect::<BTreeMap<_, _>>().values().sum()
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        let _ = self.channel.shutdown(std::net::Shutdown::Both);
        if let Parent::Thread(thread) = &mut self.parent {
            thread.take().map(JoinHandle::join);
        }
    }
}

/// Returns the socket on which this process talks to the parent.
pub fn own_channel() -> io::Result<UnixStream> {
    io::stdin().as_fd().try_clone_to_owned().map(UnixStream::from)
}

/// In a snapshot, waits for the socket of its next copy, and calls `reap` meanwhile. Returns `None` if it is to end.
pub fn await_socket(channel: &UnixStream, reap: impl Fn() -> bool) -> Option<UnixStream> {
    channel.set_read_timeout(Some(REAP_INTERVAL)).ok()?;
    loop {
        reap();
        match socket_passing::receive(channel) {
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            received => return received.ok()?,
        }
    }
}

/// Calls `reap` for a while, until it finds no child left. Only then does Linux add their CPU time to that of this process.
#[allow(clippy::disallowed_methods, reason = "the simulation of a snapshot stands still")]
pub fn await_children(reap: impl Fn() -> bool) {
    for _ in (0..LAST_WAITS).take_while(|_| reap()) {
        std::thread::sleep(LAST_WAIT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_common_ancestor_counts_once() {
        let snapshot = |bytes, parent| {
            Arc::new(Snapshot { channel: UnixStream::pair().unwrap().0, bytes, parent })
        };
        let boot = snapshot(100, Parent::Thread(None));
        let [one, other] = [20, 3].map(|bytes| snapshot(bytes, Parent::Snapshot(boot.clone())));
        assert_eq!([total_bytes([&one]), total_bytes([&one, &boot, &other])], [120, 123]);
    }
}
