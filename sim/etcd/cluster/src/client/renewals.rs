//! What the members have promised to each candidate of an election, as the relay has seen it.
//!
//! A response to a renewal promises the lease for its TTL, from a time after the request passed the relay. A leader
//! that trusts its lease for longer can overlap with its successor.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use mettle_checker::history::{Blob, Request, RequestOp};
use mettle_scenarios::time::SECOND;

#[derive(Default)]
pub(crate) struct Renewals(Mutex<State>);

#[derive(Default)]
struct State {
    /// The candidates, by the value of their keys.
    candidates: BTreeMap<Blob, Candidate>,
    /// For each lease, the end of the last promise that its holder has received (ns).
    promised_ns: BTreeMap<i64, u64>,
}

#[derive(Default)]
struct Candidate {
    lease: Option<i64>,
    slowdown_ns: u64,
    /// The delay of the last response to a renewal.
    delay_ns: u64,
}

impl Renewals {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }

    /// Announces a candidate. Each response to its renewals comes `slowdown_ns` later than the one before.
    pub(crate) fn expect(&self, name: &str, slowdown_ns: u64) {
        let candidate = Candidate { slowdown_ns, ..Candidate::default() };
        self.state().candidates.insert(name.into(), candidate);
    }

    /// Returns the time until which a candidate may trust its lease (ns).
    pub(crate) fn promised_ns(&self, name: &str) -> u64 {
        let state = self.state();
        let lease = state.candidates.get(name.as_bytes()).and_then(|candidate| candidate.lease);
        lease.and_then(|lease| state.promised_ns.get(&lease).copied()).unwrap_or(0)
    }

    /// Follows a request. Returns the time for which the relay holds back its response (ns).
    pub(super) fn requested(&self, request: &Request) -> u64 {
        let candidates = &mut self.state().candidates;
        match request {
            Request::Txn(txn) => {
                if let [RequestOp::Put(put)] = &txn.success[..]
                    && let Some(candidate) = candidates.get_mut(&put.value)
                {
                    candidate.lease = Some(put.lease);
                }
                0
            }
            Request::LeaseKeepAlive(renewal) => {
                let mut all = candidates.values_mut();
                all.find(|candidate| candidate.lease == Some(renewal.id)).map_or(0, |holder| {
                    holder.delay_ns += holder.slowdown_ns;
                    holder.delay_ns
                })
            }
            _ => 0,
        }
    }

    /// Records that the relay passes on the response to a renewal that reached it at `requested_ns`.
    pub(super) fn renewed(&self, lease: i64, ttl: i64, requested_ns: u64) {
        let until_ns = requested_ns + ttl.max(0).unsigned_abs() * SECOND;
        let mut state = self.state();
        let promised_ns = state.promised_ns.entry(lease).or_default();
        *promised_ns = until_ns.max(*promised_ns);
    }
}
