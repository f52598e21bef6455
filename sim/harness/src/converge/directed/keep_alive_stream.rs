//! Several renewals on one stream, as etcd's clients send those of all their leases.

use mettle_scenarios::checks;
use tonic::Code;

use crate::client::Client;
use crate::member::Member;
use crate::run_context::RunContext;

/// A stream may have bad luck. A member is wrong when it is wrong so often in a row.
const TRIES: u32 = 3;

/// So many renewals are sent together.
const MANY: usize = 128;

/// They may take so many times as long as one renewal.
const TIMES_AS_LONG: u64 = 16;

/// Where writes go in small segments, so many of those in a row may meet the tail of the latency.
const TAILS: u64 = 4;

/// A lease that is not there has the time 0, and the stream goes on. `absent` is the id of no lease.
pub(super) async fn each(run: &RunContext, client: &Client, member: Member, id: i64, absent: i64) {
    // A slow network may not carry the many in time, and no answer is no verdict. The few are judged all the same.
    for again in [1, MANY] {
        answered(run, client, member, id, absent, again).await;
    }
}

/// Renews `id`, then `absent`, and then `id` so many times `again`.
async fn answered(
    run: &RunContext,
    client: &Client,
    member: Member,
    id: i64,
    absent: i64,
    again: usize,
) {
    let ids = [vec![id, absent], vec![id; again]].concat();
    for number in 1..=TRIES {
        let told = match client.renew_each(member, &ids, run.plan.traffic.deadline_ns).await {
            Ok(told) if told.iter().map(|(id, _)| id).eq(&ids) && told[1].1 == 0 => {
                return run.looked(checks::KEEP_ALIVE_EACH);
            }
            Ok(told) => format!("{} answers, first {:x?}", told.len(), &told[..told.len().min(3)]),
            Err(status) if status.code() == Code::NotFound => status.message().to_owned(),
            Err(_) => return,
        };
        if number == TRIES {
            run.looked(checks::KEEP_ALIVE_EACH);
            let asked = format!("{id:x}, {absent:x} and {again} times {id:x}");
            run.broken(
                checks::KEEP_ALIVE_EACH,
                format!("{member} answered renewals of {asked} with {told}"),
            );
        }
    }
}

/// Many renewals take little longer than one. They name no lease, so they change nothing that the history would miss.
pub(super) async fn together(run: &RunContext, client: &Client, member: Member, absent: i64) {
    let took_ns = async |count: usize| {
        let (from_ns, ids) = (client.now_ns(), vec![absent; count]);
        let told = client.renew_each(member, &ids, run.plan.traffic.deadline_ns).await.ok()?;
        (told.len() == count).then(|| client.now_ns() - from_ns)
    };
    let network = &run.plan.network;
    let tails_ns = if network.segment_bytes > 0 { TAILS * network.latency.tail_ns } else { 0 };
    for number in 1..=TRIES {
        let (Some(one_ns), Some(many_ns)) = (took_ns(1).await, took_ns(MANY).await) else { return };
        if many_ns <= TIMES_AS_LONG * one_ns + tails_ns {
            return run.looked(checks::KEEP_ALIVE_PIPELINED);
        }
        if number == TRIES {
            let (one_us, many_us) = (one_ns / 1000, many_ns / 1000);
            let reason = format!(
                "{member} took {one_us} µs for one renewal, and {many_us} µs for {MANY} on one stream"
            );
            run.looked(checks::KEEP_ALIVE_PIPELINED);
            run.broken(checks::KEEP_ALIVE_PIPELINED, reason);
        }
    }
}
