//! Rechecks a store that the previous process found damaged: it may need only a few records, or no repair at all.
//!
//! Reading the whole file takes seconds, whereas fetching a peer's snapshot takes minutes.

use std::sync::Arc;

use mettle_core::identity::BootId;
use mettle_core::internal::StoreInternals as _;
use mettle_core::mvcc::{Revision, Store, StoreError};
use mettle_core::node::{Fatal, integrity::record_repair, storage::snapshot};
use mettle_core::peer;
use mettle_core::peer::RecordSource;
use mettle_core::platform::{blocking, storing};

use super::Repair;
use crate::probe;
use crate::server::data_dir::DataDir;

/// Bytes of records verified per step.
const STEP_BYTES: usize = 4 << 20;

/// The progress of verifying and repairing the records.
#[derive(Default)]
pub(super) struct Progress {
    last: Option<Revision>,
    /// The last record that was repaired.
    mended: Option<Revision>,
    /// Set when fetching records cannot repair this store.
    is_over: bool,
}

fn is_damage(error: &StoreError) -> bool {
    error.is_corruption() || error.is_unreadable()
}

impl Repair<'_> {
    /// Opens the member's own store if possible, and serves its intact records to the peers.
    pub(in crate::server) async fn open_own(&mut self, dir: &DataDir) -> Result<(), Fatal> {
        if self.own.is_some() || !dir.has_state() {
            return Ok(());
        }
        let store = match snapshot::open_state(
            self.platform,
            self.identity,
            self.config.limits.store,
        )
        .await
        {
            Err(error) if error.is_corruption() || error.is_unreadable() => return Ok(()),
            opened => Arc::new(opened?),
        };
        let (disk, lent) = (self.platform.disk.clone(), Arc::downgrade(&store));
        let lender: RecordSource = Arc::new(move |names| {
            let (disk, lent) = (disk.clone(), lent.clone());
            // Blocking jobs run one at a time, so no read for a peer is in progress when the store is closed.
            let read = move || record_repair::read_for_peer(&*lent.upgrade()?, names).ok();
            Box::pin(async move { blocking(&disk, read).await.unwrap_or_default() })
        });
        self.port.lend(store.has_parts().then_some(lender));
        self.own = Some(store);
        Ok(())
    }

    pub(in crate::server) async fn close_own(&mut self) {
        if let Some(store) = self.own.take() {
            self.port.lend(None);
            blocking(&self.platform.disk, move || drop(store)).await;
        }
    }

    /// Returns whether the store may contain a client write. Assumes so if the store cannot be opened.
    pub(in crate::server) async fn has_data(mut self, dir: &DataDir) -> bool {
        drop(self.open_own(dir).await);
        let has_data = self.own.as_ref().is_none_or(|own| own.has_data());
        self.close_own().await;
        has_data
    }

    /// Returns the member's own store if it has applied at least index `start`, where the WAL begins.
    pub(super) fn own_from(&self, start: u64) -> Option<Arc<Store>> {
        self.own.clone().filter(|own| own.applied().index >= start)
    }

    /// Returns whether a full scrub finds the member's own store intact, and the WAL continues from it.
    pub(super) async fn is_own_state_usable(
        &mut self,
        dir: &DataDir,
        start: u64,
    ) -> Result<bool, Fatal> {
        // Reopen the store, because it stays failed after an error.
        self.close_own().await;
        self.open_own(dir).await?;
        let Some(store) = self.own_from(start) else { return Ok(false) };
        let index = store.applied().index;
        // Opening the segment backend reads no values, so scrub them all.
        match blocking(&self.platform.disk, move || store.scrub(None, usize::MAX)).await {
            Err(error) if is_damage(&error) => return Ok(false),
            checked => checked?,
        };
        probe!("state intact on a second check");
        tracing::warn!(index, "the state file is intact on a second check: keeping it");
        Ok(true)
    }

    /// Returns whether the member's own store had corrupt records, and all of them were repaired from peers.
    ///
    /// Returns `false` if no record was corrupt, because then the cause of the previous failure remains.
    pub(super) async fn repairs_records(
        &self,
        start: u64,
        progress: &mut Progress,
    ) -> Result<bool, Fatal> {
        let Some(store) = self.own_from(start).filter(|own| own.has_parts() && !progress.is_over)
        else {
            return Ok(false);
        };
        progress.is_over = true;
        match self.walk(&store, progress).await {
            Err(error) if is_damage(&error) => Ok(false),
            is_mended => Ok(is_mended?),
        }
    }

    /// Verifies the remaining records, and rereads each corrupt range after repairing it.
    async fn walk(&self, store: &Arc<Store>, progress: &mut Progress) -> Result<bool, StoreError> {
        let (disk, own) = (&self.platform.disk, self.speaker(BootId::default()));
        let peers: Vec<_> = self.others.keys().copied().collect();
        let ask = |to, names, bytes| {
            peer::ask_records(self.platform, own, to, self.others[&to], names, bytes)
        };
        loop {
            let (state, last) = (Arc::clone(store), progress.last);
            match blocking(disk, move || state.scrub(last, crate::threshold!(STEP_BYTES, 512)))
                .await
            {
                Ok(None) => return Ok(progress.mended.is_some()),
                Ok(upto) => progress.last = upto,
                Err(error) if error.is_corruption() => {
                    let state = Arc::clone(store);
                    let damage = blocking(disk, move || {
                        state.damage(last, crate::threshold!(STEP_BYTES, 512))
                    })
                    .await?;
                    // If a repaired record is corrupt again, the disk is losing writes.
                    let Some(mut damage) =
                        damage.filter(|damage| progress.mended < Some(damage.first))
                    else {
                        return Ok(false);
                    };
                    record_repair::fetch(&mut damage, &peers, &ask).await;
                    let (state, last, has_all) = (Arc::clone(store), damage.last, damage.has_all());
                    if !storing(disk, move || state.mend(&damage)).await? {
                        // Retry later if records are missing: a peer that has them may still start.
                        progress.is_over = has_all;
                        return Ok(false);
                    }
                    progress.mended = Some(last);
                }
                Err(error) => return Err(error),
            }
        }
    }
}
