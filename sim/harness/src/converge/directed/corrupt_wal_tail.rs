//! The last write that a member acknowledged rots while the member is down. Only the seal of the log shows that the
//! write had been durable. The observer judges what the member makes of that log.
//!
//! Only in plans with rot in a log, and at a member whose copy a fault has damaged before.

use std::ops::Range;
use std::time::Duration;

use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script};
use crate::disk::{FileClass, Volume};
use crate::observe::Damage;
use crate::stream::{FaultId, Stream};

const ROTS: FaultId = FaultId(DirectedTest::CorruptWalTail.id());

/// An idle log has sealed itself after so long.
const SEALED_NS: u64 = 700 * MILLISECOND_NS;

/// Every write of a log begins on a page of its own.
const PAGE: usize = 4096;

/// Where the first batch of a segment has its magic. The old batches in a recycled segment have another.
const MAGIC: Range<usize> = 60..64;

pub(super) struct CorruptWalTail;

impl Script for CorruptWalTail {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, attempt.members());
        if !attempt.has_all_members() || run.atlas.is_short(run.plan.members) {
            return Ok(());
        }
        let damaged = members.iter().copied().find(|member| !run.atlas.is_whole(*member));
        let repaired = members.iter().copied().find(|member| run.atlas.was_damaged(*member));
        let Some(member) = damaged.or(repaired) else { return Ok(()) };
        if run.atlas.damage(&[member], &[]).is_err() {
            return Ok(());
        }
        run.sleep(Duration::from_nanos(SEALED_NS)).await;
        let from_ns = run.environment.now_ns();
        if !run.cluster.kill(member, ROTS) {
            return Ok(());
        }
        run.observer.disk_damaged(member, Damage::FromNowOn);
        run.environment.disk.with(member, rot);
        run.cluster.disk_fault(member, ROTS, FileClass::Wal);
        run.cluster.release(member, ROTS);
        let mut recovered = attempt.recover(client, members.clone()).await;
        if recovered.is_ok() {
            recovered = attempt.all_vote(client).await;
        }
        run.exempt_since(&members, from_ns);
        recovered
    }
}

/// Flips a bit in the last write but one of the last segment.
fn rot(volume: &mut Volume, now_ns: u64) {
    let files = volume.durable_files(now_ns, "wal");
    let last = files.into_iter().rfind(|(name, ..)| name.strip_suffix(".wal").is_some());
    let Some((_, file, bytes)) = last else { return };
    let Some(magic) = bytes.get(MAGIC) else { return };
    let Some(page) = bytes.chunks(PAGE).rposition(|page| page.starts_with(magic)) else { return };
    if let Some(at) = bytes[..page * PAGE].iter().rposition(|byte| *byte != 0) {
        volume.rot_at(now_ns, ROTS, file, at as u64);
    }
}
