//! Conditions on the state that nodes publish, with their types erased.

use std::collections::BTreeMap;
use std::panic::Location;
use std::sync::{Arc, Mutex};

use serde::de::DeserializeOwned;

#[derive(Clone)]
pub(crate) struct Condition {
    pub(crate) key: &'static str,
    /// Whether it must hold at all times, and not only after healing.
    pub(crate) is_invariant: bool,
    pub(crate) site: &'static Location<'static>,
    pub(crate) predicate: Arc<Mutex<dyn Predicate>>,
}

impl Condition {
    #[track_caller]
    pub(crate) fn new<T: DeserializeOwned + Send + 'static>(
        key: &'static str,
        is_invariant: bool,
        holds: impl FnMut(&BTreeMap<u64, T>) -> bool + Send + 'static,
    ) -> Condition {
        let predicate = Arc::new(Mutex::new(Typed { states: BTreeMap::new(), holds }));
        Condition { key, is_invariant, site: Location::caller(), predicate }
    }
}

/// A test's function, with the states that it is given.
pub(crate) trait Predicate: Send {
    fn insert(&mut self, node: u64, json: &str) -> serde_json::Result<()>;
    fn remove(&mut self, node: u64);
    fn holds(&mut self) -> bool;
}

struct Typed<T, F> {
    states: BTreeMap<u64, T>,
    holds: F,
}

impl<T: DeserializeOwned + Send, F: FnMut(&BTreeMap<u64, T>) -> bool + Send> Predicate
    for Typed<T, F>
{
    fn insert(&mut self, node: u64, json: &str) -> serde_json::Result<()> {
        self.states.insert(node, serde_json::from_str(json)?);
        Ok(())
    }

    fn remove(&mut self, node: u64) {
        self.states.remove(&node);
    }

    fn holds(&mut self) -> bool {
        (self.holds)(&self.states)
    }
}
