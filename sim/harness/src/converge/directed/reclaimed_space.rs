//! Directed test: compaction and defragmentation free the space of overwritten values, on every member.

use super::prelude::*;

const VERSIONS: usize = 12;
const VALUE_BYTES: usize = 16 << 10;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    measure(test, client).await.ok_or(NO_RESPONSE)
}

async fn measure(test: &Test<'_>, client: &mut Client) -> Option<()> {
    let (run, members) = (test.run, test.members());
    let at = *members.first()?;
    // Let the workload's last calls end, because one of them may be a compaction.
    run.wait_until(run.last_call_ends_ns()).await;
    let mut revision = 0;
    for version in 0..VERSIONS {
        let value = format!("reclaimed.{version}.{}", "v".repeat(VALUE_BYTES));
        let called = client.call(at, put("reclaimed", value), test.call_ns()).await;
        revision = called.response()?.header()?.revision;
    }
    // The compaction must not overtake the watches from which the checker learns the history.
    test.watched(client, &members, revision).await.ok()?;
    let before = sizes(test, client, &members).await?;
    let compact = Request::Compact(CompactRequest { revision, physical: true });
    client.call(at, compact, TIMEOUT_NS).await.response()?;
    let after = sizes(test, client, &members).await?;
    let overwritten = ((VERSIONS - 1) * VALUE_BYTES) as i64;
    for ((member, before), after) in members.iter().zip(before).zip(after) {
        let reason = format!(
            "{member} uses {after} bytes after compacting and defragmenting, and used {before} before; the \
                 compacted values had {overwritten} bytes"
        );
        run.verify(checks::SPACE_RECLAIMED, 2 * (before - after) >= overwritten, reason);
    }
    Some(())
}

/// Returns the bytes in use on each member, after it has caught up and was defragmented.
async fn sizes(test: &Test<'_>, client: &Client, members: &[Member]) -> Option<Vec<i64>> {
    let (run, mut sizes) = (test.run, Vec::new());
    for &member in members {
        client.member_list(member, true, test.call_ns()).await.ok()?;
        let from_ns = run.now_ns();
        let result = client.defragment(member, TIMEOUT_NS).await;
        run.ledger.asked("defragmentation", member, from_ns, run.now_ns());
        result.ok()?;
        sizes.push(client.status(member, test.call_ns()).await.ok()?.db_size_in_use);
    }
    Some(sizes)
}
