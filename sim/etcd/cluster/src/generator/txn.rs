//! Generates transactions with all kinds of compares, multi-operation branches and occasional nesting.

use std::collections::BTreeSet;

use mettle_checker::history::{
    Blob, Compare, CompareResult, Operand, RangeRequest, RequestOp, TxnRequest,
};

use super::{Draw, Span, build};
use crate::sabotage::sabotaged;

impl Draw<'_> {
    /// Generates a transaction. A few contain a duplicate put on purpose, which the server must reject.
    pub(super) fn txn(&mut self) -> TxnRequest {
        if self.percent(20) {
            return self.reads();
        }
        let mut txn = self.txn_at(0, &mut BTreeSet::new(), &mut BTreeSet::new());
        if self.percent(1)
            && let Some(RequestOp::Put(put)) = txn.success.first().cloned()
        {
            txn.success.push(RequestOp::Put(put));
        }
        txn
    }

    /// Generates a read-only transaction that mixes serializable and linearizable ranges. The server may serve it
    /// locally only if all of them are serializable.
    fn reads(&mut self) -> TxnRequest {
        let own = 50 * self.stream.below(3);
        let operations = 2 + self.stream.below(2);
        let read = |draw: &mut Self| {
            let range = draw.read(70);
            RequestOp::Range(RangeRequest { serializable: draw.percent(own), ..range })
        };
        build::txn((0..operations).map(|_| read(self)).collect())
    }

    /// Generates a transaction at nesting level `depth`. `then` and `otherwise` hold the keys already written on each
    /// branch's execution path, because etcd rejects writing a key twice.
    fn txn_at(
        &mut self,
        depth: u32,
        then: &mut BTreeSet<u32>,
        otherwise: &mut BTreeSet<u32>,
    ) -> TxnRequest {
        let compares = self.stream.below(3);
        let compare = (0..compares).map(|_| self.compare()).collect();
        let operations = 1 + self.stream.below(4);
        let success = (0..operations).filter_map(|_| self.operation(depth, then)).collect();
        let operations = self.stream.below(3);
        let failure = (0..operations).filter_map(|_| self.operation(depth, otherwise)).collect();
        TxnRequest { compare, success, failure }
    }

    pub(super) fn compare(&mut self) -> Compare {
        let key = self.key();
        self.compare_of(key)
    }

    pub(super) fn compare_of(&mut self, key: Blob) -> Compare {
        let seen = self.seen.key(&key).cloned();
        let near = |number: i64, draw: &mut Self| number + i64::from(draw.stream.below(4) == 0);
        let operand = match self.stream.below(5) {
            0 => Operand::Version(near(seen.map_or(0, |kv| kv.version), self)),
            1 => Operand::CreateRevision(near(seen.map_or(0, |kv| kv.create_revision), self)),
            2 => Operand::ModRevision(near(seen.map_or(0, |kv| kv.mod_revision), self)),
            3 => Operand::Value(seen.map_or_else(|| Blob::from("1"), |kv| kv.value)),
            _ => Operand::Lease(match self.stream.below(4) {
                0 => 0,
                1 => self.a_lease(),
                _ => seen.map_or(0, |kv| kv.lease),
            }),
        };
        let result = match self.stream.below(6) {
            0 => CompareResult::Greater,
            1 => CompareResult::Less,
            2 => CompareResult::NotEqual,
            _ => CompareResult::Equal,
        };
        let range_end = if self.percent(8) {
            let count = self.keys.count;
            self.keys.name(count / 2 + self.stream.below(count.into()) as u32)
        } else {
            Blob::default()
        };
        Compare { key, range_end, result, operand }
    }

    fn operation(&mut self, depth: u32, written: &mut BTreeSet<u32>) -> Option<RequestOp> {
        match self.stream.below(10) {
            0..=3 => self.unwritten(written).map(|key| self.put_in(key)),
            4 | 5 => {
                let key = self.unwritten(written)?;
                Some(RequestOp::DeleteRange(self.delete_of(Span::one(&key))))
            }
            6 => self.delete_between(written),
            7 if depth < 2 && !sabotaged!("no transaction in a transaction") => {
                let mut otherwise = written.clone();
                let inner = self.txn_at(depth + 1, written, &mut otherwise);
                written.append(&mut otherwise);
                Some(RequestOp::Txn(inner))
            }
            8 => Some(RequestOp::Range(self.range())),
            _ => Some(RequestOp::Range(build::get(self.key()))),
        }
    }

    pub(super) fn put_in(&mut self, key: Blob) -> RequestOp {
        let mut put = build::put(key, self.values.next());
        put.prev_kv = self.percent(30);
        match self.stream.below(100) {
            0..=2 => put.lease = self.a_lease(),
            3 => put.ignore_lease = true,
            4 => (put.ignore_value, put.value) = (true, Blob::default()),
            _ => {}
        }
        RequestOp::Put(put)
    }

    /// Generates a range delete, or returns `None` if the branch already writes a key in the range.
    fn delete_between(&mut self, written: &mut BTreeSet<u32>) -> Option<RequestOp> {
        let first = self.key_number();
        let end = first + 1 + self.stream.below(4) as u32;
        let prev_kv = self.percent(40);
        if written.range(first..end).next().is_some() {
            return None;
        }
        written.extend(first..end);
        Some(RequestOp::DeleteRange(build::delete(self.keys.between(first, end), prev_kv)))
    }

    fn unwritten(&mut self, written: &mut BTreeSet<u32>) -> Option<Blob> {
        let key = self.key_number();
        written.insert(key).then(|| self.keys.name(key))
    }
}
