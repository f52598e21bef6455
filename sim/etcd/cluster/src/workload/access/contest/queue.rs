//! The keys of a contest, and what the key operations behind locks and elections do to them.

use std::collections::BTreeMap;

use mettle_checker::history::{Blob, KeyValue, PutRequest};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Keys(pub(super) BTreeMap<Blob, KeyValue>);

/// What a waiting call must do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    Wait,
    Succeed,
    Fail,
}

impl Keys {
    /// Returns the oldest key below `name/`.
    pub(super) fn leader(&self, name: &str) -> Option<&KeyValue> {
        let prefix = format!("{name}/");
        self.0
            .values()
            .filter(|it| it.key.starts_with(prefix.as_bytes()))
            .min_by_key(|it| it.create_revision)
    }

    /// Returns a key's create revision, which is 0 if it does not exist.
    pub(super) fn created(&self, key: &Blob) -> i64 {
        self.0.get(key).map_or(0, |it| it.create_revision)
    }

    pub(super) fn due(&self, name: &str, own: &KeyValue) -> Due {
        match self.leader(name) {
            _ if self.created(&own.key) != own.create_revision => Due::Fail,
            Some(leader) if leader.key == own.key => Due::Succeed,
            _ => Due::Wait,
        }
    }

    pub(super) fn with(&self, put: &PutRequest, revision: i64) -> Keys {
        let mut next = self.clone();
        let new =
            KeyValue { key: put.key.clone(), create_revision: revision, ..KeyValue::default() };
        let stored = next.0.entry(put.key.clone()).or_insert(new);
        (stored.value, stored.lease, stored.mod_revision) =
            (put.value.clone(), put.lease, revision);
        stored.version += 1;
        next
    }

    pub(super) fn without(&self, is_deleted: impl Fn(&KeyValue) -> bool) -> Keys {
        let mut next = self.clone();
        next.0.retain(|_, it| !is_deleted(it));
        next
    }

    /// Returns the keys that differ in any field.
    pub(super) fn differences<'k>(&'k self, other: &'k Keys) -> Vec<&'k Blob> {
        self.0
            .keys()
            .chain(other.0.keys())
            .filter(|it| self.0.get(*it) != other.0.get(*it))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::access::locks::key_of;

    fn put(name: &str, lease: i64) -> PutRequest {
        PutRequest { key: key_of(name, lease), lease, ..PutRequest::default() }
    }

    #[test]
    fn a_queue_has_nested_names_and_a_repeated_call_keeps_its_place() {
        let puts = [put("a0", 1), put("a/b", 2), put("a", -10), put("a/b", 2)];
        let keys = puts.iter().zip(2..).fold(Keys::default(), |keys, (put, at)| keys.with(put, at));
        let own = &keys.0[&Blob::from("a/-a")];
        assert_eq!(keys.due("a", own), Due::Wait);
        assert_eq!(keys.without(|it| it.lease == 2).due("a", own), Due::Succeed);
        assert_eq!(keys.without(|_| true).with(&puts[2], 9).due("a", own), Due::Fail);
    }

    #[test]
    fn another_lease_is_a_difference() {
        let keys = |lease| Keys::default().with(&PutRequest { lease, ..put("a", 1) }, 2);
        assert!(keys(1).differences(&keys(1)).is_empty());
        assert!(!keys(1).differences(&keys(2)).is_empty());
    }
}
