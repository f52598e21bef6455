//! The replicated lease table: each lease's TTL and attached keys.
//!
//! Expiry deadlines are not replicated. The leader tracks them (`node/lessor`) and proposes an expiry through the log.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::mix::mixed;
use crate::command::LeaseVersion;

/// The replicated state of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The granted TTL in seconds.
    pub ttl: i64,
    /// The remaining TTL at the last checkpoint, in seconds; 0 if the lease was renewed since.
    pub remaining: i64,
    /// The log index of the grant. It distinguishes leases that reuse an id.
    pub granted: u64,
    /// The log index of the last checkpoint of `remaining`; 0 for none.
    pub noted: u64,
}

impl Lease {
    /// Returns the lease's version: the log indexes of its grant and its last checkpoint.
    pub fn mark(&self) -> LeaseVersion {
        LeaseVersion { granted: self.granted, noted: self.noted }
    }

    /// Returns this lease's hash. The table's digest is the sum of these, so it can be updated incrementally.
    fn share(self, id: i64) -> u64 {
        let Lease { ttl, remaining, granted, noted } = self;
        mixed([id as u64, ttl as u64, remaining as u64, granted, noted])
    }
}

/// All leases and their attached keys.
///
/// Invariants: `keys` and `of_key` are inverse maps, and refer to no revoked lease. `digest` is the sum of the hashes
/// of the leases in `granted`.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    granted: BTreeMap<i64, Lease>,
    digest: u64,
    keys: BTreeMap<i64, BTreeSet<Bytes>>,
    of_key: BTreeMap<Bytes, i64>,
    /// Leases granted, updated or revoked since the last call of `take_changed`.
    changed: BTreeSet<i64>,
}

impl Leases {
    pub(crate) fn get(&self, id: i64) -> Option<Lease> {
        self.granted.get(&id).copied()
    }

    pub(crate) fn granted(&self) -> &BTreeMap<i64, Lease> {
        &self.granted
    }

    /// Returns an order-independent digest of all leases. Key attachments are covered by the records' digest.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the leases that changed since the last call, with `None` for revoked ones.
    pub(crate) fn take_changed(&mut self) -> impl Iterator<Item = (i64, Option<Lease>)> {
        std::mem::take(&mut self.changed).into_iter().map(|id| (id, self.get(id)))
    }

    /// Returns every attached key with its lease id.
    pub(crate) fn attached(&self) -> impl Iterator<Item = (&[u8], i64)> {
        self.of_key.iter().map(|(key, id)| (&key[..], *id))
    }

    /// Returns the keys attached to a lease, in order.
    pub(crate) fn keys(&self, id: i64) -> Vec<Bytes> {
        self.keys.get(&id).into_iter().flatten().cloned().collect()
    }

    /// Inserts or updates a lease.
    pub(crate) fn put(&mut self, id: i64, lease: Lease) {
        let before = self.granted.insert(id, lease).map_or(0, |before| before.share(id));
        self.digest = self.digest.wrapping_sub(before).wrapping_add(lease.share(id));
        self.changed.insert(id);
    }

    /// Removes a lease, which must have no attached keys.
    pub(crate) fn remove(&mut self, id: i64) {
        assert!(!self.keys.contains_key(&id), "lease {id:x} is removed while keys are attached");
        let before = self.granted.remove(&id).map_or(0, |before| before.share(id));
        self.digest = self.digest.wrapping_sub(before);
        self.changed.insert(id);
    }

    /// Attaches `key` to lease `id` and detaches it from its previous lease. Id 0 only detaches it.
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
    fn a_key_is_attached_to_the_lease_of_its_last_put() {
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
