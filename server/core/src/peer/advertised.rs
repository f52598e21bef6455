//! The state that a running member advertises to its peers. The event loop writes it; peer connections read it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use super::callers::Greeting;
use super::checksum::seal;
use super::header::PeerHello;
use super::history::Position;
use super::report::Report;
use crate::consensus::types::{Index, MemberKind};

/// A process's proposal sequence numbers stay within this distance of the first one that it used.
const PROPOSALS_MAX: u64 = 1 << 48;

/// What this member sends about itself on its peer streams.
#[derive(Debug)]
pub struct LocalPeer {
    /// Sent in the header of each stream.
    pub speaker: PeerHello,
    /// Sent after the header, and whenever the history changes.
    pub shown: Arc<AdvertisedState>,
}

/// This member's process id, status report and log history, as advertised to peers.
#[derive(Debug, Default)]
pub struct AdvertisedState {
    /// The sequence number of this process's first proposal. It is random, so a process on a copy of the disk gets a
    /// different one. If it is 0, streams carry no history.
    pub process: u64,
    pub(crate) kind: MemberKind,
    pub(super) vouchers: super::Vouchers,
    /// Set while running on a stale copy of the disk. Candidates whose log ends before this position get no vote.
    vote_floor: Mutex<Option<Position>>,
    report: Mutex<Report>,
    /// On the leader of a cluster with an arbiter, the number of current copies of the keys.
    copies: Mutex<Option<u32>>,
    /// No later entry of the log is a client's write.
    latest_write: AtomicU64,
    /// Incremented for each history change that peers must receive before the next message.
    version: AtomicU64,
}

impl AdvertisedState {
    /// Creates the state, deriving the process id from `random`.
    pub fn new(random: u64, report: Report, vote_floor: Option<Position>) -> AdvertisedState {
        let (process, version) = ((random >> 2).max(PROPOSALS_MAX), AtomicU64::new(0));
        AdvertisedState {
            process,
            kind: MemberKind::Data,
            vouchers: super::Vouchers::default(),
            vote_floor: Mutex::new(vote_floor),
            report: Mutex::new(report),
            copies: Mutex::default(),
            latest_write: AtomicU64::new(0),
            version,
        }
    }

    #[must_use]
    pub fn of_kind(self, kind: MemberKind) -> AdvertisedState {
        AdvertisedState { kind, ..self }
    }

    /// Locks and returns the current status report.
    pub fn report(&self) -> MutexGuard<'_, Report> {
        self.report.lock().expect("lock poisoned")
    }

    /// Locks and returns the log position that a candidate needs for this member's vote; set only on a stale disk copy.
    pub fn vote_floor(&self) -> MutexGuard<'_, Option<Position>> {
        self.vote_floor.lock().expect("lock poisoned")
    }

    pub(super) fn latest_write(&self) -> Index {
        self.latest_write.load(Ordering::Relaxed)
    }

    /// Records that the log has, or may have, a client's write at `index`.
    pub fn note_write(&self, index: Index) {
        self.latest_write.fetch_max(index, Ordering::Relaxed);
    }

    pub(crate) fn copies(&self) -> Option<u32> {
        *self.copies.lock().expect("lock poisoned")
    }

    pub(crate) fn set_copies(&self, copies: Option<u32>) {
        if std::mem::replace(&mut *self.copies.lock().expect("lock poisoned"), copies) != copies {
            self.announce();
        }
    }

    /// Makes every stream resend the log history.
    pub fn announce(&self) {
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Returns the encoded [`Greeting`] if it has changed since version `sent`, and updates `sent`.
    pub(super) fn greeting(&self, sent: &mut Option<u64>) -> Option<Bytes> {
        let version = Some(self.version.load(Ordering::Acquire));
        let is_news = self.process != 0 && std::mem::replace(sent, version) != version;
        is_news.then(|| {
            let greeting =
                Greeting { process: self.process, history: self.report().history.clone() };
            self.copies()
                .map_or_else(|| seal(&greeting), |copies| seal(&(&greeting, copies)))
                .into()
        })
    }
}

/// Returns whether the proposal numbered `sequence` came from the process with id `process`.
pub(super) fn has_proposed(process: u64, sequence: u64) -> bool {
    sequence.wrapping_sub(process) < PROPOSALS_MAX
}
