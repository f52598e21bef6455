//! Builds requests with default options.

use mettle_checker::history::{
    Blob, Compare, CompareResult, DeleteRangeRequest, Operand, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use mettle_checker::model::Span;

pub(crate) fn get(key: Blob) -> RangeRequest {
    RangeRequest { key, ..RangeRequest::default() }
}

pub(crate) fn range(Span { key, range_end }: Span) -> RangeRequest {
    RangeRequest { range_end, ..get(key) }
}

pub(crate) fn put(key: Blob, value: Blob) -> PutRequest {
    PutRequest { key, value, ..PutRequest::default() }
}

pub(crate) fn delete(Span { key, range_end }: Span, prev_kv: bool) -> DeleteRangeRequest {
    DeleteRangeRequest { key, range_end, prev_kv }
}

pub(crate) fn equals(key: Blob, operand: Operand) -> Compare {
    Compare { key, range_end: Blob::default(), result: CompareResult::Equal, operand }
}

pub(crate) fn txn(success: Vec<RequestOp>) -> TxnRequest {
    TxnRequest { success, ..TxnRequest::default() }
}
