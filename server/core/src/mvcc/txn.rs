//! Transactions, in three phases: evaluate all comparisons, validate the chosen operations, then execute them.
//!
//! # Source
//! etcd `txn/txn.go`. All comparisons, including nested ones, and all validation use the state before the first
//! operation. An operation sees the changes of earlier operations in the same transaction.

use super::range::{PAIR_BYTES, View};
use super::write::check_lease;
use super::{ApplyResult, StoreError, Writer};
use crate::command::{
    KeyRange, RangeRequest, RangeResponse, Rejected, RequestOp, ResponseOp, TxnRequest, TxnResponse,
};
use crate::planted;

/// The branch chosen for a transaction and for each of its nested transactions.
pub(crate) struct Decision {
    succeeded: bool,
    inside: Vec<Decision>,
}

impl TxnRequest {
    /// Returns whether no branch contains a write, including nested transactions.
    pub fn is_read_only(&self) -> bool {
        self.success.iter().chain(&self.failure).all(|op| match op {
            RequestOp::Range(_) => true,
            RequestOp::Put(_) | RequestOp::DeleteRange(_) => false,
            RequestOp::Txn(inside) => inside.is_read_only(),
        })
    }

    /// Returns whether the response may contain more than one key for some operation.
    pub fn reads_ranges(&self) -> bool {
        self.success.iter().chain(&self.failure).any(|op| match op {
            RequestOp::Range(read) => !read.range.is_single(),
            RequestOp::DeleteRange(delete) => delete.prev_kv && !delete.range.is_single(),
            RequestOp::Put(_) => false,
            RequestOp::Txn(inside) => inside.reads_ranges(),
        })
    }

    fn branch(&self, decision: &Decision) -> &[RequestOp] {
        if decision.succeeded { &self.success } else { &self.failure }
    }
}

impl View<'_> {
    pub(crate) fn decide(&self, request: &TxnRequest) -> Result<Decision, StoreError> {
        let mut succeeded = true;
        for compare in &request.compare {
            succeeded = succeeded && self.holds(compare)?;
        }
        let mut decision = Decision { succeeded, inside: Vec::new() };
        for op in request.branch(&decision) {
            if let RequestOp::Txn(inside) = op {
                let inside = self.decide(inside)?;
                decision.inside.push(inside);
            }
        }
        Ok(decision)
    }

    /// Validates the chosen operations: first all puts, then all ranges.
    pub(crate) fn check(
        &self,
        request: &TxnRequest,
        decision: &Decision,
        has_lease: &dyn Fn(i64) -> bool,
    ) -> Result<(), Rejected> {
        check_ops(request, decision, &|op| match op {
            RequestOp::Put(put) => {
                self.check_key_exists(put).and_then(|()| check_lease(put, has_lease))
            }
            _ => Ok(()),
        })?;
        check_ops(request, decision, &|op| match op {
            RequestOp::Range(range) => self.check_revision(range),
            _ => Ok(()),
        })
    }

    fn check_revision(&self, request: &RangeRequest) -> Result<(), Rejected> {
        if request.revision == 0 {
            Ok(())
        } else if request.revision > self.revision {
            Err(Rejected::FutureRevision)
        } else if self.is_compacted(request.revision) {
            Err(Rejected::Compacted)
        } else {
            Ok(())
        }
    }

    /// Returns an upper bound on the memory that a transaction's response takes, in the costlier branch.
    pub(crate) fn weigh_txn(&self, request: &TxnRequest) -> u64 {
        let weigh = |op: &RequestOp| match op {
            RequestOp::Range(range) => self.weigh(range),
            RequestOp::Txn(inside) => self.weigh_txn(inside),
            RequestOp::Put(put) if put.prev_kv => {
                self.current(&put.key).map_or(0, |entry| PAIR_BYTES + u64::from(entry.bytes))
            }
            RequestOp::DeleteRange(delete) if delete.prev_kv => self.weigh_all(&delete.range),
            RequestOp::Put(_) | RequestOp::DeleteRange(_) => 0,
        };
        let [success, failure]: [u64; 2] =
            [&request.success, &request.failure].map(|ops| ops.iter().map(weigh).sum());
        success.max(failure)
    }

    /// Returns the memory that the current key-value pairs of `range` take.
    pub(crate) fn weigh_all(&self, range: &KeyRange) -> u64 {
        self.index
            .range(range, self.revision)
            .map(|entry| PAIR_BYTES + u64::from(entry.bytes))
            .sum()
    }

    /// Runs a read-only transaction.
    pub(crate) fn read_txn(&self, request: &TxnRequest) -> ApplyResult<TxnResponse> {
        assert!(request.is_read_only(), "only read-only transactions may bypass the log");
        let decision = self.decide(request)?;
        if let Err(rejected) = self.check(request, &decision, &|_| false) {
            return Ok(Err(rejected));
        }
        let mut response = self.read_ops(request, &decision)?;
        response.revision = self.revision;
        Ok(Ok(response))
    }

    fn read_ops(
        &self,
        request: &TxnRequest,
        decision: &Decision,
    ) -> Result<TxnResponse, StoreError> {
        let mut inside = decision.inside.iter();
        let mut responses = Vec::new();
        for op in request.branch(decision) {
            responses.push(match op {
                RequestOp::Range(range) => ResponseOp::Range(self.checked_range(range)?),
                RequestOp::Txn(txn) => ResponseOp::Txn(self.read_ops(txn, next(&mut inside))?),
                RequestOp::Put(_) | RequestOp::DeleteRange(_) => {
                    unreachable!("asserted to be read-only")
                }
            });
        }
        Ok(TxnResponse { revision: 0, succeeded: decision.succeeded, responses })
    }

    fn checked_range(&self, request: &RangeRequest) -> Result<RangeResponse, StoreError> {
        let range = self.range(request)?;
        if planted!("txn_compaction_checked_locally") {
            return Ok(range.unwrap_or_default());
        }
        Ok(range.expect("the revision was checked before the first operation"))
    }
}

