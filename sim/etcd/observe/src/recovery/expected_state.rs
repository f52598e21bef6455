//! What a member's state file must hold: the state that the member had in memory at the file's applied index.
//!
//! `state.digests_equal` compares the members with each other, so this check needs no epoch.

use std::collections::BTreeMap;

/// The name and checksum of each part of a state.
pub(super) type Parts = Vec<(&'static str, u32)>;

#[derive(Debug, Default)]
pub(super) struct ExpectedState {
    /// The index up to which the member relies on the file.
    pub(super) flushed: u64,
    pub(super) in_memory: BTreeMap<u64, Parts>,
    /// Recovered states that the member has yet to report. A snapshot is on disk before it is in use.
    early: BTreeMap<u64, Parts>,
}

impl ExpectedState {
    pub(super) fn reported(&mut self, index: u64, parts: Parts) -> Result<(), String> {
        self.in_memory.insert(index, parts);
        self.early.remove(&index).map_or(Ok(()), |found| self.recovered(index, found))
    }

    pub(super) fn recovered(&mut self, index: u64, found: Parts) -> Result<(), String> {
        let Some(expected) = self.in_memory.get(&index) else {
            self.early.insert(index, found);
            return Ok(());
        };
        if *expected == found {
            return Ok(());
        }
        let differing = expected.iter().filter(|part| !found.contains(part));
        let names = differing.map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
        Err(format!(
            "recovers another state than it had after entry {index}; they differ in: {names}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_found_whichever_state_is_known_first() {
        let parts = |leases| vec![("keys", 1), ("leases", leases)];
        let mut state = ExpectedState::default();
        assert_eq!(state.reported(5, parts(1)).and(state.recovered(5, parts(1))), Ok(()));
        assert!(state.recovered(5, parts(2)).unwrap_err().ends_with(": leases"));
        assert_eq!(state.recovered(9, parts(2)), Ok(()));
        assert!(state.reported(9, parts(1)).is_err());
    }
}
