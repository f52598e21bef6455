//! Computes the key ranges that a request's response depends on.

use crate::history::{Blob, PlainOp, Request, TxnPart};
use crate::model::Span;

/// Returns a pseudo-key that represents the end of `lease` in dependency tracking. A collision with a
/// real key is harmless: it only makes conflict sets larger than necessary.
pub(super) fn end_of(lease: i64) -> Span {
    let mut name = b"\0the end of lease \0".to_vec();
    name.extend(lease.to_be_bytes());
    Span::one(&Blob::from(name))
}

/// Returns every key range that affects the response to `request`.
pub(in crate::linearizability) fn reads(request: &Request) -> Vec<Span> {
    let mut spans = Vec::new();
    if matches!(request, Request::LeaseRevoke(_)) {
        spans.push(Span::everything());
    }
    for part in request.parts() {
        spans.push(match part {
            TxnPart::Compare(compare) => Span::new(&compare.key, &compare.range_end),
            TxnPart::Op(PlainOp::Range(range)) => Span::new(&range.key, &range.range_end),
            TxnPart::Op(PlainOp::Put(put)) => Span::one(&put.key),
            TxnPart::Op(PlainOp::DeleteRange(delete)) => Span::new(&delete.key, &delete.range_end),
        });
        if let TxnPart::Op(PlainOp::Put(put)) = part
            && put.lease != 0
        {
            spans.push(end_of(put.lease));
        }
    }
    spans
}
