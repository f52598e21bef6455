//! Lets the simulator check a member's promises against the bytes of its WAL.

use mettle_platform::DurableLog;

use super::Scan;

impl DurableLog for Scan {
    fn read(&mut self, number: u64, bytes: &[u8]) {
        Scan::read(self, number, bytes);
    }

    fn segment(&self) -> Option<u64> {
        Scan::segment(self)
    }

    fn recycled_end(&self) -> Option<usize> {
        Scan::recycled_end(self)
    }

    fn start(&self) -> u64 {
        Scan::start(self)
    }

    fn last(&self) -> u64 {
        Scan::last(self)
    }

    fn vote(&self) -> (u64, u64) {
        let state = self.hard_state();
        (state.term, state.vote)
    }

    fn commit(&self) -> Option<u64> {
        Some(self.hard_state().commit)
    }

    fn is_damaged(&self, number: u64, bytes: &[u8]) -> bool {
        Scan::is_damaged(self, number, bytes)
    }

    fn premature(&self) -> Option<u64> {
        Scan::premature(self)
    }

    fn is_sealed(&self) -> bool {
        Scan::is_sealed(self)
    }

    fn is_wary(&self) -> bool {
        true
    }

    fn digest(&self) -> u32 {
        Scan::digest(self)
    }

    fn entry(&self, index: u64) -> Option<(u64, u32)> {
        Scan::entry(self, index)
    }
}
