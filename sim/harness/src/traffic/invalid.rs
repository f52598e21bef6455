//! Generates invalid requests that must be rejected, and unusual ones that must be accepted.
//!
//! # Source
//! etcd's `v3rpc/key.go` defines what is rejected, and `mvcc/kvstore_txn.go` how unusual ranges behave.

use mettle_checker::history::{
    Blob, Compare, CompareResult, DeleteRangeRequest, Operand, PutRequest, RangeRequest, Request,
    RequestOp, TxnRequest,
};

use super::large_txn::MAX_TXN_OPS;
use super::{Draw, Span};

/// A value size, in bytes, that exceeds the server's request size limit.
const TOO_LARGE: usize = 1_600_000;

impl Draw<'_> {
    /// Generates a request that every member must reject.
    pub(super) fn malformed(&mut self) -> Request {
        let mut request = self.malformed_request();
        // An invalid request must also be rejected inside a transaction.
        if self.percent(50) {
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
        let put = self.malformed_part();
        let key = put.key.clone();
        let twice = vec![RequestOp::Put(put.clone()), RequestOp::Put(put.clone())];
        let delete = DeleteRangeRequest { key: key.clone(), ..DeleteRangeRequest::default() };
        let of = |success| Request::Txn(TxnRequest { success, ..TxnRequest::default() });
        let get = RequestOp::Range(RangeRequest { key: key.clone(), ..RangeRequest::default() });
        match self.stream.below(18) {
            0 => Request::Range(RangeRequest::default()),
            1 => Request::Put(PutRequest { key: Blob::default(), ..put }),
            2 => Request::Put(PutRequest { ignore_value: true, ..put }),
            3 => Request::Put(PutRequest { ignore_lease: true, lease: 7, ..put }),
            4 => Request::DeleteRange(DeleteRangeRequest::default()),
            5 => of(twice),
            6 => of(vec![RequestOp::Put(put), RequestOp::DeleteRange(delete)]),
            7 => of(vec![get; MAX_TXN_OPS as usize + 1]),
            8 => {
                let operand = Operand::Version(0);
                let (key, range_end) = (Blob::default(), Blob::default());
                let empty = Compare { key, range_end, result: CompareResult::Equal, operand };
                Request::Txn(TxnRequest { compare: vec![empty], ..TxnRequest::default() })
            }
            9 => {
                // Each transaction is within the operation limit, but their sum is not.
                let inside = TxnRequest { success: vec![get.clone(); 65], ..TxnRequest::default() };
                let mut success = vec![get; 63];
                success.push(RequestOp::Txn(inside));
                of(success)
            }
            10 => of(vec![RequestOp::Range(RangeRequest::default())]),
            11 => {
                // The same key is put by both the nested and the outer transaction.
                let inside = RequestOp::Txn(TxnRequest {
                    failure: vec![RequestOp::Put(put.clone())],
                    ..TxnRequest::default()
                });
                of(vec![inside, RequestOp::Put(put)])
            }
            12 => {
                let (range_end, operand) = (Blob::default(), Operand::Version(0));
                let one = Compare { key, range_end, result: CompareResult::Equal, operand };
                let compare = vec![one; MAX_TXN_OPS as usize + 1];
                Request::Txn(TxnRequest { compare, ..TxnRequest::default() })
            }
            13..=16 => of(self.overlapping(put)),
            _ => Request::Put(PutRequest { value: Blob::from(vec![b'x'; TOO_LARGE]), ..put }),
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
        let then = |op| RequestOp::Txn(TxnRequest { success: vec![op], ..TxnRequest::default() });
        let or = |op| RequestOp::Txn(TxnRequest { failure: vec![op], ..TxnRequest::default() });
        match self.stream.below(7) {
            0 => vec![put, first],
            1 => vec![wide, narrow, put],
            2 => vec![narrow, wide, put],
            3 => vec![then(wide), put],
            4 => vec![or(wide), put],
            5 => vec![then(put), wide],
            _ => vec![then(put.clone()), or(put)],
        }
    }

    fn malformed_part(&mut self) -> PutRequest {
        PutRequest { key: self.key(), value: Blob::from("refused"), ..PutRequest::default() }
    }

    /// Generates an unusual but valid request: an inverted range, a negative limit, revision filters that match
    /// nothing, or an empty transaction.
    pub(super) fn odd(&mut self) -> Request {
        let (first, second) = (self.key(), self.key());
        let (low, high) = if first <= second { (first, second) } else { (second, first) };
        let backwards = Span { key: high, range_end: low };
        let Span { key, range_end } = backwards;
        match self.stream.below(6) {
            0 => Request::Range(RangeRequest { key, range_end, ..RangeRequest::default() }),
            1 => Request::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: true }),
            2 => {
                let Span { key, range_end } = self.span();
                Request::Range(RangeRequest {
                    key,
                    range_end,
                    limit: -1,
                    ..RangeRequest::default()
                })
            }
            3 => {
                let revision = self.seen.revision().max(1);
                let Span { key, range_end } = self.span();
                Request::Range(RangeRequest {
                    key,
                    range_end,
                    min_mod_revision: revision,
                    max_mod_revision: 1,
                    ..RangeRequest::default()
                })
            }
            4 => {
                // Compare against an empty key range.
                let operand = Operand::Value(Blob::from("nothing"));
                let none = Compare { key, range_end, result: CompareResult::Equal, operand };
                let failure = vec![RequestOp::Put(self.put_of_any())];
                Request::Txn(TxnRequest { compare: vec![none], success: Vec::new(), failure })
            }
            _ => Request::Txn(TxnRequest::default()),
        }
    }

    fn put_of_any(&mut self) -> PutRequest {
        PutRequest { key: self.key(), value: self.values.next(), ..PutRequest::default() }
    }
}

/// Wraps `operation` in a transaction.
fn alone(operation: RequestOp) -> Request {
    Request::Txn(TxnRequest { success: vec![operation], ..TxnRequest::default() })
}
