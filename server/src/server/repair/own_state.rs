//! A second look at a state that the last process found damaged: it may need only a few records, or nothing.
//!
//! Reading the whole file takes seconds where the state of a peer takes minutes.

use std::sync::Arc;

use super::Repair;
use crate::identity::Life;
use crate::mvcc::{Store, StoreError};
use crate::node::{Fatal, mend, snapshot};
use crate::platform::{blocking, storing};
use crate::{peer, probe};

/// Bytes of records that are read at a time.
const STEP_BYTES: usize = 4 << 20;

impl Repair<'_> {
    /// Whether the member's own state is whole after all, and the log goes on from it.
    pub(super) async fn own_state_does(&self, start: u64) -> Result<bool, Fatal> {
        let Some(store) = self.own_state(start).await? else { return Ok(false) };
        let index = store.applied().index;
        // A start from segments reads no value, and the damage may lie in one.
        match blocking(&self.platform.disk, move || store.scrub(None, usize::MAX)).await {
            Err(error) if error.is_corruption() => return Ok(false),
            checked => checked?,
        };
        probe!("state whole after all");
        tracing::warn!(index, "the member's own state is whole after all, and stays");
        Ok(true)
    }

    /// Whether records of the member's own state were damaged, and all of them came from the others.
    ///
    /// A state without a damaged record does not count: the last process has ended for a reason that is still there.
    pub(super) async fn mends_records(&self, start: u64) -> Result<bool, Fatal> {
        let Some(store) = self.own_state(start).await? else { return Ok(false) };
        let store = Arc::new(store);
        let is_mended = if store.has_parts() { self.walk(&store).await } else { Ok(false) };
        blocking(&self.platform.disk, move || drop(store)).await;
        match is_mended {
            Err(error) if error.is_corruption() => Ok(false),
            is_mended => Ok(is_mended?),
        }
    }

    /// The member's own state, if it can be opened and the log goes on from it.
    async fn own_state(&self, start: u64) -> Result<Option<Store>, Fatal> {
        let Repair { config, platform, identity, .. } = self;
        let store = match snapshot::open_state(platform, *identity, config.limits.store).await {
            Err(error) if error.is_corruption() => return Ok(None),
            opened => opened?,
        };
        if store.applied().index >= start {
            return Ok(Some(store));
        }
        blocking(&platform.disk, move || drop(store)).await;
        Ok(None)
    }

    /// Reads all records, and each damaged stretch again after its repair.
    async fn walk(&self, store: &Arc<Store>) -> Result<bool, StoreError> {
        let (disk, own) = (&self.platform.disk, self.speaker(Life::default()));
        let peers: Vec<_> = self.others.keys().copied().collect();
        let ask = |to, names, bytes| {
            peer::ask_records(self.platform, own, to, self.others[&to], names, bytes)
        };
        let (mut last, mut mended) = (None, None);
        loop {
            let state = Arc::clone(store);
            match blocking(disk, move || state.scrub(last, STEP_BYTES)).await {
                Ok(None) => return Ok(mended.is_some()),
                Ok(upto) => last = upto,
                Err(error) if error.is_corruption() => {
                    let state = Arc::clone(store);
                    let damage = blocking(disk, move || state.damage(last, STEP_BYTES)).await?;
                    // Damage that was mended before is there again: the disk does not keep what it is given.
                    let Some(mut damage) = damage.filter(|damage| mended < Some(damage.first))
                    else {
                        return Ok(false);
                    };
                    mend::fetch(&mut damage, &peers, &ask).await;
                    mended = Some(damage.last);
                    let state = Arc::clone(store);
                    if !storing(disk, move || state.mend(&damage)).await? {
                        return Ok(false);
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }
}
