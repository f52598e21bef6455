//! Generates simple writes: put, delete and compare-and-swap.

use mettle_checker::history::{Blob, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};

use super::lease::NO_SUCH_LEASE;
use super::{Draw, Span, build};

impl Draw<'_> {
    /// Generates a put of a new value to a random key, without options.
    pub(super) fn plain_put(&mut self) -> PutRequest {
        build::put(self.key(), self.values.next())
    }

    pub(super) fn put(&mut self) -> PutRequest {
        let mut put = self.plain_put();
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
        self.delete_of(Span::one(&key))
    }

    pub(super) fn delete_range(&mut self) -> DeleteRangeRequest {
        let first = self.key_number();
        let width = 1 + self.stream.below(4) as u32;
        self.delete_of(self.keys.between(first, first + width))
    }

    pub(super) fn delete_of(&mut self, span: Span) -> DeleteRangeRequest {
        build::delete(span, self.percent(40))
    }

    pub(super) fn compare_and_swap(&mut self) -> TxnRequest {
        let mut put = self.plain_put();
        put.prev_kv = self.percent(30);
        let compare = vec![self.seen.unchanged(&put.key)];
        let failure = vec![RequestOp::Range(build::get(put.key.clone()))];
        TxnRequest { compare, success: vec![RequestOp::Put(put)], failure }
    }
}
