//! Lets the simulator name the key in which two states differ.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::HOOK;

/// Lists each key of one state, with a digest of its revisions. That is slow, so it is called only after a mismatch.
#[doc(hidden)]
#[derive(Clone)]
pub struct KeyDigests(Arc<dyn Fn() -> BTreeMap<Vec<u8>, u64> + Send + Sync>);

impl KeyDigests {
    /// Takes the function that makes the list.
    pub fn new(list: impl Fn() -> BTreeMap<Vec<u8>, u64> + Send + Sync + 'static) -> KeyDigests {
        KeyDigests(Arc::new(list))
    }

    /// Returns the digest of each key.
    pub fn list(&self) -> BTreeMap<Vec<u8>, u64> {
        self.0()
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
