//! Leases: for how long each was granted, and the keys that hang on each.
//!
//! What a lease has left is no part of the state: whoever leads keeps that time (`node/lessor`), and has the
//! log end the lease.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::mix::mixed;
use crate::command::LeaseMark;

/// A lease as all members know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// For how long it was granted (s).
    pub ttl: i64,
    /// What it had left when that was last noted (s); 0 when it was renewed since.
    pub remaining: i64,
    /// The entry that granted it: an id may come again.
    pub granted: u64,
    /// The entry that noted last what it has left, or that it was renewed; 0 for none.
    pub noted: u64,
}

impl Lease {
    /// Which grant and which note it is of.
    pub fn mark(&self) -> LeaseMark {
        LeaseMark { granted: self.granted, noted: self.noted }
    }

    /// Its share of the digest over all leases: a sum, so that a lease can be taken out of it again.
    fn share(self, id: i64) -> u64 {
        let Lease { ttl, remaining, granted, noted } = self;
        mixed([id as u64, ttl as u64, remaining as u64, granted, noted])
    }
}

/// See the head of the file.
///
/// Invariant: `keys` and `of_key` say the same, and name no lease that is over. `digest` is the sum of the shares
/// of `granted`.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    granted: BTreeMap<i64, Lease>,
    digest: u64,
    keys: BTreeMap<i64, BTreeSet<Bytes>>,
    of_key: BTreeMap<Bytes, i64>,
    /// Leases that came, changed or went since somebody asked for these.
    changed: BTreeSet<i64>,
}

impl Leases {
    pub(crate) fn get(&self, id: i64) -> Option<Lease> {
        self.granted.get(&id).copied()
    }

    pub(crate) fn granted(&self) -> &BTreeMap<i64, Lease> {
        &self.granted
    }

    /// A digest over all leases, whatever their order. The records say which keys hang on them.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// What came of leases since this was asked last: nothing is left of those that went.
    pub(crate) fn take_changed(&mut self) -> impl Iterator<Item = (i64, Option<Lease>)> {
        std::mem::take(&mut self.changed).into_iter().map(|id| (id, self.get(id)))
    }

    /// Every key that hangs on a lease, with the lease.
    pub(crate) fn attached(&self) -> impl Iterator<Item = (&[u8], i64)> {
        self.of_key.iter().map(|(key, id)| (&key[..], *id))
    }

    /// The keys that hang on a lease, in order.
    pub(crate) fn keys(&self, id: i64) -> Vec<Bytes> {
        self.keys.get(&id).into_iter().flatten().cloned().collect()
    }

    /// Notes a lease, new or changed.
    pub(crate) fn put(&mut self, id: i64, lease: Lease) {
        let before = self.granted.insert(id, lease).map_or(0, |before| before.share(id));
        self.digest = self.digest.wrapping_sub(before).wrapping_add(lease.share(id));
        self.changed.insert(id);
    }

    /// Forgets a lease on which no key hangs any more.
    pub(crate) fn remove(&mut self, id: i64) {
        assert!(!self.keys.contains_key(&id), "lease {id:x} ends with keys");
        let before = self.granted.remove(&id).map_or(0, |before| before.share(id));
        self.digest = self.digest.wrapping_sub(before);
        self.changed.insert(id);
    }

    /// A key was put with a lease, or without one (0), or deleted (0).
    pub(crate) fn attach(&mut self, key: &[u8], id: i64) {
        let before = if id == 0 {
            self.of_key.remove(key)
        } else {
            let key = Bytes::copy_from_slice(key);
            self.keys.entry(id).or_default().insert(key.clone());
            self.of_key.insert(key, id)
        };
        let Some(before) = before.filter(|before| *before != id) else { return };
        if let Some(keys) = self.keys.get_mut(&before) {
            keys.remove(key);
            if keys.is_empty() {
                self.keys.remove(&before);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_hangs_on_the_lease_that_it_was_put_with_last() {
        let mut leases = Leases::default();
        let [a, b] = ["a", "b"].map(Bytes::from);
        for (key, id) in [(&a, 7), (&b, 7), (&a, 8), (&a, 8), (&b, 0)] {
            leases.attach(key, id);
        }
        assert_eq!((leases.keys(7), leases.keys(8)), (vec![], vec![a.clone()]));
        leases.attach(&a, 0);
        assert!(leases.keys.is_empty() && leases.of_key.is_empty());
    }
}
