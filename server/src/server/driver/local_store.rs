//! Rechecks a store that the previous process found damaged: it may need only a few records, or no repair at all.
//!
//! Reading the whole file takes seconds, whereas fetching a peer's snapshot takes minutes.

use std::collections::BTreeMap;
use std::sync::Arc;

use mettle_core::consensus::types::Index;
use mettle_core::identity::BootId;
use mettle_core::mvcc::{Revision, Store, StoreError};
use mettle_core::node::integrity::record_repair;
use mettle_core::node::integrity::repair_stats::RepairMethod;
use mettle_core::node::{Fatal, storage::snapshot};
use mettle_core::peer::{self, RecordSource};
use mettle_core::platform::{blocking, storing};

use super::{Driver, Host};
use crate::probe;
use crate::server::startup::Contact;

/// Bytes of records verified per step.
const STEP_BYTES: usize = 4 << 20;

/// The progress of verifying and repairing the records.
#[derive(Default)]
pub(super) struct Progress {
    last: Option<Revision>,
    /// The last record that was repaired.
    repaired: Option<Revision>,
    /// Set when fetching records cannot repair this store.
    is_over: bool,
}

fn is_damage(error: &StoreError) -> bool {
    error.is_corruption() || error.is_unreadable()
}

impl Driver {
    /// Keeps `store` open, and serves its intact records to the peers.
    pub(super) fn lend(&mut self, store: Option<Store>) {
        self.own = store.map(Arc::new);
        let Some(store) = self.own.as_ref().filter(|it| it.has_parts()) else { return };
        let (disk, lent) = (self.host.platform.disk.clone(), Arc::downgrade(store));
        let lender: RecordSource = Arc::new(move |names| {
            let (disk, lent) = (disk.clone(), lent.clone());
            // Blocking jobs run one at a time, so no read for a peer is in progress when the store is closed.
            let read = move || record_repair::read_for_peer(&*lent.upgrade()?, names).ok();
            Box::pin(async move { blocking(&disk, read).await.unwrap_or_default() })
        });
        self.host.port.lend(Some(lender));
    }

    /// Returns the store if it has applied at least index `start`, where the WAL begins.
    fn own_from(&self, start: Index) -> Option<Arc<Store>> {
        self.own.clone().filter(|own| own.applied().index >= start)
    }

    pub(super) async fn check(
        &mut self,
        peers: &[Contact],
        start: Index,
        scrubs: bool,
    ) -> Result<Option<RepairMethod>, Fatal> {
        if let Some(store) = self
            .own_from(start)
            .filter(|it| it.has_parts() && !self.progress.is_over && !peers.is_empty())
        {
            let mut progress = Progress { is_over: true, ..self.progress };
            let repaired = self.repair_records(&store, peers, &mut progress).await;
            self.progress = progress;
            // If no record was corrupt, the cause of the previous failure remains.
            if repaired.or_else(|error| if is_damage(&error) { Ok(false) } else { Err(error) })? {
                probe!("damaged records repaired at startup");
                return Ok(Some(RepairMethod::RecordsFromPeer));
            }
        }
        Ok((scrubs && self.is_intact(start).await?).then_some(RepairMethod::StateKept))
    }

    /// Returns whether a full scrub finds the store intact, and the WAL continues from it.
    async fn is_intact(&mut self, start: Index) -> Result<bool, Fatal> {
        // Reopen the store, because it stays failed after an error.
        self.close().await;
        let Host { config, platform, .. } = &self.host;
        match snapshot::open_state(platform, self.identity, config.limits.store).await {
            Err(error) if error.loss().is_some() => return Ok(false),
            opened => self.lend(Some(opened?)),
        }
        let Some(store) = self.own_from(start) else { return Ok(false) };
        let index = store.applied().index;
        // Opening the segment backend reads no values, so scrub them all.
        match blocking(&self.host.platform.disk, move || store.scrub(None, usize::MAX)).await {
            Err(error) if is_damage(&error) => return Ok(false),
            checked => checked?,
        };
        probe!("state intact on a second check");
        tracing::warn!(index, "the state file is intact on a second check: keeping it");
        Ok(true)
    }

    /// Verifies the remaining records, and rereads each corrupt range after repairing it.
    async fn repair_records(
        &self,
        store: &Arc<Store>,
        peers: &[Contact],
        progress: &mut Progress,
    ) -> Result<bool, StoreError> {
        let (platform, own) =
            (&self.host.platform, (self.hello(BootId::default()), self.host.port.vouchers()));
        let addrs: BTreeMap<_, _> =
            peers.iter().filter_map(|it| it.id.zip(self.address(it))).collect();
        let (disk, peers) = (&platform.disk, addrs.keys().copied().collect::<Vec<_>>());
        let ask = |to, names, bytes| peer::ask_records(platform, own, to, addrs[&to], names, bytes);
        let step = || crate::threshold!(STEP_BYTES, 512);
        loop {
            let (state, last) = (Arc::clone(store), progress.last);
            match blocking(disk, move || state.scrub(last, step())).await {
                Ok(None) => return Ok(progress.repaired.is_some()),
                Ok(upto) => progress.last = upto,
                Err(error) if error.is_corruption() => {
                    let state = Arc::clone(store);
                    let damage = blocking(disk, move || state.damage(last, step())).await?;
                    // If a repaired record is corrupt again, the disk is losing writes.
                    let Some(mut damage) =
                        damage.filter(|damage| progress.repaired < Some(damage.first))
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
                    progress.repaired = Some(last);
                }
                Err(error) => return Err(error),
            }
        }
    }
}
