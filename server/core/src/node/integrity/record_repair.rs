//! Online repair of the corrupt records in one store segment, using copies from peers.
//!
//! A peer that serves records never waits for a repair, and omits any record that is corrupt there too. So a request
//! can neither block nor stop a damaged peer, whose own scrubber finds that record later.

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::oneshot;
use tonic::Status;
use tracing::field::display;

use crate::consensus::types::NodeId;
use crate::mvcc::{Damage, Revision, Store, StoreError};
use crate::node::Fatal;
use crate::node::handle::Shared;
use crate::node::integrity::repair_stats::RepairMethod;
use crate::peer::{RECORDS_MAX, RecordCopies, RecordName};
use crate::platform::{reading, storing};
use crate::probe;

/// Soft limit on the size of a response, in bytes. The record that reaches it is the last one included.
const RESPONSE_BYTES: usize = 1 << 20;

/// Repairs the first corrupt segment within `bytes` bytes after revision `after`. Returns the last repaired revision,
/// or `None` if nothing was repaired.
///
/// Corruption at or before revision `last_repaired` is not repaired again, since it means that the disk loses writes.
///
/// # Errors
/// When storage fails, or the corruption is not confined to records.
pub(crate) async fn segment(
    shared: &Shared,
    after: Option<Revision>,
    bytes: usize,
    last_repaired: Option<Revision>,
) -> Result<Option<Revision>, Fatal> {
    let Shared { platform, metrics, identity, .. } = shared;
    let (disk, clock) = (&platform.disk, &platform.clock);
    let members = shared.known_members().unwrap_or_default().into_iter().map(|member| member.id);
    let peers: Vec<NodeId> = members.filter(|id| *id != identity.member_id).collect();
    // Use this store for the whole repair, even if a snapshot replaces it meanwhile.
    let store = shared.store();
    if peers.is_empty() || !store.has_parts() {
        return Ok(None);
    }
    let (damage, store) = reading(disk, move || (store.damage(after, bytes), store)).await;
    let Some(mut damage) = damage?.filter(|damage| last_repaired < Some(damage.first)) else {
        return Ok(None);
    };
    let (first, last) = (damage.first, damage.last);
    metrics.repairs.found(RepairMethod::RecordsFromPeer, clock.now());
    fetch(&mut damage, &peers, &|to, names, bytes| shared.peers.ask_records(to, names, bytes))
        .await;
    let lacking = damage.lacking().len();
    if !storing(disk, move || store.mend(&damage)).await? {
        tracing::warn!(
            lacking,
            "failed to repair corrupt records: no peer has them, or the disk is full"
        );
        return Ok(None);
    }
    probe!("damaged records repaired");
    report_repaired(shared, Some((first, last)));
    Ok(Some(last))
}

/// Records and logs the completion of a record repair, if one is in progress. `revisions` holds the first and last
/// repaired revisions; it is `None` if the corrupt records were removed in the meantime.
pub(crate) fn report_repaired(shared: &Shared, revisions: Option<(Revision, Revision)>) {
    let (repairs, clock) = (&shared.metrics.repairs, &shared.platform.clock);
    if let Some(took) = repairs.whole(RepairMethod::RecordsFromPeer, clock.now(), clock.wall()) {
        let (what, by) = RepairMethod::RecordsFromPeer.words();
        let (first, last) = revisions.map(|(first, last)| (display(first), display(last))).unzip();
        tracing::warn!(what, by, ?took, first, last, "storage repair completed");
    }
}

/// Fetches the corrupt records from `peers`, until all have arrived or no peer can supply more.
///
/// `ask` requests the named records, of the given total size, from one peer. All peers are queried concurrently, so
/// that an unresponsive one does not delay a waiting reader.
pub async fn fetch<Asked: Future<Output = Result<RecordCopies, Status>>>(
    damage: &mut Damage,
    peers: &[NodeId],
    ask: &impl Fn(NodeId, Vec<RecordName>, usize) -> Asked,
) {
    let (first, last, records) = (damage.first, damage.last, damage.lacking().len());
    tracing::warn!(records, %first, %last, "found corrupt records in the state file: fetching them from peers");
    let mut has_taken = true;
    while has_taken && !damage.has_all() {
        let (mut names, mut bytes) = (Vec::new(), 0);
        for (Revision { main, sub }, len) in
            damage.lacking().take(crate::threshold!(RECORDS_MAX, 2))
        {
            names.push((main, sub));
            bytes += len as usize;
        }
        let mut answers = FuturesUnordered::new();
        for &peer in peers {
            let asked = ask(peer, names.clone(), bytes);
            answers.push(async move { (peer, asked.await) });
        }
        has_taken = false;
        while !has_taken && let Some((peer, lent)) = answers.next().await {
            let lent = lent.unwrap_or_else(|status| {
                let (from, why) = (format!("{peer:x}"), status.message());
                tracing::warn!(from, why, "failed to fetch records from a peer");
                Vec::new()
            });
            for ((main, sub), sealed) in lent {
                has_taken |= damage.take(Revision { main, sub }, sealed);
            }
        }
    }
}

/// Reads the records that a peer requested for its repair.
///
/// # Errors
/// When the store cannot be read.
pub(crate) async fn lend(
    shared: Arc<Shared>,
    names: Vec<RecordName>,
    reply: oneshot::Sender<RecordCopies>,
) -> Result<(), Fatal> {
    let store = shared.store();
    let _ = reply.send(reading(&shared.platform.disk, move || read_for_peer(&store, names)).await?);
    Ok(())
}

/// Returns those of the named records that are intact.
pub fn read_for_peer(store: &Store, names: Vec<RecordName>) -> Result<RecordCopies, StoreError> {
    let wanted: Vec<_> = names.into_iter().map(|(main, sub)| Revision { main, sub }).collect();
    let lent = store.lend(&wanted, crate::threshold!(RESPONSE_BYTES, 1024))?;
    Ok(lent.into_iter().map(|(Revision { main, sub }, sealed)| ((main, sub), sealed)).collect())
}
