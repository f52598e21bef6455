//! Directed test: a range larger than the stream's flow-control window is read while its last keys keep changing.
//!
//! The member reads the later pages only after the client has consumed the first ones. The test has no check of its
//! own: the history checker finds a response that mixes revisions.

use super::prelude::*;

/// The prefix of all keys of this test.
const PREFIX: &str = "converge.long.";

/// Number of large values at the start of the range. Together they are twice the client's flow-control window.
const LARGE_VALUES: u32 = 12;

/// Size of a large value. The server's page size (`response_bytes`) must not exceed it.
const LARGE_BYTES: usize = 12 << 10;

/// Number of reads. The client streams about half of them.
const READS: usize = 8;

/// Number of writes per writer.
const WRITES: u32 = 6;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, members) = (test.run, &test.members());
    let at = test.pick(&test.members())?;
    let (from_ns, deadline_ns) = (run.now_ns(), run.spec.traffic.deadline_ns);
    let large = (0..LARGE_VALUES).map(|number| {
        put(&format!("{PREFIX}large.{number}"), format!("long.{number}{}", ".".repeat(LARGE_BYTES)))
    });
    call_each(run, client, at, large.collect()).await;
    let (key, range_end) = (Blob::from(PREFIX), Blob::from(format!("{PREFIX}~")));
    let range = RangeRequest { range_end: range_end.clone(), ..build::get(key.clone()) };
    let writes = join_all(members.iter().map(|member| write(run, client.beside(), *member)));
    let reads = call_each(run, client, at, vec![Request::Range(range); READS]);
    join(writes, reads).await;
    let delete = DeleteRangeRequest { key, range_end, prev_kv: false };
    client.call(at, Request::DeleteRange(delete), deadline_ns).await;
    // These large requests may exceed the normal latency limit.
    run.exempt_all_since(from_ns);
    Ok(())
}

/// Repeatedly overwrites a key that sorts after the large values.
async fn write(run: &RunContext, mut client: Client, at: Member) {
    let small = |number| put(&format!("{PREFIX}small.{at}"), format!("long.{at}.{number}"));
    call_each(run, &mut client, at, (0..WRITES).map(small).collect()).await;
}

/// Sends the requests in order, until one fails.
async fn call_each(run: &RunContext, client: &mut Client, at: Member, requests: Vec<Request>) {
    for request in requests {
        if client.call(at, request, run.spec.traffic.deadline_ns).await.response().is_none() {
            break;
        }
    }
}
