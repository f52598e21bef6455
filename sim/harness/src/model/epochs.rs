//! Epochs: the periods in which the cluster has a single history. Checks apply within each.
//!
//! An action that may discard acknowledged writes, such as a restore, ends the epoch. The next one *begins* once all
//! running members share one history, and *opens* to the workloads once its store has been read.

use super::Model;

#[derive(Clone, Debug, Default)]
pub(crate) struct Epoch {
    pub(crate) began_ns: u64,
    pub(crate) opened_ns: Option<u64>,
    pub(crate) ended_ns: Option<u64>,
    /// The record of the read that opened it, and the revision of that read. The first epoch begins empty.
    pub(crate) store: Option<(u64, i64)>,
    /// The record of a read at a revision that it must share with the epoch of this index.
    pub(crate) inherited: Option<(u64, usize)>,
    /// When the last watch cache had noticed it (ns). Until then, a cache may serve the previous epoch.
    pub(crate) caches_ns: Option<u64>,
}

impl Epoch {
    pub(super) fn first() -> Epoch {
        Epoch { opened_ns: Some(0), caches_ns: Some(0), ..Epoch::default() }
    }
}

impl Model {
    pub(crate) fn epochs(&self) -> Vec<Epoch> {
        self.state().epochs.clone()
    }

    /// Returns the index of the epoch that has begun and not ended, if any.
    pub(crate) fn epoch(&self) -> Option<usize> {
        let epochs = &self.state().epochs;
        epochs.last().is_none_or(|it| it.ended_ns.is_none()).then(|| epochs.len().saturating_sub(1))
    }

    /// Like [`Model::epoch`], if that epoch has opened.
    pub(crate) fn open_epoch(&self) -> Option<usize> {
        self.epoch().filter(|_| self.state().epochs.last().is_none_or(|it| it.opened_ns.is_some()))
    }

    /// Returns the first revision of the latest epoch whose events can be checked.
    pub(crate) fn first_revision(&self) -> i64 {
        1 + self.state().epochs.last().and_then(|it| it.store).map_or(0, |(_, revision)| revision)
    }

    pub(crate) fn begin_epoch(&self, began_ns: u64) {
        self.state().epochs.push(Epoch { began_ns, ..Epoch::default() });
    }

    /// Changes the latest epoch, unless it has ended.
    pub(crate) fn update_epoch(&self, change: impl FnOnce(&mut Epoch)) {
        self.state().epochs.last_mut().filter(|it| it.ended_ns.is_none()).map(change);
        self.epoch_changed.notify_waiters();
    }

    /// Waits until [`Model::open_epoch`] is no longer `current`.
    pub(crate) async fn epoch_changes(&self, current: Option<usize>) {
        while self.open_epoch() == current {
            self.epoch_changed.notified().await;
        }
    }
}
