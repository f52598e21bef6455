//! Invariant checks for [`Store`], enabled by debug assertions.

use std::collections::BTreeMap;

use super::{Store, Version};

impl Store {
    /// Called after each request, undo or discard. Runs the cheap checks every time, and the full check on
    /// calls 1, 2, 4, 8, and so on.
    pub(super) fn stepped(&mut self) {
        if cfg!(debug_assertions) {
            self.steps += 1;
            self.check_step();
            if self.steps.is_power_of_two() {
                self.check_invariants();
            }
        }
    }

    /// Asserts the invariants that take constant time.
    fn check_step(&self) {
        let (floor, revision) = (self.floor, self.revision);
        assert!(
            floor <= revision,
            "oldest readable revision {floor} is above current revision {revision}"
        );
        assert_eq!(
            self.begins.len() as i64,
            revision - floor,
            "`begins` must have one entry per retained revision"
        );
        let end = self.forgotten + self.changes.len() as u64;
        let last = self.begins.back().copied().unwrap_or(self.forgotten);
        assert!(
            last < end || self.begins.is_empty() && last == end,
            "the last revision begins at change {last} of {end}"
        );
        assert_eq!(
            self.chains.len(),
            self.index.len(),
            "each indexed key must have one version chain"
        );
        assert_eq!(
            self.gone.len(),
            self.chains.len(),
            "each version chain must have one discard count"
        );
        let (live, all) = (self.live.len(), self.all.len());
        assert!(live <= all, "{live} keys are live, but only {all} have a version");
    }

    /// Asserts all invariants.
    pub(crate) fn check_invariants(&self) {
        self.check_step();
        self.index.check_invariants();
        self.leases.check_invariants();
        let written = self.check_changes();
        let mut held = 0;
        for (number, versions) in self.chains.iter().enumerate() {
            let (chain, key) = (number as u32, self.index.key(number as u32));
            held += versions.iter().map(|version| version.value.len() as u64).sum::<u64>();
            let known = self.all.get(key).copied();
            let must = (!versions.is_empty()).then_some(chain);
            assert_eq!(known, must, "key {key} has a wrong entry in `all`");
            let live = self.live.get(key).copied();
            let own = written.get(&chain).copied();
            let last = self.gone[number] + versions.len() as u32;
            let unwritten = own.is_some_and(|own| own + 1 != last);
            assert!(!unwritten, "key {key} has a version that is not in the change log");
            match versions.last() {
                Some(version) if !version.is_deletion() => {
                    assert_eq!(
                        live,
                        Some(chain),
                        "key {key} has a wrong or missing entry in `live`"
                    );
                }
                // A history may give an initial key version 0, which looks like a tombstone.
                Some(_) if own.is_none() => {}
                _ => assert_eq!(live, None, "deleted key {key} is still in `live`"),
            }
        }
        let counted = self.value_bytes;
        assert!(held <= counted, "values take {held} bytes, but only {counted} are accounted for");
    }

    /// Checks the change log, and returns the position of the last version written to each key.
    fn check_changes(&self) -> BTreeMap<u32, u32> {
        let mut written: BTreeMap<u32, u32> = BTreeMap::new();
        let mut next = self.forgotten;
        for (place, begin) in self.begins.iter().enumerate() {
            let revision = self.floor + 1 + place as i64;
            assert_eq!(
                *begin, next,
                "the changes of revision {revision} must start where the previous revision's end"
            );
            let (from, to) = self.bounds(revision);
            assert!(from < to, "revision {revision} has no changes");
            for (chain, number) in self.changes.range(from..to) {
                let before = written.insert(*chain, *number);
                self.check_change(revision, *chain, *number, before);
            }
            next = self.forgotten + to as u64;
        }
        written
    }

    /// Asserts the invariants of one change. `before` is the chain position written by the previous change
    /// of the same key, if that change is still in the log.
    fn check_change(&self, revision: i64, chain: u32, number: u32, before: Option<u32>) {
        let key = self.index.key(chain);
        let versions = &self.chains[chain as usize];
        let place = number.checked_sub(self.gone[chain as usize]).map(|place| place as usize);
        let version = place.and_then(|place| versions.get(place));
        let Some(version) = version else {
            panic!("revision {revision} wrote version {number} of key {key}, which is missing");
        };
        let wrote = version.mod_revision;
        assert_eq!(wrote, revision, "a version of key {key} has the wrong mod_revision");
        if let (Some(before), Some(place)) = (before, place) {
            assert_eq!(number, before + 1, "the change log skips a version of key {key}");
            let fits = follows(version, &versions[place - 1]);
            assert!(
                fits,
                "key {key} at revision {revision} does not follow from its previous version"
            );
        }
    }
}

