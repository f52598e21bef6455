//! Clients that stall or vanish at any point of a range, a snapshot or a stream of keep-alives.
//!
//! A response that completes is compared with a recorded read at its revision, which the history checker verifies.

use mettle_api::etcdserverpb as pb;
use mettle_checker::history::{RangeRequest, Request, Response};
use mettle_excuses::table::REPLACED_DATA;
use mettle_observe::model::Impairment;
use mettle_observe::spec::limits::PILE_MAX;
use mettle_scenarios::settings::wide;
use mettle_scenarios::{checks, time::MILLISECOND};
use mettle_world::host::ClientNumber;
use mettle_world::stream::Stream;

use super::Workload;
use super::choices::{endpoint, episodes};
use crate::client::{Client, Reading, snapshot};
use crate::context::RunContext;
use crate::generator::NO_SUCH_LEASE;
use crate::to_wire;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| run.spec.traffic.weights.edge_cases,
    start: |run, tasks| tasks.foreground(run.each_epoch_of_traffic(read)),
};

/// What is wrong with a complete response, if anything. `None` if there is nothing to compare.
type Compared = Option<Result<(), String>>;

async fn read(run: RunContext) {
    if !run.has_edge_cases() {
        return;
    }
    let mut client = run.client_beside(ClientNumber::auxiliary(71));
    // A stalled response holds its memory, for which other reads would have to wait.
    let has_memory = run.lowered_limit("bound-answers-bytes").is_none();
    for (at_ns, mut stream) in episodes(&run, "slow reader", 4) {
        run.sleep_until(at_ns).await;
        let (mut reading, began_ns) = (draw(&run, &mut stream), run.now_ns());
        let deadline_ns = run.spec.traffic.deadline_ns;
        let (what, compared) = match stream.below(8) {
            0 => {
                reading.window_bytes = 16 << 10;
                ("snapshot", snapshot(&run, &mut client, reading, deadline_ns).await)
            }
            1..=5 if has_memory => {
                ("range", range(&mut client, reading, deadline_ns, &mut stream).await)
            }
            _ => ("keep-alive stream", keep_alives(&client, reading, &mut stream).await),
        };
        let (Some(result), member) = (compared, reading.member) else { continue };
        run.count_case(checks::SLOW_READER);
        // The two reads may have come from different data.
        if let Err(why) = result
            && !run.excuses(
                &REPLACED_DATA,
                &[Impairment::Displaced],
                (member, began_ns),
                checks::SLOW_READER,
            )
        {
            run.violate(
                checks::SLOW_READER,
                [member],
                format!("a slowly read {what} from {member} is wrong: {why}"),
            );
        }
    }
}

fn draw(run: &RunContext, stream: &mut Stream) -> Reading {
    let member = endpoint(run, stream);
    let mut spread = |low, high| wide(low, high, |low, high| stream.between(low, high));
    Reading {
        member,
        window_bytes: spread(64, 512 + run.spec.traffic.values.most) as u32,
        frames: spread(0, 7),
        stall_ns: spread(50, 800) * MILLISECOND,
        vanishes: stream.below(4) == 0,
        deadline_ns: run.spec.duration_ns.saturating_sub(run.now_ns()).min(1500 * MILLISECOND),
    }
}

