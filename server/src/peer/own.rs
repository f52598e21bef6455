//! What a running member shows its peers. The event loop writes it, and the peer connections read it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use super::callers::Greeting;
use super::head::Speaker;
use super::history::Position;
use super::report::Report;
use super::seal::seal;

/// Proposals of one process have sequence numbers within this distance of its first.
const PROPOSALS_MAX: u64 = 1 << 48;

/// This member's end of its peer streams.
#[derive(Debug)]
pub struct Local {
    /// Sent in the head of each stream.
    pub speaker: Speaker,
    /// Sent after the head, and whenever the history changes.
    pub shown: Arc<Own>,
}

/// See the module documentation.
#[derive(Debug, Default)]
pub struct Own {
    /// The sequence number of this process's first proposal. It is random, so no copy of the disk repeats it. With 0,
    /// streams carry no history.
    pub process: u64,
    /// Set while the member runs on an old copy. It then supports no candidate whose log ends before this.
    vote_floor: Mutex<Option<Position>>,
    report: Mutex<Report>,
    /// Counts the changes of the history that peers must learn before the next message.
    version: AtomicU64,
}

impl Own {
    /// `random` names the process.
    pub fn new(random: u64, report: Report, vote_floor: Option<Position>) -> Own {
        let (process, version) = ((random >> 2).max(PROPOSALS_MAX), AtomicU64::new(0));
        Own { process, vote_floor: Mutex::new(vote_floor), report: Mutex::new(report), version }
    }

    /// The current report.
    pub fn report(&self) -> MutexGuard<'_, Report> {
        self.report.lock().expect("no holder panics")
    }

    /// The lowest log that may get this member's vote, while the member runs on an old copy.
    pub fn vote_floor(&self) -> MutexGuard<'_, Option<Position>> {
        self.vote_floor.lock().expect("no holder panics")
    }

    /// Has every stream send the history again.
    pub fn announce(&self) {
        self.version.fetch_add(1, Ordering::Release);
    }

    /// The sealed greeting, if it has changed since the version `sent`.
    pub(super) fn greeting(&self, sent: &mut Option<u64>) -> Option<Bytes> {
        let version = Some(self.version.load(Ordering::Acquire));
        let is_news = self.process != 0 && std::mem::replace(sent, version) != version;
        is_news.then(|| {
            seal(&Greeting { process: self.process, history: self.report().history.clone() }).into()
        })
    }
}

/// Whether the process of this name has made the proposal with this sequence number.
pub(super) fn has_proposed(process: u64, sequence: u64) -> bool {
    sequence.wrapping_sub(process) < PROPOSALS_MAX
}
