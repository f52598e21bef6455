//! Tracks the keys attached to each lease, and the leases that have ended (by revocation or expiry).

use std::collections::{BTreeMap, BTreeSet};

use super::Store;
use crate::history::Blob;

/// The leases of a store.
///
/// Invariants: `attached` has no empty sets and no entry for lease 0 (no lease); `endings` is sorted
/// by revision, and each of its leases is in `ended`.
#[derive(Clone, Debug, Default)]
pub(super) struct Leases {
    /// The keys that were ever put with each lease. A later put may have attached a key to another
    /// lease.
    attached: BTreeMap<i64, BTreeSet<Blob>>,
    /// Lease ids that are granted at most once, and so stay invalid after the lease ends.
    once: BTreeSet<i64>,
    /// The revision at which each lease in `once` ended.
    ended: BTreeMap<i64, i64>,
    /// The entries of `ended`, ordered by revision.
    endings: Vec<(i64, i64)>,
}

impl Leases {
    /// Records that `key` was put with `lease`.
    pub(super) fn attach(&mut self, lease: i64, key: &Blob) {
        if lease != 0 {
            let keys = self.attached.entry(lease).or_default();
            if !keys.contains(key) {
                keys.insert(key.clone());
            }
        }
    }

    /// Undoes the lease ends after `revision`.
    pub(super) fn undo_to(&mut self, revision: i64) {
        while let Some((_, lease)) = self.endings.pop_if(|(at, _)| *at > revision) {
            self.ended.remove(&lease);
        }
    }

    /// Returns whether `lease` had definitely ended by `revision`.
    pub(super) fn over(&self, lease: i64, revision: i64) -> bool {
        self.ended.get(&lease).is_some_and(|ended| *ended <= revision)
    }

    /// Drops the undo information for revisions up to `floor`.
    pub(super) fn forget(&mut self, floor: i64) {
        let known = self.endings.partition_point(|(at, _)| *at <= floor);
        self.endings.drain(..known);
    }

    /// Asserts the invariants.
    pub(super) fn check_invariants(&self) {
        for (lease, keys) in &self.attached {
            assert!(*lease != 0, "keys are attached to lease 0");
            assert!(!keys.is_empty(), "lease {lease} has an empty set of attached keys");
        }
        for pair in self.endings.windows(2) {
            assert!(
                pair[0].0 <= pair[1].0,
                "lease ends out of order: {:?} precedes {:?}",
                pair[0],
                pair[1]
            );
        }
        for (revision, lease) in &self.endings {
            let over = self.ended.contains_key(lease);
            assert!(over, "revision {revision} ended lease {lease}, but it is not marked as ended");
        }
    }

    fn end(&mut self, lease: i64, revision: i64) {
        if self.once.contains(&lease) && self.ended.insert(lease, revision).is_none() {
            self.endings.push((revision, lease));
        }
    }
}

impl Store {
    /// Declares which lease ids are granted at most once. After such a lease ends, every put that uses it
    /// is rejected.
    pub(crate) fn grant_once(&mut self, leases: BTreeSet<i64>) {
        self.leases.once = leases;
    }

    /// Returns whether `lease` is granted at most once.
    pub(crate) fn is_once(&self, lease: i64) -> bool {
        self.leases.once.contains(&lease)
    }

    /// Returns the revision that deleted the keys of `lease`, if it has ended and is granted at most once.
    pub(crate) fn lease_ended_at(&self, lease: i64) -> Option<i64> {
        self.leases.ended.get(&lease).copied()
    }

    /// Records that `lease` ended at `revision`, although the replay produced that revision with another request.
    pub(crate) fn lease_ended(&mut self, lease: i64, revision: i64) {
        if self.leases.ended.insert(lease, revision).is_none() {
            let after = self.leases.endings.partition_point(|(at, _)| *at <= revision);
            self.leases.endings.insert(after, (revision, lease));
        }
    }

    /// Records that an ended lease was granted again.
    pub(crate) fn granted_again(&mut self, lease: i64) {
        if self.leases.ended.remove(&lease).is_some() {
            self.leases.endings.retain(|(_, ended)| *ended != lease);
        }
    }

    /// Drops the state of `lease`. No key may be attached to it, now or later.
    pub(crate) fn forget_lease(&mut self, lease: i64) {
        self.leases.attached.remove(&lease);
    }

    /// Returns every lease that a key was ever put with.
    pub fn leases(&self) -> impl Iterator<Item = i64> {
        self.leases.attached.keys().copied()
    }

    /// Returns the keys that were ever put with `lease`.
    pub(crate) fn ever_attached(&self, lease: i64) -> impl Iterator<Item = &Blob> {
        self.leases.attached.get(&lease).into_iter().flatten()
    }

    /// Returns the keys currently attached to `lease`, in order.
    pub fn attached(&self, lease: i64) -> Vec<Blob> {
        let now = self.now();
        let keys = self.ever_attached(lease);
        let hangs = |key: &&Blob| now.get(key).is_some_and(|version| version.lease == lease);
        keys.filter(hangs).cloned().collect()
    }

    /// Ends a lease and deletes every key attached to it, in one revision.
    pub(super) fn revoke(&mut self, lease: i64) {
        let keys = self.attached(lease);
        for key in &keys {
            self.erase(key);
        }
        if !keys.is_empty() {
            self.leases.end(lease, self.revision() + 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies `change` to leases 1 and 2, which have one key each and ended at revisions 5 and 6.
    fn broken(change: impl FnOnce(&mut Leases)) {
        let mut leases = Leases { once: BTreeSet::from([1, 2]), ..Leases::default() };
        for lease in [1, 2] {
            leases.attach(lease, &"a".into());
            leases.end(lease, 4 + lease);
        }
        leases.check_invariants();
        change(&mut leases);
        leases.check_invariants();
    }

    #[test]
    fn undo_reverts_only_later_lease_ends() {
        broken(|leases| {
            leases.undo_to(5);
            assert!(leases.over(1, 5) && !leases.over(2, 6));
        });
    }

    #[test]
    #[should_panic(expected = "keys are attached to lease 0")]
    fn detects_key_on_lease_zero() {
        broken(|leases| {
            let _ = leases.attached.insert(0, BTreeSet::from(["a".into()]));
        });
    }

    #[test]
    #[should_panic(expected = "lease 3 has an empty set of attached keys")]
    fn detects_lease_without_keys() {
        broken(|leases| {
            let _ = leases.attached.insert(3, BTreeSet::new());
        });
    }

    #[test]
    #[should_panic(expected = "lease ends out of order: (6, 2) precedes (5, 1)")]
    fn detects_unsorted_lease_ends() {
        broken(|leases| leases.endings.swap(0, 1));
    }

    #[test]
    #[should_panic(expected = "revision 6 ended lease 2, but it is not marked as ended")]
    fn detects_lease_not_marked_ended() {
        broken(|leases| {
            let _ = leases.ended.remove(&2);
        });
    }
}
