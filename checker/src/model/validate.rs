//! Validates requests as etcd does before they reach the store.
//!
//! # Source
//! etcd `v3rpc/key.go` for the rules and their order, `etcdserver/v3_server.go` for the request size
//! limit, and `lease/lessor.go` for the maximum TTL.

use std::collections::BTreeSet;

use crate::cluster_settings::ClusterSettings;
use crate::history::{
    Blob, DeleteRangeRequest, Operand, PlainOp, PutRequest, Request, RequestOp, TxnPart, TxnRequest,
};

/// Maximum lease TTL, in seconds.
const MAX_TTL: i64 = 9_000_000_000;

/// Upper bound on the protobuf overhead (tags, lengths, integers) per operation or comparison, in bytes.
const OVERHEAD: u64 = 64;

/// Why etcd rejects a request before it reaches the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invalid {
    /// A key is empty.
    EmptyKey,
    /// A put has both a value and `ignore_value`.
    ValueProvided,
    /// A put has both a lease and `ignore_lease`.
    LeaseProvided,
    /// A transaction with too many operations.
    TooManyOps,
    /// A transaction that changes a key twice.
    DuplicateKey,
    /// A write exceeds the request size limit.
    TooLarge,
    /// A lease grant exceeds the maximum TTL.
    TtlTooLarge,
}

impl Invalid {
    /// All variants.
    pub const ALL: [Invalid; 7] = [
        Invalid::EmptyKey,
        Invalid::ValueProvided,
        Invalid::LeaseProvided,
        Invalid::TooManyOps,
        Invalid::DuplicateKey,
        Invalid::TooLarge,
        Invalid::TtlTooLarge,
    ];

    /// Returns etcd's error message.
    pub fn text(self) -> &'static str {
        match self {
            Invalid::EmptyKey => "etcdserver: key is not provided",
            Invalid::ValueProvided => "etcdserver: value is provided",
            Invalid::LeaseProvided => "etcdserver: lease is provided",
            Invalid::TooManyOps => "etcdserver: too many operations in txn request",
            Invalid::DuplicateKey => "etcdserver: duplicate key given in txn request",
            Invalid::TooLarge => "etcdserver: request is too large",
            Invalid::TtlTooLarge => "etcdserver: too large lease TTL",
        }
    }
}

/// The result of validating a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Validity {
    /// Why the request must be rejected: the first failure in etcd's validation order.
    pub refused: Option<Invalid>,
    /// Errors that etcd may or may not return, depending on the exact encoded size or on implementation quirks.
    pub perhaps: Vec<Invalid>,
}

/// Validates a request.
pub fn validate(request: &Request, settings: &ClusterSettings) -> Validity {
    let mut perhaps = Vec::new();
    let refused = refused(request, settings, &mut perhaps);
    Validity { refused: refused.err(), perhaps }
}

fn refused(
    request: &Request,
    settings: &ClusterSettings,
    perhaps: &mut Vec<Invalid>,
) -> Result<(), Invalid> {
    match request {
        Request::Range(range) => key_given(&range.key)?,
        Request::Put(request) => put(request)?,
        Request::DeleteRange(delete) => key_given(&delete.key)?,
        Request::Txn(request) => {
            shape(request, settings.max_txn_ops)?;
            for branch in [&request.success, &request.failure] {
                let written = written(branch)?;
                if written.unclear && !perhaps.contains(&Invalid::DuplicateKey) {
                    perhaps.push(Invalid::DuplicateKey);
                }
            }
        }
        Request::LeaseGrant(grant) if grant.ttl > MAX_TTL => return Err(Invalid::TtlTooLarge),
        _ => {}
    }
    let most = settings.max_request_bytes;
    let (least, parts) = size(request);
    if least > most {
        return Err(Invalid::TooLarge);
    }
    if least > 0 && least.saturating_add(OVERHEAD * (parts + 1)) > most {
        perhaps.push(Invalid::TooLarge);
    }
    Ok(())
}

fn key_given(key: &Blob) -> Result<(), Invalid> {
    if key.is_empty() { Err(Invalid::EmptyKey) } else { Ok(()) }
}

fn put(put: &PutRequest) -> Result<(), Invalid> {
    key_given(&put.key)?;
    if put.ignore_value && !put.value.is_empty() {
        return Err(Invalid::ValueProvided);
    }
    if put.ignore_lease && put.lease != 0 {
        return Err(Invalid::LeaseProvided);
    }
    Ok(())
}