/// Returns whether `version` is a valid successor of `before`.
fn follows(version: &Version, before: &Version) -> bool {
    if version.is_deletion() {
        !before.is_deletion()
    } else if before.is_deletion() {
        version.version == 1 && version.create_revision == version.mod_revision
    } else {
        version.version == before.version + 1 && version.create_revision == before.create_revision
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{DeleteRangeRequest, PutRequest, Request};

    /// Applies `change` to a store where key a is put at revisions 2 and 3 and deleted at 4, and b is put at 5.
    fn broken(change: impl FnOnce(&mut Store)) {
        let mut store = Store::default();
        let put = |key: &str| {
            let (key, value) = (key.into(), "1".into());
            Request::Put(PutRequest { key, value, ..PutRequest::default() })
        };
        let delete = DeleteRangeRequest { key: "a".into(), ..DeleteRangeRequest::default() };
        for request in [put("a"), put("a"), Request::DeleteRange(delete), put("b")] {
            store.execute(&request).expect("the request is accepted");
        }
        store.check_invariants();
        change(&mut store);
        store.check_invariants();
    }

    #[test]
    fn invariants_hold_after_forget_and_undo() {
        broken(|store| store.forget(3));
        broken(|store| store.forget(5));
        broken(|store| store.undo_to(2));
    }

    #[test]
    #[should_panic(expected = "oldest readable revision 6 is above current revision 5")]
    fn detects_floor_above_revision() {
        broken(|store| store.floor = 6);
    }

    #[test]
    #[should_panic(expected = "`begins` must have one entry per retained revision")]
    fn detects_revision_without_offset() {
        broken(|store| {
            let _ = store.begins.pop_front();
        });
    }

    #[test]
    #[should_panic(expected = "the last revision begins at change 3 of 3")]
    fn detects_empty_last_revision() {
        broken(|store| {
            let _ = store.changes.pop_back();
        });
    }

    #[test]
    #[should_panic(expected = "each indexed key must have one version chain")]
    fn detects_chain_without_key() {
        broken(|store| store.chains.push(Vec::new()));
    }

    #[test]
    #[should_panic(expected = "each version chain must have one discard count")]
    fn detects_chain_without_discard_count() {
        broken(|store| {
            let _ = store.gone.pop();
        });
    }

    #[test]
    #[should_panic(expected = "2 keys are live, but only 1 have a version")]
    fn detects_extra_live_key() {
        broken(|store| {
            store.all.remove(&b"a"[..]);
            store.live.insert("a".into(), 0);
        });
    }

    #[test]
    #[should_panic(expected = "the changes of revision 2 must start")]
    fn detects_change_outside_any_revision() {
        broken(|store| store.begins[0] = 1);
    }

    #[test]
    #[should_panic(expected = "revision 2 has no changes")]
    fn detects_empty_revision() {
        broken(|store| store.begins[1] = 0);
    }

    #[test]
    #[should_panic(expected = "version 1 of key b, which is missing")]
    fn detects_change_without_version() {
        broken(|store| store.changes[3].1 = 1);
    }

    #[test]
    #[should_panic(expected = "a version of key a has the wrong mod_revision")]
    fn detects_wrong_mod_revision() {
        broken(|store| store.chains[0][0].mod_revision = 3);
    }

    #[test]
    #[should_panic(expected = "the change log skips a version of key a")]
    fn detects_skipped_chain_position() {
        broken(|store| {
            store.chains[0][2].mod_revision = 3;
            store.changes[1].1 = 2;
        });
    }

    #[test]
    #[should_panic(expected = "key a at revision 3 does not follow")]
    fn detects_skipped_version_number() {
        broken(|store| store.chains[0][1].version = 3);
    }

    #[test]
    #[should_panic(expected = "key b has a version that is not in the change log")]
    fn detects_unlogged_version() {
        broken(|store| {
            let version = store.chains[1][0].clone();
            store.chains[1].push(version);
        });
    }

    #[test]
    #[should_panic(expected = "key b has a wrong entry in `all`")]
    fn detects_key_with_wrong_chain() {
        broken(|store| {
            let _ = store.all.insert("b".into(), 0);
        });
    }

    #[test]
    #[should_panic(expected = "key b has a wrong or missing entry in `live`")]
    fn detects_missing_live_key() {
        broken(|store| {
            let _ = store.live.remove(&b"b"[..]);
        });
    }

    #[test]
    #[should_panic(expected = "deleted key a is still in `live`")]
    fn detects_deleted_key_marked_live() {
        broken(|store| {
            let _ = store.live.insert("a".into(), 0);
        });
    }

    #[test]
    #[should_panic(expected = "values take 3 bytes, but only 2 are accounted for")]
    fn detects_wrong_byte_count() {
        broken(|store| store.value_bytes = 2);
    }
}
