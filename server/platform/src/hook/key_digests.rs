//! Lets the simulator name the key in which two states differ.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::HOOK;

/// Lists each key of one state, with a digest of its revisions. That is slow, so it is called only after a mismatch.
#[doc(hidden)]
#[derive(Clone)]
pub struct KeyDigests {
    keys: Arc<dyn Fn() -> BTreeMap<Vec<u8>, u64> + Send + Sync>,
    rows: Arc<dyn Fn() -> BTreeMap<String, String> + Send + Sync>,
}

impl KeyDigests {
    /// Takes the function that makes the list.
    pub fn new(list: impl Fn() -> BTreeMap<Vec<u8>, u64> + Send + Sync + 'static) -> KeyDigests {
        KeyDigests { keys: Arc::new(list), rows: Arc::new(BTreeMap::new) }
    }

    /// Adds a function that describes the rows of the state's other tables, by their names.
    #[must_use]
    pub fn with_rows(
        self,
        rows: impl Fn() -> BTreeMap<String, String> + Send + Sync + 'static,
    ) -> KeyDigests {
        KeyDigests { rows: Arc::new(rows), ..self }
    }

    /// Describes those rows.
    pub fn rows(&self) -> BTreeMap<String, String> {
        (self.rows)()
    }

    /// Returns the digest of each key.
    pub fn list(&self) -> BTreeMap<Vec<u8>, u64> {
        (self.keys)()
    }
}

impl fmt::Debug for KeyDigests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyDigests")
    }
}

/// Reports the keys of the state that the next digest covers.
#[doc(hidden)]
pub fn state_keys(keys: KeyDigests) {
    if let Some(hook) = HOOK.get() {
        hook.state_keys(keys);
    }
}
