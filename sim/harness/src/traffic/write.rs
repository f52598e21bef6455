//! Generates simple writes: put, delete and compare-and-swap.

use mettle_checker::history::{
    Blob, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};

use super::lease::NO_SUCH_LEASE;
use super::{Draw, Span};

impl Draw<'_> {
    pub(super) fn put(&mut self) -> PutRequest {
        let key = self.key();
        let mut put = PutRequest { key, value: self.values.next(), ..PutRequest::default() };
        put.prev_kv = self.percent(30);
        match self.stream.below(100) {
            0 => put.lease = NO_SUCH_LEASE,
            1 => (put.ignore_value, put.value) = (true, Blob::default()),
            2 => put.ignore_lease = true,
            _ => {}
        }
        put
    }

    pub(super) fn delete(&mut self) -> DeleteRangeRequest {
        let key = self.key();
        DeleteRangeRequest { key, range_end: Blob::default(), prev_kv: self.percent(40) }
    }

    pub(super) fn delete_range(&mut self) -> DeleteRangeRequest {
        let first = self.key_number();
        let width = 1 + self.stream.below(4) as u32;
        DeleteRangeRequest {
            key: self.keys.name(first),
            range_end: self.keys.name(first + width),
            prev_kv: self.percent(40),
        }
    }

    pub(super) fn delete_of(&mut self, span: Span) -> DeleteRangeRequest {
        let Span { key, range_end } = span;
        DeleteRangeRequest { key, range_end, prev_kv: self.percent(40) }
    }

    pub(super) fn compare_and_swap(&mut self) -> TxnRequest {
        let key = self.key();
        let value = self.values.next();
        let prev_kv = self.percent(30);
        let read = RangeRequest { key: key.clone(), ..RangeRequest::default() };
        let put = PutRequest { key: key.clone(), value, prev_kv, ..PutRequest::default() };
        TxnRequest {
            compare: vec![self.seen.unchanged(&key)],
            success: vec![RequestOp::Put(put)],
            failure: vec![RequestOp::Range(read)],
        }
    }
}
