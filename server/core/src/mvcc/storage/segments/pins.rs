//! Asserts that no block is freed while a reader or the last commit needs it. Such a bug would otherwise show only if
//! the block is overwritten, and then read.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use super::segment::Segment;
use super::space::Extent;

/// The extents that must stay allocated, tracked apart from the lists that decide when to free them.
#[derive(Default)]
pub(super) struct Pins {
    /// The written segments that were still pinned at the last check.
    held: BTreeMap<Extent, Weak<Segment>>,
    /// The segments in the manifest on disk.
    pub(super) committed: Vec<Extent>,
}

impl Pins {
    /// Asserts that all pinned extents are in `used`, and pins the `current` segments for as long as they exist.
    pub(super) fn check_invariants<'a>(
        &mut self,
        current: impl Iterator<Item = &'a Arc<Segment>>,
        used: &mut [Extent],
    ) {
        used.sort_unstable();
        self.held.retain(|_, segment| segment.strong_count() > 0);
        let is_free = |extent: &&Extent| used.binary_search(extent).is_err();
        assert_eq!(self.held.keys().find(is_free), None, "freed while a reader holds it");
        assert_eq!(self.committed.iter().find(is_free), None, "freed while the manifest lists it");
        for segment in current {
            if let Some(label) = segment.label() {
                self.held.entry(label.extent()).or_insert_with(|| Arc::downgrade(segment));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "freed while the manifest lists it")]
    fn a_committed_segment_stays_allocated() {
        let mut pins = Pins { committed: vec![Extent::covering(0, 1)], ..Pins::default() };
        pins.check_invariants([].iter(), &mut []);
    }
}
