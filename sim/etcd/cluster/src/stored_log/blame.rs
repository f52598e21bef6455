//! Keeps the members that a check blames for a violation, where its message names others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use mettle_observe::model::Model;
use mettle_reports::verdict::Finding;

/// The members' numbers, by the message of the violation.
#[derive(Default)]
pub(crate) struct Blame(Mutex<BTreeMap<String, BTreeSet<u32>>>);

impl Blame {
    pub(crate) fn of(model: &Model) -> Arc<Blame> {
        model.shared(Blame::default)
    }

    fn table(&self) -> MutexGuard<'_, BTreeMap<String, BTreeSet<u32>>> {
        self.0.lock().expect("no holder panics")
    }

    #[cfg(madsim)]
    pub(crate) fn add(&self, reason: &str, members: &[mettle_world::member::Member]) {
        self.table().insert(reason.to_owned(), members.iter().copied().map(u32::from).collect());
    }

    pub(crate) fn members(&self, finding: &Finding) -> Option<BTreeSet<u32>> {
        let reason = finding.detail();
        self.table().get(reason).cloned()
    }
}
