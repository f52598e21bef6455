//! Decodes transactions that are nested deeper than prost's recursion limit, which allows only 49 levels.
//!
//! Each level is decoded on its own, with its nested transactions left as bytes. So the depth is checked before any
//! recursion, and the limit stays in force for everything else.

use prost::Message;
use prost::bytes::Bytes;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tonic::Status;

use crate::etcdserverpb::request_op::Request;
use crate::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use crate::{TXN_DEPTH_MAX, TXN_ITEMS_MAX};

#[derive(Clone, PartialEq, Message)]
struct Level {
    #[prost(message, repeated, tag = "1")]
    compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    success: Vec<Op>,
    #[prost(message, repeated, tag = "3")]
    failure: Vec<Op>,
}

#[derive(Clone, PartialEq, Message)]
struct Op {
    #[prost(oneof = "OpKind", tags = "1, 2, 3, 4")]
    kind: Option<OpKind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum OpKind {
    #[prost(message, tag = "1")]
    Range(RangeRequest),
    #[prost(message, tag = "2")]
    Put(PutRequest),
    #[prost(message, tag = "3")]
    DeleteRange(DeleteRangeRequest),
    #[prost(bytes = "bytes", tag = "4")]
    Txn(Bytes),
}

/// Decodes a transaction of at most [`TXN_DEPTH_MAX`] levels and [`TXN_ITEMS_MAX`] items.
pub(crate) fn decode(bytes: Bytes) -> Result<TxnRequest, Status> {
    // An item takes at least two bytes.
    if bytes.len() > 2 * TXN_ITEMS_MAX && count_items(&bytes) > TXN_ITEMS_MAX {
        return Err(too_many());
    }
    TxnRequest::decode(bytes.clone()).or_else(|_| by_level(bytes, TXN_DEPTH_MAX))
}

fn too_many() -> Status {
    Status::invalid_argument("etcdserver: too many operations in txn request")
}

/// Counts the comparisons and operations of an encoded transaction, up to just beyond the limit.
fn count_items(txn: &[u8]) -> usize {
    let (mut count, mut pending) = (0, vec![txn]);
    while let Some(txn) = pending.pop() {
        for (tag, item) in messages_in(txn).filter(|(tag, _)| (1..=3).contains(tag)) {
            let nested = messages_in(item).filter(|(kind, _)| tag != 1 && *kind == 4);
            pending.extend(nested.map(|(_, txn)| txn).filter(|txn| !txn.is_empty()));
            count += 1;
            if count > TXN_ITEMS_MAX {
                return count;
            }
        }
    }
    count
}

/// Returns the length-delimited fields of a message with their tags, up to the first malformed field.
fn messages_in(mut rest: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        loop {
            let (tag, kind) = decode_key(&mut rest).ok()?;
            if kind == WireType::LengthDelimited {
                let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
                return Some((tag, rest.split_off(..length)?));
            }
            skip_field(kind, tag, &mut rest, DecodeContext::default()).ok()?;
        }
    })
}

fn by_level(bytes: Bytes, depth_left: usize) -> Result<TxnRequest, Status> {
    let depth_left = depth_left.checked_sub(1).ok_or_else(too_many)?;
    let Level { compare, success, failure } =
        Level::decode(bytes).map_err(|error| Status::internal(error.to_string()))?;
    let op = |Op { kind }| {
        let request = match kind {
            None => None,
            Some(OpKind::Range(range)) => Some(Request::RequestRange(range)),
            Some(OpKind::Put(put)) => Some(Request::RequestPut(put)),
            Some(OpKind::DeleteRange(delete)) => Some(Request::RequestDeleteRange(delete)),
            Some(OpKind::Txn(nested)) => Some(Request::RequestTxn(by_level(nested, depth_left)?)),
        };
        Ok::<_, Status>(RequestOp { request })
    };
    let success = success.into_iter().map(op).collect::<Result<_, _>>()?;
    let failure = failure.into_iter().map(op).collect::<Result<_, _>>()?;
    Ok(TxnRequest { compare, success, failure })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nested(depth: usize) -> TxnRequest {
        let with = |request| TxnRequest {
            failure: vec![RequestOp { request: Some(request) }],
            ..TxnRequest::default()
        };
        let put =
            with(Request::RequestPut(PutRequest { key: "k".into(), ..PutRequest::default() }));
        (1..depth).fold(put, |inner, _| with(Request::RequestTxn(inner)))
    }

    #[test]
    fn a_transaction_is_decoded_up_to_the_depth_limit() {
        for depth in [1, 50, 51, TXN_DEPTH_MAX] {
            assert_eq!(decode(nested(depth).encode_to_vec().into()).ok(), Some(nested(depth)));
        }
    }

    #[test]
    fn a_very_deep_transaction_is_rejected_without_recursing_into_it() {
        // Build the encoding directly, back to front, because a request value this deep would overflow the stack.
        let mut reversed = Vec::new();
        for tag in [0x22, 0x12].repeat(100_000) {
            let mut head = vec![tag];
            prost::encode_length_delimiter(reversed.len(), &mut head).unwrap();
            reversed.extend(head.into_iter().rev());
        }
        let error = decode(reversed.into_iter().rev().collect()).unwrap_err();
        assert_eq!(error.message(), "etcdserver: too many operations in txn request");
    }
}
