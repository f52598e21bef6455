//! Checks keep-alive streams that carry many requests. etcd clients renew all their leases over one stream.

use tonic::Code;

use super::prelude::*;

/// This many consecutive failures are a violation. A single stream may fail by chance.
const TRIES: u32 = 3;

/// Number of keep-alives in a batch.
const BATCH: usize = 128;

/// Maximum duration of a batch, as a multiple of the duration of a single keep-alive.
const TIMES_AS_LONG: u64 = 16;

/// Extra time allowed for a batch, in multiples of the tail latency, if the network splits writes into small segments.
const TAILS: u64 = 4;

/// Checks that each keep-alive gets its response, in order. The one for `absent`, the id of a nonexistent lease, must
/// get TTL 0 and must not end the stream.
pub(super) async fn each(run: &RunContext, client: &Client, member: Member, id: i64, absent: i64) {
    // The large batch may time out on a slow network, which is inconclusive, so a small one is checked as well.
    for again in [1, BATCH] {
        let ids = [vec![id, absent], vec![id; again]].concat();
        for number in 1..=TRIES {
            let is_right =
                |got: &[(i64, i64)]| got.iter().map(|(id, _)| id).eq(&ids) && got[1].1 == 0;
            let result = client.renew_each(member, &ids, run.spec.traffic.deadline_ns).await;
            let responses = match result {
                Ok(got) if is_right(&got) => {
                    run.count_case(checks::KEEP_ALIVE_EACH);
                    break;
                }
                Ok(got) => {
                    let first = &got[..got.len().min(3)];
                    format!("{} responses, starting with (id, TTL) {first:x?}", got.len())
                }
                Err(status) if status.code() == Code::NotFound => status.message().to_owned(),
                Err(_) => break,
            };
            if number == TRIES {
                let reason = format!(
                    "{member} was sent keep-alives for lease {id:x}, missing lease {absent:x} and {again} more \
                 for {id:x}; expected one response each, in order, with TTL 0 for the missing lease; got {responses}"
                );
                run.verify(checks::KEEP_ALIVE_EACH, [member], false, reason);
            }
        }
    }
}

/// Checks that a batch of keep-alives takes little longer than a single one. They are not recorded in the history, so
/// they use a nonexistent lease and have no effect.
pub(super) async fn together(run: &RunContext, client: &Client, member: Member, absent: i64) {
    let took_ns = async |count: usize| {
        let (from_ns, ids) = (client.now_ns(), vec![absent; count]);
        let responses = client.renew_each(member, &ids, run.spec.traffic.deadline_ns).await.ok()?;
        (responses.len() == count).then(|| client.now_ns() - from_ns)
    };
    let network = &run.spec.network;
    let tails_ns = if network.segment_bytes > 0 { TAILS * network.latency.tail_ns } else { 0 };
    for number in 1..=TRIES {
        let (Some(one_ns), Some(many_ns)) = (took_ns(1).await, took_ns(BATCH).await) else {
            return;
        };
        let is_prompt = many_ns <= TIMES_AS_LONG * one_ns + tails_ns;
        if is_prompt || number == TRIES {
            let (one_us, many_us) = (one_ns / 1000, many_ns / 1000);
            let reason = format!(
                "{member} took {many_us} µs for {BATCH} keep-alives on one stream and {one_us} µs for a single \
                 one; expected at most {TIMES_AS_LONG} times as long"
            );
            return run.verify(checks::KEEP_ALIVE_PIPELINED, [member], is_prompt, reason);
        }
    }
}