async fn range(
    client: &mut Client,
    reading: Reading,
    deadline_ns: u64,
    stream: &mut Stream,
) -> Compared {
    let limit = if stream.below(3) == 0 { stream.between(2, 20) as i64 } else { 0 };
    let request = RangeRequest { limit, ..snapshot::all_keys() };
    let sent = [to_wire::range(&request)];
    let chunks = if stream.below(2) == 0 {
        client.read_slowly("KV/Range", &sent, reading).await?
    } else {
        let chunks =
            client.read_slowly::<pb::RangeStreamResponse>("KV/RangeStream", &sent, reading).await?;
        chunks.map(|all| all.into_iter().map(|it| it.range_response.unwrap_or_default()).collect())
    };
    let whole = match chunks.and_then(merge) {
        Ok(whole) => whole,
        Err(why) => return Some(Err(why)),
    };
    let revision = whole.header?.revision;
    let again = Request::Range(RangeRequest { revision, ..request });
    let called = client.call(reading.member, again, deadline_ns).await;
    let Response::Range(expected) = called.response()? else { return None };
    let found = whole.kvs.iter().map(|kv| (&kv.key[..], &kv.value[..], kv.mod_revision));
    let is_equal = found
        .eq(expected.kvs.iter().map(|kv| (&kv.key[..], &kv.value[..], kv.mod_revision)))
        && (whole.count, whole.more) == (expected.count, expected.more);
    Some(is_equal.then_some(()).ok_or_else(|| differs(revision)))
}

fn differs(revision: i64) -> String {
    format!("it differs from a read at its revision {revision}")
}

/// Joins the chunks of a range. Only the last one may have more than keys.
fn merge(mut chunks: Vec<pb::RangeResponse>) -> Result<pb::RangeResponse, String> {
    let last = chunks.pop().filter(|it| it.header.is_some()).ok_or("it ends without a header")?;
    if chunks.iter().any(|it| it.header.is_some() || it.more || it.count != 0) {
        return Err("a chunk before the last has a header, `more` or `count`".to_owned());
    }
    let kvs = chunks.into_iter().flat_map(|it| it.kvs).chain(last.kvs).collect();
    Ok(pb::RangeResponse { kvs, ..last })
}

async fn snapshot(
    run: &RunContext,
    client: &mut Client,
    reading: Reading,
    deadline_ns: u64,
) -> Compared {
    let sent = [pb::SnapshotRequest {}];
    let pieces =
        client.read_slowly::<pb::SnapshotResponse>("Maintenance/Snapshot", &sent, reading).await?;
    let file = pieces.map(|all| all.into_iter().map(|it| it.blob).collect::<Vec<_>>().concat());
    let (revision, keys) = match file.and_then(|it| run.tools().read_snapshot(it)) {
        Ok(read) => read,
        Err(why) => return Some(Err(why)),
    };
    let expected = snapshot::expected(client, reading.member, revision, deadline_ns).await?;
    Some((keys == expected).then_some(()).ok_or_else(|| differs(revision)))
}

/// Renews a few leases, or about as many as fit in a batch. None of them exists, so the history is unaffected.
async fn keep_alives(client: &Client, reading: Reading, stream: &mut Stream) -> Compared {
    let count = if stream.below(2) == 0 { 2 } else { PILE_MAX as u64 - 1 } + stream.below(4);
    let request = |_| pb::LeaseKeepAliveRequest { id: -NO_SUCH_LEASE * stream.below(8) as i64 };
    let sent: Vec<_> = (0..count).map(request).collect();
    let received = client
        .read_slowly::<pb::LeaseKeepAliveResponse>("Lease/LeaseKeepAlive", &sent, reading)
        .await?;
    Some(received.and_then(|all| {
        let is_equal = all.iter().map(|it| (it.id, it.ttl)).eq(sent.iter().map(|it| (it.id, 0)));
        is_equal
            .then_some(())
            .ok_or_else(|| format!("its {} responses do not match the {count} requests", all.len()))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_chunk_has_the_header() {
        let keys = pb::RangeResponse {
            kvs: vec![mettle_api::mvccpb::KeyValue::default()],
            ..Default::default()
        };
        let last =
            pb::RangeResponse { header: Some(pb::ResponseHeader::default()), ..keys.clone() };
        assert_eq!(merge(vec![keys.clone(), last.clone()]).unwrap().kvs.len(), 2);
        for wrong in [vec![], vec![keys], vec![last.clone(), last]] {
            assert!(merge(wrong).is_err());
        }
    }
}
