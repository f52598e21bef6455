//! Directed test: compaction and defragmentation free the space of overwritten values, on every member.

use tonic::Status;

use super::prelude::*;

const VERSIONS: usize = 12;
const VALUE_BYTES: usize = 16 << 10;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, members) = (test.run, test.members());
    let at = *members.first().ok_or(Abort::Needs("a member that serves keys"))?;
    // Let the workload's last calls end, because one of them may be a compaction.
    run.wait_until(run.last_call_ends_ns()).await;
    let (from_ns, mut revision) = (run.now_ns(), 0);
    let mut attempts = 0..;
    for _ in 0..VERSIONS {
        for attempt in &mut attempts {
            let value = format!("reclaimed.{attempt}.{}", "v".repeat(VALUE_BYTES));
            let called = client.call(at, put("reclaimed", value), test.call_ns()).await;
            if let Some(header) = called.response().and_then(Response::header) {
                revision = header.revision;
                break;
            }
            test.retry(client, [at], format!("Put kept failing at {at}")).await?;
        }
    }
    // The compaction must not overtake the watches from which the checker learns the history.
    test.watched(client, &members, revision).await?;
    let before = sizes(test, client, &members).await?;
    let retention_ns = run.spec.cluster.retention_s * SECOND;
    let is_retained = retention_ns == 0 || run.now_ns() < from_ns + retention_ns;
    require(is_retained, "its values to outlast the automatic compaction")?;
    loop {
        let compact = Request::Compact(CompactRequest { revision, physical: true });
        let called = client.call(at, compact, TIMEOUT_NS).await;
        // An earlier attempt may have been applied.
        let is_compacted = called.error().is_some_and(|it| it.contains("been compacted"));
        if called.response().is_some() || is_compacted {
            break;
        }
        test.retry(client, [at], format!("Compact kept failing at {at}")).await?;
    }
    let after = sizes(test, client, &members).await?;
    let overwritten = ((VERSIONS - 1) * VALUE_BYTES) as i64;
    for ((member, before), after) in members.iter().zip(before).zip(after) {
        let reason = format!(
            "{member} uses {after} bytes after compacting and defragmenting, and used {before} before; the \
             compacted values had {overwritten} bytes"
        );
        run.verify(checks::SPACE_RECLAIMED, [*member], 2 * (before - after) >= overwritten, reason);
    }
    Ok(())
}

async fn sizes(test: &Test<'_>, client: &Client, members: &[Member]) -> Outcome<Vec<i64>> {
    let mut sizes = Vec::new();
    while let Some(&member) = members.get(sizes.len()) {
        match size(test, client, member).await {
            Ok(size) => sizes.push(size),
            Err(status) => {
                let reason = format!("{member} was not defragmented: {}", status.message());
                test.retry(client, [member], reason).await?;
            }
        }
    }
    Ok(sizes)
}

/// Returns the bytes in use on a member, after it has caught up and was defragmented.
async fn size(test: &Test<'_>, client: &Client, member: Member) -> Result<i64, Status> {
    client.member_list(member, true, test.call_ns()).await?;
    let from_ns = test.run.now_ns();
    let result = client.defragment(member, TIMEOUT_NS).await;
    test.run.ledger.asked("defragmentation", member, from_ns, test.run.now_ns());
    result?;
    Ok(client.status(member, test.call_ns()).await?.db_size_in_use)
}
