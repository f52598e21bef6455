//! Directed test: a stopped member's last acknowledged WAL write is corrupted. The member must be repaired.
//!
//! Only the seal record after that write shows that it was durable and not torn. The observer checks how the member
//! recovers this WAL. The test needs a plan with WAL bit rot, and targets a member whose disk was already damaged.

use std::ops::Range;
use std::time::Duration;

use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script};
use crate::disk::{FileClass, Volume};
use crate::observe::Damage;
use crate::stream::{FaultId, Stream};

const FAULT: FaultId = FaultId(DirectedTest::CorruptWalTail.id());

/// Time after which an idle WAL has appended its seal record.
const SEALED_NS: u64 = 700 * MILLISECOND_NS;

/// Every WAL write starts on a new page of this size.
const PAGE: usize = 4096;

/// Position of the first batch's magic number in a segment. Stale batches in a recycled segment have a different one.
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
        if !run.cluster.kill(member, FAULT) {
            return Ok(());
        }
        run.observer.disk_damaged(member, Damage::FromNowOn);
        run.environment.disk.with(member, corrupt);
        run.cluster.disk_fault(member, FAULT, FileClass::Wal);
        run.cluster.release(member, FAULT);
        let mut recovered = attempt.recover(client, members.clone()).await;
        if recovered.is_ok() {
            recovered = attempt.all_vote(client).await;
        }
        run.exempt_since(&members, from_ns);
        recovered
    }
}

/// Flips a bit in the second-to-last write of the last segment. The last write is the seal.
fn corrupt(volume: &mut Volume, now_ns: u64) {
    let files = volume.durable_files(now_ns, "wal");
    let last = files.into_iter().rfind(|(name, ..)| name.strip_suffix(".wal").is_some());
    let Some((_, file, bytes)) = last else { return };
    let Some(magic) = bytes.get(MAGIC) else { return };
    let Some(page) = bytes.chunks(PAGE).rposition(|page| page.starts_with(magic)) else { return };
    if let Some(at) = bytes[..page * PAGE].iter().rposition(|byte| *byte != 0) {
        volume.rot_at(now_ns, FAULT, file, at as u64);
    }
}