impl Writer<'_> {
    /// Runs a transaction. Nested transactions report revision 0, as in etcd.
    pub(crate) fn txn(&mut self, request: &TxnRequest) -> ApplyResult<TxnResponse> {
        let decision = self.view().decide(request)?;
        let rejected = self.view().check(request, &decision, &|id| self.has_lease(id)).err();
        // Planted bug: only the proposing member rejects a read of a compacted revision.
        let rejected = if planted!("txn_compaction_checked_locally") {
            rejected.filter(|rejected| *rejected != Rejected::Compacted || self.is_own)
        } else {
            rejected
        };
        if let Some(rejected) = rejected {
            return Ok(Err(rejected));
        }
        let mut response = self.run_ops(request, &decision)?;
        response.revision = self.view().revision;
        Ok(Ok(response))
    }

    fn run_ops(
        &mut self,
        request: &TxnRequest,
        decision: &Decision,
    ) -> Result<TxnResponse, StoreError> {
        let mut inside = decision.inside.iter();
        let mut responses = Vec::new();
        for op in request.branch(decision) {
            responses.push(match op {
                RequestOp::Range(range) if self.may_respond(|view| view.weigh(range)) => {
                    ResponseOp::Range(self.view().checked_range(range)?)
                }
                RequestOp::Range(_) => ResponseOp::Range(RangeResponse::default()),
                RequestOp::Put(put) => ResponseOp::Put(self.put(put)?),
                RequestOp::DeleteRange(delete) => {
                    ResponseOp::DeleteRange(self.delete_range(delete)?)
                }
                RequestOp::Txn(txn) => ResponseOp::Txn(self.run_ops(txn, next(&mut inside))?),
            });
        }
        Ok(TxnResponse { revision: 0, succeeded: decision.succeeded, responses })
    }
}

fn check_ops(
    request: &TxnRequest,
    decision: &Decision,
    check: &dyn Fn(&RequestOp) -> Result<(), Rejected>,
) -> Result<(), Rejected> {
    let mut inside = decision.inside.iter();
    for op in request.branch(decision) {
        check(op)?;
        if let RequestOp::Txn(txn) = op {
            check_ops(txn, next(&mut inside), check)?;
        }
    }
    Ok(())
}

fn next<'d>(inside: &mut impl Iterator<Item = &'d Decision>) -> &'d Decision {
    inside.next().expect("each nested transaction has a decision")
}
