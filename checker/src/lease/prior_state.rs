//! Lease state carried over from before the records being checked.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster_settings::ClusterSettings;
use crate::history::Blob;
use crate::model::Store;

/// Lease state from the initial store or, when a history is checked incrementally, from its earlier parts.
#[derive(Debug, Default)]
pub(crate) struct Before {
    /// Whether clients may have granted leases before the recording began.
    pub(crate) unrecorded: bool,
    /// Leases with an attached key when the recording began.
    pub(crate) old: BTreeSet<i64>,
    /// The extension that a new leader adds to every lease's TTL, in seconds.
    pub(crate) extension_s: i64,
    /// Whether a grant was recorded.
    pub(crate) granted: bool,
    /// The call time of the first indeterminate grant with a server-chosen id.
    pub(crate) nameless: Option<u64>,
    /// The keys that may have been put with each lease.
    pub(crate) attached: BTreeMap<i64, BTreeSet<Blob>>,
    /// Leases that have definitely ended.
    pub(crate) over: BTreeMap<i64, LeaseEnd>,
    /// Leases that have definitely ended, but for which operations called before the end may not have been read yet.
    pub(crate) ending: BTreeMap<i64, LeaseEnd>,
    /// For each lease id that may be granted again, how many times it has definitely ended.
    pub(crate) spent: BTreeMap<i64, usize>,
    /// The time (ns) before which all returned responses have been checked.
    pub(crate) looked: u64,
}

/// How and when a lease ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaseEnd {
    /// The revision that deleted the lease's keys, or the revision that the revocation returned.
    pub(crate) revision: i64,
    /// For an expiry, a time (ns) by which it had definitely happened; `None` for a revocation.
    pub(crate) by: Option<u64>,
    /// The granted TTL in seconds; 0 if it was not recorded.
    pub(crate) granted: i64,
    /// The time (ns) before which all called operations have been checked.
    pub(crate) looked: u64,
}

impl Before {
    /// Creates the state for a history that starts from `store`. With `every_grant`, a lease without a recorded grant
    /// is considered nonexistent even if the history contains no grants at all.
    pub(crate) fn of(store: &Store, settings: &ClusterSettings) -> Self {
        let ClusterSettings { every_grant, election_timeout_ms, .. } = *settings;
        let extension_s = election_timeout_ms.div_ceil(1000) as i64;
        let old = store.leases().collect();
        let unrecorded = store.floor() != 1;
        Before { unrecorded, old, extension_s, granted: every_grant, ..Before::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::KeyValue;

    #[test]
    fn fresh_store_has_no_leases() {
        let before = Before::of(&Store::default(), &ClusterSettings::default());
        assert!(!before.unrecorded && before.old.is_empty());
    }

    #[test]
    fn initial_keys_carry_over_their_leases() {
        let kv = |key: &str, lease| KeyValue {
            key: key.into(),
            lease,
            create_revision: 2,
            mod_revision: 2,
            version: 1,
            ..KeyValue::default()
        };
        let store = Store::starting_at(5, &[kv("a", 7), kv("b", 0), kv("c", 9), kv("d", 7)]);
        let before = Before::of(&store, &ClusterSettings::default());
        assert!(before.unrecorded);
        assert_eq!(before.old, BTreeSet::from([7, 9]));
    }
}
