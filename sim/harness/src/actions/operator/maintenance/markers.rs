//! The workload of a maintenance run: one client per machine adds keys or reads, and every response lists all keys.

use std::sync::{Arc, Mutex, MutexGuard};

use mettle_checker::history::{Blob, PutRequest, RangeRequest, Request, RequestOp, TxnRequest};

use crate::client::Client;
use crate::host::ClientNumber;
use crate::member::Member;
use crate::run_context::RunContext;

/// Every key begins with this, and ends with [`DIGITS`] digits.
pub(super) const PREFIX: &str = "/w/";
pub(super) const DIGITS: usize = 6;
/// Minimum mean pause between requests (ns). It limits the number of keys, and so the size of the responses.
const PACE_MIN_NS: u64 = 200_000_000;

pub(super) fn key(number: u32) -> Blob {
    Blob::from(format!("{PREFIX}{number:0DIGITS$}"))
}

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ack {
    pub(super) number: u32,
    pub(super) member: Member,
    pub(super) cluster: u64,
    pub(super) call_ns: u64,
    pub(super) return_ns: u64,
}

/// The writes of a run. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Writes(Arc<Mutex<(u32, Vec<Ack>)>>);

impl Writes {
    fn lock(&self) -> MutexGuard<'_, (u32, Vec<Ack>)> {
        self.0.lock().expect("no holder panics")
    }

    /// Returns the acknowledged writes, in response order.
    pub(super) fn acks(&self) -> Vec<Ack> {
        self.lock().1.clone()
    }

    /// Returns when a member first acknowledged a write that was sent at `since_ns` or later.
    pub(super) fn served_since(&self, member: Member, since_ns: u64) -> Option<u64> {
        let is_it = |ack: &&Ack| ack.member == member && ack.call_ns >= since_ns;
        self.lock().1.iter().find(is_it).map(|ack| ack.return_ns)
    }

    pub(super) async fn write(
        &self,
        client: &mut Client,
        member: Member,
        deadline_ns: u64,
    ) -> Option<Ack> {
        let number = {
            let mut writes = self.lock();
            writes.0 += 1;
            writes.0
        };
        let put = PutRequest { key: key(number), value: key(number), ..PutRequest::default() };
        let success = vec![RequestOp::Put(put), RequestOp::Range(all_keys())];
        let (request, call_ns) = (TxnRequest { success, ..TxnRequest::default() }, client.now_ns());
        let called = client.call(member, Request::Txn(request), deadline_ns).await;
        let cluster = called.response()?.header()?.cluster_id;
        let ack = Ack { number, member, cluster, call_ns, return_ns: client.now_ns() };
        self.lock().1.push(ack);
        Some(ack)
    }
}

fn all_keys() -> RangeRequest {
    RangeRequest {
        key: PREFIX.into(),
        range_end: "/w0".into(),
        keys_only: true,
        ..RangeRequest::default()
    }
}

/// Sends requests to one machine until the workload ends.
pub(super) async fn client(run: RunContext, writes: Writes, member: Member) {
    let mut client = run.client(ClientNumber::traffic(member.number().into()));
    let mut stream = run.environment.streams.open("maintenance client", member.into(), 0);
    let (pace_ns, deadline_ns) =
        (run.plan.traffic.pace_ns.max(PACE_MIN_NS), run.plan.traffic.deadline_ns);
    while client.now_ns() < run.plan.duration_ns {
        let is_served = if !run.environment.is_alive(member) {
            false
        } else if stream.below(4) == 0 {
            client.call(member, Request::Range(all_keys()), deadline_ns).await.response().is_some()
        } else {
            writes.write(&mut client, member, deadline_ns).await.is_some()
        };
        // Retry quickly after a failure, so that requests reach a member just after it starts.
        client.pause(1 + stream.below(if is_served { 2 * pace_ns } else { PACE_MIN_NS / 2 })).await;
    }
}
