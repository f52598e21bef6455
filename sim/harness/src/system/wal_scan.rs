//! Decodes the WAL of Mettle's server for the observer.

use mettle_server::wal::Scan;

use super::DurableLog;

#[derive(Debug, Default)]
pub(super) struct WalScan(Scan);

impl DurableLog for WalScan {
    fn read(&mut self, number: u64, bytes: &[u8]) {
        self.0.read(number, bytes);
    }

    fn segment(&self) -> Option<u64> {
        self.0.segment()
    }

    fn recycled_end(&self) -> Option<usize> {
        self.0.recycled_end()
    }

    fn start(&self) -> u64 {
        self.0.start()
    }

    fn last(&self) -> u64 {
        self.0.last()
    }

    fn vote(&self) -> (u64, u64) {
        let state = self.0.hard_state();
        (state.term, state.vote)
    }

    fn commit(&self) -> Option<u64> {
        Some(self.0.hard_state().commit)
    }

    fn is_damaged(&self, number: u64, bytes: &[u8]) -> bool {
        self.0.is_damaged(number, bytes)
    }

    fn premature(&self) -> Option<u64> {
        self.0.premature()
    }

    fn is_sealed(&self) -> bool {
        self.0.is_sealed()
    }

    fn is_wary(&self) -> bool {
        true
    }

    fn digest(&self) -> u32 {
        self.0.digest()
    }

    fn entry(&self, index: u64) -> Option<(u64, u32)> {
        self.0.entry(index)
    }
}

// These tests write a WAL to the real file system, which a simulator build cannot access.
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;
