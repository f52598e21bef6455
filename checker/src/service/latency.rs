//! Checks that, once the cluster has recovered, every operation on a healthy member gets a timely response.

use super::windows::Window;
use super::{ANSWERED, LATENCY, Run, ServiceCheck, ServiceFinding, THROUGHPUT};
use crate::display;
use crate::history::{
    KeyValue, Outcome, Record, Response, ResponseOp, RpcError, TxnResponse, code_of,
};

/// The minimum number of calls for a meaningful 90th percentile.
const MIN_CALLS: u64 = 20;

/// Runs the `service.answered`, `service.latency` and `service.throughput` checks. Also returns the ids of the records
/// that the first has examined.
pub(super) fn checks(run: &Run<'_>, windows: &[Window]) -> (Vec<ServiceCheck>, Vec<u64>) {
    let (mut answered, mut examined) = (ServiceCheck::new(ANSWERED), Vec::new());
    let mut latency = ServiceCheck::new(LATENCY);
    let (mut calls, mut quick) = (0, 0);
    let mut slowest: Option<(&Record, u64)> = None;
    for (record, window) in steady(run, windows) {
        if record.outcome != Outcome::Unknown || !run.client_gave_up_early(record) {
            answered.look(unanswered(run, window, record));
            examined.push(record.id);
        }
        if is_refusal(record) {
            // Rejecting an invalid request counts as a response; other checks decide whether it is justified.
            let took_ns = record.return_ns.map_or(0, |return_ns| return_ns - record.call_ns);
            latency.look(late(run, window, record, took_ns));
            continue;
        }
        let Some(return_ns) = record.return_ns.filter(|_| record.outcome == Outcome::Ok) else {
            calls += u64::from(!run.client_gave_up_early(record));
            continue;
        };
        let took_ns = return_ns - record.call_ns;
        calls += 1;
        quick += u64::from(took_ns <= run.settings.usual_ns + transfer_ns(run, record));
        if slowest.is_none_or(|(_, slowest_ns)| slowest_ns < took_ns) {
            slowest = Some((record, took_ns));
        }
        latency.look(late(run, window, record, took_ns));
    }
    let mut throughput = ServiceCheck::new(THROUGHPUT);
    throughput.examined = if calls >= MIN_CALLS { calls } else { 0 };
    if throughput.examined > 0 && quick * 10 < calls * 9 {
        let usual = display::duration(run.settings.usual_ns);
        let reason = format!(
            "only {quick} of {calls} calls in fault-free periods completed within {usual}; at least \
             90% must"
        );
        let (evidence, at_ns) =
            slowest.map_or((Vec::new(), 0), |(record, _)| (vec![record.id], record.call_ns));
        throughput.finding = Some(ServiceFinding { reason, evidence, at_ns });
    }
    (vec![answered, latency, throughput], examined)
}

/// Returns the operations on healthy members whose call and latency deadline both fall in one steady window: a period
/// in which the same quorum is healthy and has had time to recover.
pub(super) fn steady<'a, 'b>(
    run: &Run<'a>,
    windows: &'b [Window],
) -> impl Iterator<Item = (&'a Record, &'b Window)> {
    let run = *run;
    run.records.iter().filter(|record| record.request.op().is_operation()).filter_map(
        move |record| {
            let due_ns = record.call_ns.saturating_add(run.settings.latency_ns);
            let at = windows.partition_point(|window| window.to_ns < due_ns);
            let window = windows.get(at)?;
            let fits = window.serves(&run, record.member, record.call_ns, due_ns)
                && !run.affects_call(record.member, record.call_ns, due_ns);
            fits.then_some((record, window))
        },
    )
}

/// Returns whether the operation was rejected with one of the etcd errors in `REFUSALS`.
pub(super) fn is_refusal(record: &Record) -> bool {
    let Some(Response::Error(error)) = &record.response else { return false };
    record.outcome == Outcome::Fail && code_of(&error.message).is_some()
}

fn unanswered(run: &Run<'_>, window: &Window, record: &Record) -> Option<ServiceFinding> {
    let error = match &record.response {
        Some(Response::Error(error)) => error,
        _ => &RpcError { code: String::new(), message: "no response".to_owned() },
    };
    match record.outcome {
        Outcome::Ok => return None,
        // Other checks decide whether the rejection is justified.
        Outcome::Fail if code_of(&error.message).is_some() => return None,
        Outcome::Fail | Outcome::Unknown if run.client_gave_up_early(record) => return None,
        Outcome::Fail | Outcome::Unknown => {}
    }
    let reason = format!(
        "{} on m{}, called at {}, failed with \"{}\" ({}), {}: no injected fault explains this",
        display::describe(record),
        record.member,
        display::time(record.call_ns),
        error.message,
        error.code,
        window.told(record.call_ns)
    );
    Some(ServiceFinding { reason, evidence: vec![record.id], at_ns: record.call_ns })
}

fn late(run: &Run<'_>, window: &Window, record: &Record, took_ns: u64) -> Option<ServiceFinding> {
    let latency_ns = run.settings.latency_ns;
    if took_ns <= latency_ns {
        return None;
    }
    let bound_ns = latency_ns + transfer_ns(run, record);
    if took_ns <= bound_ns {
        return None;
    }
    let reason = format!(
        "{} on m{}, called at {}, {} after {}, {}; the latency limit is {}",
        display::describe(record),
        record.member,
        display::time(record.call_ns),
        if record.outcome == Outcome::Ok { "returned" } else { "was rejected" },
        display::duration(took_ns),
        window.told(record.call_ns),
        display::duration(bound_ns)
    );
    Some(ServiceFinding { reason, evidence: vec![record.id], at_ns: record.call_ns })
}

/// Returns the extra latency allowed for the size of the response (ns).
fn transfer_ns(run: &Run<'_>, record: &Record) -> u64 {
    record.response.as_ref().map_or(0, payload_bytes) * run.settings.mib_ns / (1 << 20)
}

/// Returns the total size of the keys and values in a response, in bytes.
fn payload_bytes(response: &Response) -> u64 {
    match response {
        Response::Range(range) => bytes(&range.kvs),
        Response::DeleteRange(delete) => bytes(&delete.prev_kvs),
        Response::Txn(txn) => txn_payload_bytes(txn),
        _ => 0,
    }
}

fn txn_payload_bytes(txn: &TxnResponse) -> u64 {
    let of = |op: &ResponseOp| match op {
        ResponseOp::Range(range) => bytes(&range.kvs),
        ResponseOp::DeleteRange(delete) => bytes(&delete.prev_kvs),
        ResponseOp::Txn(txn) => txn_payload_bytes(txn),
        ResponseOp::Put(_) => 0,
    };
    txn.responses.iter().map(of).sum()
}

fn bytes(kvs: &[KeyValue]) -> u64 {
    kvs.iter().map(|kv| (kv.key.len() + kv.value.len()) as u64).sum()
}
