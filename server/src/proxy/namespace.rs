//! `--namespace`: adds a prefix to the keys of requests, and removes it from the keys of responses.
//!
//! # Source
//! etcd `client/v3/namespace`.

use bytes::Bytes;
use mettle_api::etcdserverpb::{self as pb, request_op, response_op};
use mettle_client::{Event, KeyRange, KeyValue};

pub(super) struct Namespace {
    prefix: Bytes,
    /// The key after all keys with the prefix.
    end: Bytes,
}

impl Namespace {
    pub(super) fn new(prefix: Bytes) -> Namespace {
        Namespace { end: KeyRange::prefix(prefix.clone()).range_end, prefix }
    }

    pub(super) fn is_whole_store(&self) -> bool {
        self.prefix.is_empty()
    }

    /// Adds the prefix to the name of a lock or an election, which may be empty.
    pub(super) fn enter_name(&self, name: &mut Bytes) {
        *name = [&self.prefix[..], name].concat().into();
    }

    /// Adds the prefix. An empty key stays empty, so that the cluster still rejects it.
    pub(super) fn enter(&self, key: &mut Bytes) {
        if !self.prefix.is_empty() && !key.is_empty() {
            *key = [&self.prefix[..], key].concat().into();
        }
    }

    pub(super) fn enter_range(&self, key: &mut Bytes, range_end: &mut Bytes) {
        self.enter(key);
        if *range_end == b"\0"[..] {
            range_end.clone_from(&self.end);
        } else {
            self.enter(range_end);
        }
    }

    /// Adds the prefix to a watch, for which an empty key means the smallest one.
    pub(super) fn enter_watch(&self, create: &mut pb::WatchCreateRequest) {
        if create.key.is_empty() {
            create.key = Bytes::from_static(b"\0");
        }
        self.enter_range(&mut create.key, &mut create.range_end);
    }

    pub(super) fn enter_txn(&self, txn: &mut pb::TxnRequest) {
        use request_op::Request::{RequestDeleteRange, RequestPut, RequestRange, RequestTxn};
        for compare in &mut txn.compare {
            self.enter_range(&mut compare.key, &mut compare.range_end);
        }
        for op in
            txn.success.iter_mut().chain(&mut txn.failure).filter_map(|op| op.request.as_mut())
        {
            match op {
                RequestRange(range) => self.enter_range(&mut range.key, &mut range.range_end),
                RequestPut(put) => self.enter(&mut put.key),
                RequestDeleteRange(delete) => {
                    self.enter_range(&mut delete.key, &mut delete.range_end);
                }
                RequestTxn(nested) => self.enter_txn(nested),
            }
        }
    }

    /// Removes the prefix. Returns `false` if the key is outside the namespace.
    pub(super) fn leave(&self, key: &mut Bytes) -> bool {
        let is_inside = key.starts_with(&self.prefix);
        if is_inside && !self.prefix.is_empty() {
            *key = key.slice(self.prefix.len()..);
        }
        is_inside
    }

    pub(super) fn leave_all<'a>(&self, kvs: impl IntoIterator<Item = &'a mut KeyValue>) {
        for kv in kvs {
            self.leave(&mut kv.key);
        }
    }

    pub(super) fn leave_events(&self, events: &mut [Event]) {
        self.leave_all(
            events.iter_mut().flat_map(|event| event.kv.iter_mut().chain(&mut event.prev_kv)),
        );
    }

    pub(super) fn leave_txn(&self, txn: &mut pb::TxnResponse) {
        use response_op::Response::{ResponseDeleteRange, ResponsePut, ResponseRange, ResponseTxn};
        for op in txn.responses.iter_mut().filter_map(|op| op.response.as_mut()) {
            match op {
                ResponseRange(range) => self.leave_all(&mut range.kvs),
                ResponsePut(put) => self.leave_all(&mut put.prev_kv),
                ResponseDeleteRange(delete) => self.leave_all(&mut delete.prev_kvs),
                ResponseTxn(nested) => self.leave_txn(nested),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_range_reaches_beyond_the_namespace() {
        let entered = |prefix: &'static str, key: &'static str, end: &'static str| {
            let (mut key, mut end) = (key.into(), end.into());
            Namespace::new(prefix.into()).enter_range(&mut key, &mut end);
            [key, end]
        };
        assert_eq!(entered("n/", "a", ""), ["n/a", ""]);
        assert_eq!(entered("n/", "a", "b"), ["n/a", "n/b"]);
        assert_eq!(entered("n/", "\0", "\0"), ["n/\0", "n0"]);
        assert_eq!(entered("n/", "", "\0"), ["", "n0"], "the cluster rejects the empty key");
        assert_eq!(entered("", "a", "\0"), ["a", "\0"]);
    }
}
