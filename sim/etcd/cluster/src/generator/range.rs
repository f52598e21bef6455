//! Generates range requests: single-key and multi-key, current and historical, with all read options.

use mettle_checker::history::{RangeRequest, SortOrder, SortTarget};

use super::{Draw, build};

impl Draw<'_> {
    pub(super) fn get(&mut self) -> RangeRequest {
        let get = build::get(self.key());
        if self.percent(10) { self.with_options(get) } else { get }
    }

    pub(super) fn range(&mut self) -> RangeRequest {
        let range = build::range(self.span());
        self.with_options(range)
    }

    /// Generates a read of one key with a probability of `get_percent`, or else of a range.
    pub(super) fn read(&mut self, get_percent: u64) -> RangeRequest {
        if self.percent(get_percent) { self.get() } else { self.range() }
    }

    /// Randomly adds `count_only`, `keys_only`, a limit, a sort order and revision filters.
    pub(super) fn with_options(&mut self, mut range: RangeRequest) -> RangeRequest {
        match self.stream.below(10) {
            0 => range.count_only = true,
            1 => range.keys_only = true,
            _ => {}
        }
        if self.percent(30) {
            range.limit = 1 + self.stream.below(4) as i64;
        }
        if self.percent(25) {
            let orders = [SortOrder::None, SortOrder::Ascend, SortOrder::Descend];
            let targets = [
                SortTarget::Key,
                SortTarget::Version,
                SortTarget::Create,
                SortTarget::Mod,
                SortTarget::Value,
            ];
            range.sort_order = orders[self.stream.below(3) as usize];
            range.sort_target = targets[self.stream.below(5) as usize];
        }
        // Some requests combine several revision filters.
        let bounds = if self.percent(10) { 1 + self.stream.below(3) } else { 0 };
        for _ in 0..bounds {
            let bound = self.seen.a_revision(&mut self.stream);
            match self.stream.below(4) {
                0 => range.min_mod_revision = bound,
                1 => range.max_mod_revision = bound,
                2 => range.min_create_revision = bound,
                _ => range.max_create_revision = bound,
            }
        }
        range
    }

    /// Generates a historical read. Some target a compacted or future revision, to exercise those errors.
    pub(super) fn history(&mut self) -> RangeRequest {
        let mut range = self.read(50);
        range.revision = match self.stream.below(20) {
            0 => 1,
            1 if self.percent(50) => self.seen.revision() + 1,
            1 => self.seen.revision() + 1_000_000,
            2 => self.seen.compacted().max(1),
            _ => self.seen.a_revision(&mut self.stream),
        };
        range
    }
}
