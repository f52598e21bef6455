//! Directed test: a stopped member's last acknowledged WAL write is corrupted. The member must be repaired.
//!
//! Only the seal record after that write shows that it was durable and not torn. The observer checks how the member
//! recovers this WAL. The test targets a member whose disk was already damaged.

use std::ops::Range;

use mettle_observe::wal::Damage;
use mettle_world::disk::{FileClass, Volume};

use super::prelude::*;

const FAULT: FaultId = FaultId(DirectedTest::CorruptWalTail.id());

/// Time after which an idle WAL has appended its seal record.
const SEALED_NS: u64 = 700 * MILLISECOND;

/// Every WAL write starts on a new page of this size.
const PAGE: usize = 4096;

/// Position of the first batch's magic number in a segment. Stale batches in a recycled segment have a different one.
const MAGIC: Range<usize> = 60..64;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, members) = (test.run, test.all());
    test.require_all().and(test.require_spare_voter())?;
    require(!run.lacks_intact_quorum(), "a quorum of intact voters")?;
    let damaged = members.iter().copied().find(|member| !run.budget.is_whole(*member));
    let repaired = members.iter().copied().find(|member| run.budget.was_damaged(*member));
    let member = damaged.or(repaired).ok_or(Abort::Needs("a disk that a fault has damaged"))?;
    let absent: Vec<_> = run.all_voters().into_iter().filter(|it| !members.contains(it)).collect();
    require(run.budget.damage(&[member], &absent).is_ok(), "room in the fault budget")?;
    run.sleep_ns(SEALED_NS).await;
    let from_ns = run.now_ns();
    require(run.cluster.kill(member, FAULT), "the damaged member to be running")?;
    run.ledger.test_impairs(member, &[Impairment::FaultyDisk, Impairment::Damaged], from_ns);
    run.observer.disk_damaged(member, Damage::FromNowOn);
    run.environment.disk.with(member, corrupt);
    run.cluster.disk_fault(member, FAULT, FileClass::Wal);
    run.cluster.release(member, FAULT);
    let mut recovered = test.attempt.recover(client, members).await;
    if recovered.is_ok() {
        recovered = test.all_vote(client).await;
    }
    run.exempt_all_since(from_ns);
    Ok(recovered?)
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
