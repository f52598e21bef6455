//! Tracks the connections that carried a flipped bit. Their protocol state can stay wrong after the fault is healed.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{EndId, LinkFault, Network};
use crate::host::Host;

#[derive(Debug, Default)]
pub(super) struct Corrupted {
    /// The time of the first flip, by connection (ns).
    pub(super) since_ns: BTreeMap<u64, u64>,
    closed: Vec<([Host; 2], Range<u64>)>,
}

impl Network {
    /// Returns the corrupted connections that outlived their fault until a process closed them: the hosts, and the time
    /// from the first flip to the close (ns).
    pub fn corrupted_connections(&self) -> Vec<([Host; 2], Range<u64>)> {
        self.corrupted.closed.clone()
    }

    /// Records that a process is about to close this end.
    pub(super) fn record_close(&mut self, now_ns: u64, id: EndId) {
        let Some(since_ns) = self.corrupted.since_ns.remove(&id.connection) else { return };
        let Some((end, peer)) = self.pair(id) else { return };
        let (here, there) = (end.host, peer.host);
        let is_active = [(here, there), (there, here)]
            .iter()
            .filter_map(|hosts| self.links.get(hosts))
            .flat_map(|link| &link.faults)
            .any(|it| matches!(it.fault, LinkFault::Corrupt { .. }));
        if !is_active && self.is_live(id) && self.is_live(id.peer()) {
            self.corrupted.closed.push(([here, there], since_ns..now_ns));
        }
    }
}
