//! Generates large transactions: up to etcd's operation limit, with nesting, historical reads and overlapping deletes.

use std::collections::BTreeSet;

use mettle_checker::history::{PutRequest, RangeRequest, RequestOp, TxnRequest};

use super::{Draw, Span, build, spread};

/// etcd's default limit on operations per transaction, including those of nested transactions.
pub(super) const MAX_TXN_OPS: u64 = 128;

/// The keys that one execution path of a transaction puts and deletes.
#[derive(Clone, Default)]
struct Written {
    puts: BTreeSet<u32>,
    deletes: BTreeSet<u32>,
}

impl Draw<'_> {
    /// Generates a transaction with up to as many operations as the cluster allows.
    pub(super) fn large_txn(&mut self) -> TxnRequest {
        self.large_txn_of(
            self.limits.max_txn_ops as u64,
            &mut Written::default(),
            &mut Written::default(),
        )
    }

    fn large_txn_of(
        &mut self,
        most: u64,
        then: &mut Written,
        otherwise: &mut Written,
    ) -> TxnRequest {
        let count = spread(&mut self.stream, 1, most);
        let compares = if self.percent(10) { count } else { self.stream.below(3).min(count) };
        let compare = (0..compares).map(|_| self.compare()).collect();
        let left = most - count;
        let success = self.branch(count, left, then);
        let failure = if self.percent(50) {
            let fewer = self.stream.below(count + 1);
            self.branch(fewer, left, otherwise)
        } else {
            Vec::new()
        };
        TxnRequest { compare, success, failure }
    }

    /// Generates `count` operations. One of them may be a nested transaction with up to `left` operations.
    fn branch(&mut self, count: u64, left: u64, written: &mut Written) -> Vec<RequestOp> {
        let inside = (left > 0 && self.percent(40)).then(|| self.stream.below(count.max(1)));
        // A delete of all keys never conflicts with a put, because etcd's overlap check treats the end `\0` as empty.
        let swept = self.percent(5).then_some(if count.is_multiple_of(2) { 0 } else { count - 1 });
        let operation = |at| {
            if inside == Some(at) {
                let mut other = written.clone();
                let txn = self.large_txn_of(left, written, &mut other);
                written.puts.append(&mut other.puts);
                written.deletes.append(&mut other.deletes);
                RequestOp::Txn(txn)
            } else if swept == Some(at) {
                RequestOp::DeleteRange(build::delete(Span::everything(), self.percent(20)))
            } else {
                self.large_operation(written)
            }
        };
        (0..count).map(operation).collect()
    }

    fn large_operation(&mut self, written: &mut Written) -> RequestOp {
        let number = self.key_number();
        let (key, prev_kv) = (self.keys.name(number), self.percent(20));
        match self.stream.below(10) {
            0..=4 if !written.deletes.contains(&number) && written.puts.insert(number) => {
                RequestOp::Put(PutRequest { prev_kv, ..build::put(key, self.values.next()) })
            }
            5 if !written.puts.contains(&number) => {
                written.deletes.insert(number);
                RequestOp::DeleteRange(build::delete(Span::one(&key), prev_kv))
            }
            6 => {
                let end = number + 1 + self.stream.below(8) as u32;
                if written.puts.range(number..end).next().is_some() {
                    return RequestOp::Range(self.past());
                }
                // etcd allows two deletes in one branch to overlap.
                written.deletes.extend(number..end);
                RequestOp::DeleteRange(build::delete(self.keys.between(number, end), prev_kv))
            }
            7 => RequestOp::Range(self.past()),
            _ => {
                let mut range = self.read(60);
                range.serializable = self.percent(30);
                RequestOp::Range(range)
            }
        }
    }

    /// Generates a read at a past revision, or occasionally at a compacted or future one.
    fn past(&mut self) -> RangeRequest {
        let mut range = self.read(60);
        range.revision = match self.stream.below(100) {
            // Subtract 1, because the compact revision itself is still readable.
            0 | 1 => (self.seen.compacted() - 1).max(1),
            2 => self.seen.revision() + 1,
            _ => self.seen.a_revision(&mut self.stream),
        };
        range
    }
}