/// Validates a transaction. Its longest list counts against the operation limit `left`; nested ones get the rest.
fn shape(txn: &TxnRequest, left: usize) -> Result<(), Invalid> {
    let longest = [txn.compare.len(), txn.success.len(), txn.failure.len()].into_iter().max();
    let left = left.checked_sub(longest.unwrap_or(0)).ok_or(Invalid::TooManyOps)?;
    txn.compare.iter().try_for_each(|compare| key_given(&compare.key))?;
    txn.success.iter().chain(&txn.failure).try_for_each(|op| match op {
        RequestOp::Range(range) => key_given(&range.key),
        RequestOp::Put(request) => put(request),
        RequestOp::DeleteRange(delete) => key_given(&delete.key),
        RequestOp::Txn(inner) => shape(inner, left),
    })
}

/// The keys that a list of operations changes.
#[derive(Default)]
struct Written<'a> {
    puts: BTreeSet<&'a Blob>,
    deletes: Vec<&'a DeleteRangeRequest>,
    /// Whether etcd may treat a delete with an empty interval as overlapping one of the puts.
    unclear: bool,
}

impl<'a> Written<'a> {
    fn put(&mut self, key: &'a Blob) -> Result<(), Invalid> {
        let deleted = self.deletes.iter().map(|delete| deletes(delete, key));
        for deleted in deleted {
            match deleted {
                Some(true) => return Err(Invalid::DuplicateKey),
                Some(false) => {}
                None => self.unclear = true,
            }
        }
        if self.puts.insert(key) { Ok(()) } else { Err(Invalid::DuplicateKey) }
    }
}

/// Returns whether etcd's duplicate key check treats `delete` as covering `key`, or `None` if that is
/// unpredictable. The check takes a range end of `\0` literally, which gives an empty interval, and
/// etcd's interval tree may or may not match such an interval.
fn deletes(delete: &DeleteRangeRequest, key: &Blob) -> Option<bool> {
    let (first, end) = (delete.key.as_slice(), delete.range_end.as_slice());
    let key = key.as_slice();
    if end.is_empty() {
        return Some(first == key);
    }
    if first >= end {
        return if first <= key { None } else { Some(false) };
    }
    Some(first <= key && key < end)
}

/// Collects the keys that `ops` change, and fails on a duplicate. Follows etcd's order: deletes, then
/// both branches of each nested transaction, then puts.
fn written(ops: &[RequestOp]) -> Result<Written<'_>, Invalid> {
    let mut all = Written::default();
    all.deletes.extend(ops.iter().filter_map(|op| match op {
        RequestOp::DeleteRange(delete) => Some(delete),
        _ => None,
    }));
    for op in ops {
        let RequestOp::Txn(inner) = op else { continue };
        let (then, otherwise) = (written(&inner.success)?, written(&inner.failure)?);
        // Only one of the two branches runs, so both may put the same key.
        for key in then.puts.union(&otherwise.puts) {
            all.put(key)?;
        }
        all.deletes.extend(then.deletes.into_iter().chain(otherwise.deletes));
        all.unclear |= then.unclear || otherwise.unclear;
    }
    for op in ops {
        if let RequestOp::Put(put) = op {
            all.put(&put.key)?;
        }
    }
    Ok(all)
}

/// Returns the bytes of keys and values in a write, and the number of parts that add encoding overhead.
/// Returns zeros for a read, which is not written to the Raft log and has no size limit.
fn size(request: &Request) -> (u64, u64) {
    let writes = request.ops().any(|op| !matches!(op, PlainOp::Range(_)));
    if !writes {
        return (0, 0);
    }
    let bytes = |blobs: &[&Blob]| blobs.iter().map(|blob| blob.len() as u64).sum::<u64>();
    let op = |op: PlainOp<'_>| match op {
        PlainOp::Range(range) => bytes(&[&range.key, &range.range_end]),
        PlainOp::Put(put) => bytes(&[&put.key, &put.value]),
        PlainOp::DeleteRange(delete) => bytes(&[&delete.key, &delete.range_end]),
    };
    let Request::Txn(txn) = request else {
        return (request.ops().map(op).sum(), 1);
    };
    let sizes = txn.parts().map(|part| match part {
        TxnPart::Op(inner) => op(inner),
        TxnPart::Compare(compare) => {
            let operand = match &compare.operand {
                Operand::Value(value) => value.len() as u64,
                _ => 0,
            };
            operand + bytes(&[&compare.key, &compare.range_end])
        }
    });
    // Overestimate the parts, since nested transactions add their own tags and lengths.
    sizes.fold((0, 256), |(bytes, parts), size| (bytes + size, parts + 2))
}
