//! Generates invalid requests that must be rejected, and unusual ones that must be accepted.
//!
//! # Source
//! etcd's `v3rpc/key.go` defines what is rejected, and `mvcc/kvstore_txn.go` how unusual ranges behave.

use mettle_checker::history::{
    Blob, DeleteRangeRequest, Operand, PutRequest, RangeRequest, Request, RequestOp, TxnRequest,
};

use super::large_txn::MAX_TXN_OPS;
use super::{Draw, Span, build};

/// The bytes by which an oversized value exceeds the request size limit: 1,600,000 in all, by default.
const EXCESS_BYTES: usize = 27_136;

impl Draw<'_> {
    /// Generates a request that every member must reject.
    pub(super) fn malformed(&mut self) -> Request {
        let mut request = self.malformed_request();
        // An invalid request must also be rejected inside a transaction.
        if self.percent(50) {
            let alone = |operation| Request::Txn(build::txn(vec![operation]));
            request = match request {
                Request::Range(range) => alone(RequestOp::Range(range)),
                Request::Put(put) => alone(RequestOp::Put(put)),
                Request::DeleteRange(delete) => alone(RequestOp::DeleteRange(delete)),
                other => other,
            };
        }
        // Validation must cover the branch that does not run, too.
        if let Request::Txn(txn) = &mut request
            && self.percent(40)
        {
            std::mem::swap(&mut txn.success, &mut txn.failure);
        }
        request
    }

    fn malformed_request(&mut self) -> Request {
        let put = build::put(self.key(), "refused".into());
        let key = put.key.clone();
        let delete = build::delete(Span::one(&key), false);
        let get = RequestOp::Range(build::get(key.clone()));
        let of = |success| Request::Txn(build::txn(success));
        let comparing = |compare| Request::Txn(TxnRequest { compare, ..TxnRequest::default() });
        let too_large = self.limits.max_request_bytes as usize + EXCESS_BYTES;
        match self.stream.below(18) {
            0 => Request::Range(RangeRequest::default()),
            1 => Request::Put(PutRequest { key: Blob::default(), ..put }),
            2 => Request::Put(PutRequest { ignore_value: true, ..put }),
            3 => Request::Put(PutRequest { ignore_lease: true, lease: 7, ..put }),
            4 => Request::DeleteRange(DeleteRangeRequest::default()),
            5 => of(vec![RequestOp::Put(put); 2]),
            6 => of(vec![RequestOp::Put(put), RequestOp::DeleteRange(delete)]),
            7 => of(vec![get; MAX_TXN_OPS as usize + 1]),
            8 => comparing(vec![build::equals(Blob::default(), Operand::Version(0))]),
            9 => {
                // Each transaction is within the operation limit, but their sum is not.
                let inside = build::txn(vec![get.clone(); 65]);
                let mut success = vec![get; 63];
                success.push(RequestOp::Txn(inside));
                of(success)
            }
            10 => of(vec![RequestOp::Range(RangeRequest::default())]),
            // The same key is put by both the nested and the outer transaction.
            11 => of(vec![on_failure(RequestOp::Put(put.clone())), RequestOp::Put(put)]),
            12 => {
                comparing(vec![build::equals(key, Operand::Version(0)); MAX_TXN_OPS as usize + 1])
            }
            13..=16 => of(self.overlapping(put)),
            _ => Request::Put(PutRequest { value: Blob::from(vec![b'x'; too_large]), ..put }),
        }
    }

    /// Generates operations in which a put conflicts with a range delete or with a put in a nested transaction.
    fn overlapping(&mut self, put: PutRequest) -> Vec<RequestOp> {
        let named = |tail: &str| Blob::from([put.key.as_slice(), tail.as_bytes()].concat());
        let delete = |from, to| {
            let (key, range_end) = (named(from), named(to));
            RequestOp::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
        };
        // `narrow` starts closer to the key than `wide` does, but does not contain it.
        let (first, wide, narrow) = (delete("5", "6"), delete("1", "9"), delete("2", "3"));
        let put = RequestOp::Put(PutRequest { key: named("5"), ..put });
        let on_success = |operation| RequestOp::Txn(build::txn(vec![operation]));
        match self.stream.below(7) {
            0 => vec![put, first],
            1 => vec![wide, narrow, put],
            2 => vec![narrow, wide, put],
            3 => vec![on_success(wide), put],
            4 => vec![on_failure(wide), put],
            5 => vec![on_success(put), wide],
            _ => vec![on_success(put.clone()), on_failure(put)],
        }
    }

    /// Generates an unusual but valid request: an inverted range, a negative limit, revision filters that match
    /// nothing, or an empty transaction.
    pub(super) fn odd(&mut self) -> Request {
        let (first, second) = (self.key(), self.key());
        let (low, high) = if first <= second { (first, second) } else { (second, first) };
        let backwards = Span { key: high, range_end: low };
        match self.stream.below(6) {
            0 => Request::Range(build::range(backwards)),
            1 => Request::DeleteRange(build::delete(backwards, true)),
            2 => Request::Range(RangeRequest { limit: -1, ..build::range(self.span()) }),
            3 => Request::Range(RangeRequest {
                min_mod_revision: self.seen.revision().max(1),
                max_mod_revision: 1,
                ..build::range(self.span())
            }),
            4 => {
                // Compare against an empty key range.
                let mut none = build::equals(backwards.key, Operand::Value("nothing".into()));
                none.range_end = backwards.range_end;
                let failure = vec![RequestOp::Put(self.plain_put())];
                Request::Txn(TxnRequest { compare: vec![none], success: Vec::new(), failure })
            }
            _ => Request::Txn(TxnRequest::default()),
        }
    }
}

/// Nests `operation` in the failure branch of a transaction.
fn on_failure(operation: RequestOp) -> RequestOp {
    RequestOp::Txn(TxnRequest { failure: vec![operation], ..TxnRequest::default() })
}
