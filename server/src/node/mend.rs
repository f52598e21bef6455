//! Mends the damaged records of one segment with those of the other members, while the member runs.
//!
//! Lending waits for no repair, and a lender only leaves out a record that is damaged there too. So a question never
//! blocks or ends a damaged lender. The lender's own scrubber finds that record.

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::oneshot;
use tonic::Status;
use tracing::field::display;

use super::Fatal;
use super::handle::Shared;
use super::repairs::Means;
use crate::consensus::types::NodeId;
use crate::mvcc::{Damage, Revision, Store, StoreError};
use crate::peer::{Lent, RECORDS_MAX, RecordName};
use crate::platform::{reading, storing};
use crate::probe;

/// An answer ends with the record that brings it to so many bytes.
const LENT_BYTES: usize = 1 << 20;

/// Mends the first segment with damage within so many bytes after a record. Returns the last mended record; none if the
/// damage stays.
///
/// Damage up to the record `mended` stays: the disk has not kept what the last repair wrote.
///
/// # Errors
/// When storage fails, or more is damaged than records.
pub(super) async fn segment(
    shared: &Shared,
    after: Option<Revision>,
    bytes: usize,
    mended: Option<Revision>,
) -> Result<Option<Revision>, Fatal> {
    let Shared { platform, metrics, identity, .. } = shared;
    let (disk, clock) = (&platform.disk, &platform.clock);
    let members = shared.known_members().unwrap_or_default().into_iter().map(|member| member.id);
    let peers: Vec<NodeId> = members.filter(|id| *id != identity.member_id).collect();
    // The repair stays with this store, though a snapshot may take its place.
    let store = shared.store();
    if peers.is_empty() || !store.has_parts() {
        return Ok(None);
    }
    let (damage, store) = reading(disk, move || (store.damage(after, bytes), store)).await;
    let Some(mut damage) = damage?.filter(|damage| mended < Some(damage.first)) else {
        return Ok(None);
    };
    let (first, last) = (damage.first, damage.last);
    metrics.repairs.found(Means::RecordsFromPeer, clock.now());
    fetch(&mut damage, &peers, &|to, names, bytes| shared.peers.ask_records(to, names, bytes))
        .await;
    let lacking = damage.lacking().len();
    if !storing(disk, move || store.mend(&damage)).await? {
        tracing::warn!(
            lacking,
            "the records are not mended: no peer has them, or the disk is full"
        );
        return Ok(None);
    }
    probe!("damaged records mended");
    tell_whole(shared, Some((first, last)));
    Ok(Some(last))
}

/// Ends the repair of records, if one is under way. `mended` are the first and the last record that peers have sent; none if
/// the damaged records were removed meanwhile.
pub(super) fn tell_whole(shared: &Shared, mended: Option<(Revision, Revision)>) {
    let (repairs, clock) = (&shared.metrics.repairs, &shared.platform.clock);
    if let Some(took) = repairs.whole(Means::RecordsFromPeer, clock.now(), clock.wall()) {
        let (what, by) = Means::RecordsFromPeer.words();
        let (first, last) = mended.map(|(first, last)| (display(first), display(last))).unzip();
        tracing::warn!(what, by, ?took, first, last, "the member is whole again");
    }
}

/// Asks the peers for the damaged records, until all have come or no peer has another one.
///
/// `ask` asks one peer for records that have so many bytes together. All peers are asked at once: a reader may wait, and a
/// silent peer is not to hold it up.
pub(crate) async fn fetch<Asked: Future<Output = Result<Lent, Status>>>(
    damage: &mut Damage,
    peers: &[NodeId],
    ask: &impl Fn(NodeId, Vec<RecordName>, usize) -> Asked,
) {
    let (first, last, records) = (damage.first, damage.last, damage.lacking().len());
    tracing::warn!(records, %first, %last, "records of the state are damaged: peers are asked for them");
    let mut has_taken = true;
    while has_taken && !damage.has_all() {
        let (mut names, mut bytes) = (Vec::new(), 0);
        for (Revision { main, sub }, len) in damage.lacking().take(RECORDS_MAX) {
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
                tracing::warn!(from, why, "no records came");
                Vec::new()
            });
            for ((main, sub), sealed) in lent {
                has_taken |= damage.take(Revision { main, sub }, sealed);
            }
        }
    }
}

/// Reads records for another member.
///
/// # Errors
/// When the state cannot be read.
pub(super) async fn lend(
    shared: Arc<Shared>,
    names: Vec<RecordName>,
    reply: oneshot::Sender<Lent>,
) -> Result<(), Fatal> {
    let store = shared.store();
    let _ = reply.send(reading(&shared.platform.disk, move || read_for_peer(&store, names)).await?);
    Ok(())
}

/// Those of the named records that are intact.
pub(crate) fn read_for_peer(store: &Store, names: Vec<RecordName>) -> Result<Lent, StoreError> {
    let wanted: Vec<_> = names.into_iter().map(|(main, sub)| Revision { main, sub }).collect();
    let lent = store.lend(&wanted, LENT_BYTES)?;
    Ok(lent.into_iter().map(|(Revision { main, sub }, sealed)| ((main, sub), sealed)).collect())
}
