//! Generates requests from the API's whole domain. They need not be valid: the checker decides which the server must
//! accept and which it must reject.

use mettle_checker::history::{
    Blob, Compare, LeaseRequest, Operand, PutRequest, RangeRequest, Request, RequestOp, TxnPart,
    TxnRequest,
};
use mettle_checker::model::validate;
use mettle_scenarios::tape::StepPurpose;

use super::lease::NO_SUCH_LEASE;
use super::neighbourhood::Neighbourhood;
use super::{Draw, Span, build};

/// Lease ids for which all clients compete.
const SHARED_LEASES: [i64; 4] = [1, -1, i64::MAX, i64::MIN];

impl Draw<'_> {
    pub(super) fn edge_case(&mut self) -> Request {
        let near = Neighbourhood::draw(self.keys, &mut self.stream);
        match self.stream.below(20) {
            0 | 1 => self.odd(),
            2 => Request::Txn(self.txn_at_limit()),
            3..=5 => Request::Range(self.range_near(near)),
            6 => Request::DeleteRange(build::delete(near.span(&mut self.stream), true)),
            _ => {
                // About half have a conflict, and only the others reach the store.
                let first = Request::Txn(self.txn_near(near, 0));
                let is_kept = validate(&first, &self.limits).refused.is_none() || self.percent(50);
                if is_kept { first } else { Request::Txn(self.txn_near(near, 0)) }
            }
        }
    }

    /// Sometimes moves a field of an ordinary request to the edge of its domain.
    pub(super) fn vary(&mut self, aim: &mut StepPurpose, request: &mut Request) {
        if let Request::Txn(txn) = request
            && compared_bytes(txn) > self.limits.max_request_bytes.min(256 << 10)
        {
            // Far above the size limit, the transport rejects a request with an error that leaves its outcome unknown.
            *txn = self.compare_and_swap();
        }
        if *aim == StepPurpose::Refusal || !self.percent(15) {
            return;
        }
        match request {
            // The client abandons the list after this page.
            Request::Range(_) if *aim == StepPurpose::LaterPage => *aim = StepPurpose::Answer,
            Request::Range(range) if range.revision == 0 && self.percent(15) => range.revision = -1,
            Request::Range(range) => self.vary_range(range),
            Request::Put(put) => self.vary_put(put),
            Request::LeaseGrant(grant) if self.percent(50) => {
                grant.ttl = self.one_of([0, -1, i64::MIN]);
            }
            Request::LeaseGrant(grant) => grant.id = self.one_of(SHARED_LEASES),
            Request::LeaseRevoke(LeaseRequest { id }) => *id = self.one_of([0, NO_SUCH_LEASE]),
            _ => {}
        }
    }

    fn one_of<const N: usize>(&mut self, all: [i64; N]) -> i64 {
        all[self.stream.below(N as u64) as usize]
    }

    fn vary_range(&mut self, range: &mut RangeRequest) {
        let seen = self.seen.key(&range.key);
        let (created, modified) = seen.map_or((1, 1), |kv| (kv.create_revision, kv.mod_revision));
        let offset = self.one_of([-1, 0, 0, 1]);
        match self.stream.below(10) {
            0 => (range.count_only, range.keys_only) = (true, true),
            1 => range.limit = self.one_of([-1, 1, i64::MAX, i64::MIN]),
            2 => range.min_mod_revision = modified + offset,
            3 => range.max_mod_revision = modified + offset,
            4 => range.min_create_revision = created + offset,
            5 => range.max_create_revision = created + offset,
            6 => range.revision = self.one_of([created, modified]) + offset,
            7 => range.revision = self.seen.compacted().max(1) + offset,
            8 => range.revision = self.seen.revision().max(1) + offset,
            _ => range.keys_only = true,
        }
    }

    fn vary_put(&mut self, put: &mut PutRequest) {
        put.prev_kv = self.percent(50);
        if self.percent(25) {
            (put.ignore_value, put.value) = (true, Blob::default());
        }
        put.ignore_lease = self.percent(25);
        put.lease = if put.ignore_lease { 0 } else { self.a_lease() };
    }

    fn range_near(&mut self, near: Neighbourhood) -> RangeRequest {
        let range = build::range(near.span(&mut self.stream));
        let mut range = self.with_options(range);
        if self.percent(30) {
            self.vary_range(&mut range);
        }
        range
    }

    fn compare_near(&mut self, near: Neighbourhood) -> Compare {
        let (like, Span { key, range_end }) =
            (near.key(&mut self.stream), near.span(&mut self.stream));
        let mut compare = self.compare_of(if range_end.is_empty() { key.clone() } else { like });
        if self.percent(30) {
            match &mut compare.operand {
                Operand::Value(value) => {
                    *value = value[..value.len().min(self.stream.below(3) as usize)].into();
                }
                Operand::Version(number)
                | Operand::CreateRevision(number)
                | Operand::ModRevision(number)
                | Operand::Lease(number) => *number = self.one_of([0, number.saturating_sub(1)]),
            }
        }
        Compare { key, range_end, ..compare }
    }

    fn txn_near(&mut self, near: Neighbourhood, depth: u64) -> TxnRequest {
        let compare = (0..self.stream.below(3)).map(|_| self.compare_near(near)).collect();
        let mut branch = || {
            let count = self.stream.below(if depth == 0 { 6 } else { 3 });
            (0..count).map(|_| self.operation_near(near, depth)).collect()
        };
        TxnRequest { compare, success: branch(), failure: branch() }
    }

    fn operation_near(&mut self, near: Neighbourhood, depth: u64) -> RequestOp {
        match self.stream.below(11) {
            0..=2 => {
                let key = near.key(&mut self.stream);
                self.put_in(key)
            }
            3..=5 => {
                RequestOp::DeleteRange(build::delete(near.span(&mut self.stream), self.percent(50)))
            }
            6 | 7 if depth < 3 => RequestOp::Txn(self.txn_near(near, depth + 1)),
            _ => RequestOp::Range(RangeRequest {
                serializable: self.percent(30),
                ..self.range_near(near)
            }),
        }
    }

    /// Generates a transaction with one operation less than the limit, exactly as many, or one more.
    fn txn_at_limit(&mut self) -> TxnRequest {
        let count = self.limits.max_txn_ops as u64 + self.stream.below(3) - 1;
        self.txn_counting(count)
    }

    /// Generates a transaction for which the longest lists of its nesting levels add up to `count`.
    fn txn_counting(&mut self, count: u64) -> TxnRequest {
        let own = if self.percent(50) { count } else { self.stream.between(1, count) };
        let mut lengths = [own.min(2) as usize; 3];
        lengths[self.stream.below(3) as usize] = own as usize;
        let key = self.key();
        let read = RequestOp::Range(RangeRequest { count_only: true, ..build::get(key.clone()) });
        let mut txn = TxnRequest {
            compare: vec![build::equals(key, Operand::Version(0)); lengths[0]],
            success: vec![read.clone(); lengths[1]],
            failure: vec![read; lengths[2]],
        };
        if own < count {
            let branch = if self.percent(50) { &mut txn.success } else { &mut txn.failure };
            // Siblings do not share their allowance.
            let siblings = branch.len().min(if self.percent(30) { 2 } else { 1 });
            branch[..siblings].fill(RequestOp::Txn(self.txn_counting(count - own)));
        }
        txn
    }
}

fn compared_bytes(txn: &TxnRequest) -> u64 {
    let sizes = txn.parts().map(|part| match part {
        TxnPart::Compare(Compare { operand: Operand::Value(value), .. }) => value.len() as u64,
        _ => 0,
    });
    sizes.sum()
}
