//! Directed test: compaction and defragmentation free the space of overwritten values, on every member.

use std::time::Duration;

use mettle_checker::history::{CompactRequest, PutResponse, Request, Response};
use mettle_scenarios::checks;

use crate::client::Client;
use crate::converge::maintenance_calls::TIMEOUT_NS;
use crate::converge::{Attempt, Script, put};
use crate::member::Member;
use crate::stream::Stream;

const VERSIONS: usize = 12;
const VALUE_BYTES: usize = 16 << 10;

pub(super) struct ReclaimedSpace;

impl Script for ReclaimedSpace {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        // A failed call says nothing about space. The steps after the directed tests notice a member that stays down.
        let _ = measure(attempt, client).await;
        Ok(())
    }
}

async fn measure(attempt: &Attempt<'_>, client: &mut Client) -> Option<()> {
    let (run, members) = (attempt.run, attempt.members());
    let at = *members.first()?;
    // Let the workload's last calls end, because one of them may be a compaction.
    let over_ns = run.plan.duration_ns + attempt.call_ns();
    run.sleep(Duration::from_nanos(over_ns.saturating_sub(run.environment.now_ns()))).await;
    let mut revision = 0;
    for version in 0..VERSIONS {
        let value = format!("reclaimed.{version}.{}", "v".repeat(VALUE_BYTES));
        let called = client.call(at, put("reclaimed", value), attempt.call_ns()).await;
        let Response::Put(PutResponse { header: Some(header), .. }) = called.response()? else {
            return None;
        };
        revision = header.revision;
    }
    // The compaction must not overtake the watches from which the checker learns the history.
    attempt.watched(client, &members, revision).await.ok()?;
    let before = sizes(attempt, client, &members).await?;
    let compact = Request::Compact(CompactRequest { revision, physical: true });
    client.call(at, compact, TIMEOUT_NS).await.response()?;
    let after = sizes(attempt, client, &members).await?;
    let overwritten = ((VERSIONS - 1) * VALUE_BYTES) as i64;
    for ((member, before), after) in members.iter().zip(before).zip(after) {
        run.looked(checks::SPACE_RECLAIMED);
        if 2 * (before - after) < overwritten {
            let reason = format!(
                "{member} uses {after} bytes after compacting and defragmenting, and used {before} before; the \
                 compacted values had {overwritten} bytes"
            );
            run.broken(checks::SPACE_RECLAIMED, reason);
        }
    }
    Some(())
}

/// Returns the bytes in use on each member, after it has caught up and was defragmented.
async fn sizes(attempt: &Attempt<'_>, client: &Client, members: &[Member]) -> Option<Vec<i64>> {
    let (run, mut sizes) = (attempt.run, Vec::new());
    for &member in members {
        client.member_list(member, true, attempt.call_ns()).await.ok()?;
        let from_ns = run.environment.now_ns();
        let result = client.defragment(member, TIMEOUT_NS).await;
        run.ledger.asked("defragmentation", member, from_ns, run.environment.now_ns());
        result.ok()?;
        sizes.push(client.status(member, attempt.call_ns()).await.ok()?.db_size_in_use);
    }
    Some(sizes)
}
