//! Stores the chances of a swarm's features in `without`, as entries `KEY=CHANCE`, which match no fault.

use crate::swarm::Swarm;

impl Swarm {
    /// Returns the chance in 1000 that `key` sets.
    pub(crate) fn chance(&self, key: &str) -> u64 {
        self.without.iter().find_map(|entry| value(entry, key)?.parse().ok()).unwrap_or(0)
    }

    pub(crate) fn set_chance(&mut self, key: &str, permille: u32) {
        self.without.retain(|entry| value(entry, key).is_none());
        self.without.extend((permille > 0).then(|| format!("{key}={permille}")));
    }
}

fn value<'e>(entry: &'e str, key: &str) -> Option<&'e str> {
    entry.strip_prefix(key)?.strip_prefix('=')
}
