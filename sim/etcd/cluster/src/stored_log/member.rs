//! The log and the hard state that one member's WAL describes.

use std::collections::BTreeMap;

use super::{HardState, WalRecord};

#[derive(Debug, Default)]
pub(super) struct MemberLog {
    pub(super) id: u64,
    pub(super) state: HardState,
    /// The term of each entry that is known to belong to the log.
    pub(super) terms: BTreeMap<u64, u64>,
    /// A snapshot that no hard state has committed yet. After a crash, the member may go on without it.
    snapshot: Option<(u64, u64)>,
}

impl MemberLog {
    pub(super) fn apply(&mut self, record: &WalRecord) {
        match *record {
            WalRecord::Identity(id) => self.id = id,
            WalRecord::Entry(ref entry) => {
                self.terms.split_off(&entry.index);
                self.terms.insert(entry.index, entry.term);
            }
            WalRecord::State(state) => self.state = state,
            WalRecord::Snapshot { index, term } => self.snapshot = Some((index, term)),
        }
        let commit = self.state.commit;
        if let Some((index, term)) = self.snapshot.take_if(|(index, _)| *index <= commit)
            && index > 0
            && self.terms.insert(index, term) != Some(term)
        {
            // The snapshot has replaced the entries before it.
            self.terms = self.terms.split_off(&index);
        }
    }

    /// Returns the term of the entry before `index`, if that is certain.
    pub(super) fn term_before(&self, index: u64) -> Option<u64> {
        let before = index.checked_sub(1)?;
        self.terms.get(&before).copied().filter(|_| self.snapshot.is_none_or(|it| it.0 != before))
    }

    pub(super) fn summary(&self) -> String {
        let last = self.terms.last_key_value().map_or(0, |(index, _)| *index);
        format!("entries up to {last} in term {}", self.state.term)
    }
}
