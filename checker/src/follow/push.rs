//! Receives records one at a time, rejects malformed ones, and enforces the memory limit.

use super::{Follower, Held, Progress, START_REMEDY};
use crate::assumptions::by_itself;
use crate::budget::{FIXED, needed_for, too_much};
use crate::history::{History, Record};
use crate::model::Store;
use crate::{Contradiction, initial_store};

/// List overhead per record, in bytes. A check moves records between vectors, which may be half empty.
const LIST_OVERHEAD: u64 = 2 * size_of::<Held>() as u64;

impl Follower {
    /// Adds the next record.
    pub fn push(&mut self, record: Record) -> Result<Progress, Contradiction> {
        if self.broken.is_some() {
            self.records += 1;
            return Ok(self.progress());
        }
        by_itself(&record)
            .map_err(|(cause, remedy)| self.flaw(&record, (cause.to_owned(), remedy)))?;
        if !self.ids.insert(record.id) {
            let cause = format!("the id {} is used twice", record.id);
            return Err(self.flaw(&record, (cause, "give each record a unique id")));
        }
        if record.call_ns < self.called_before {
            let cause = format!(
                "it was called before {}, but an earlier called_before_ns line promised no more such records",
                self.called_before
            );
            return Err(
                self.flaw(&record, (cause, "write called_before_ns only after all earlier calls"))
            );
        }
        if self.store.is_none() {
            let origin = self.origin.clone();
            let first = History { origin, records: vec![record.clone()] };
            let mut given = initial_store::given(&first)
                .map_err(|cause| self.flaw(&record, (cause, START_REMEDY)))?;
            if let Some(store) = &mut given {
                store.releases = self.releases.clone();
                self.ledger.begin(store);
            }
            self.store = given;
            self.begun = record.return_ns.unwrap_or(0);
        } else if record.call_ns < self.begun {
            let cause = "it was called before the first record returned".to_owned();
            return Err(self.flaw(&record, (cause, START_REMEDY)));
        }
        self.records += 1;
        self.gathered_bytes += needed_for(std::iter::once(&record)) + LIST_OVERHEAD;
        self.fresh.push(record);
        self.keep_within_memory()?;
        Ok(self.progress())
    }

    /// Enforces the memory limit: checks a window early to free memory, and gives up if that is not enough.
    fn keep_within_memory(&mut self) -> Result<(), Contradiction> {
        let most = self.options.memory_bytes;
        let needed = |follower: &Self| follower.kept_bytes + follower.gathered_bytes;
        if needed(self) > most && self.gathered_bytes > most / 8 {
            self.settle()?;
        }
        if needed(self) > most && self.broken.is_none() {
            self.end(Some(too_much(needed(self), &self.options.check_options())));
        }
        Ok(())
    }

    /// Recomputes the estimated memory use.
    pub(super) fn count_kept(&mut self) {
        let held = self.held.iter().map(|held| &held.record).chain(&self.fresh);
        let lists = (self.held.len() + self.fresh.len()) as u64 * LIST_OVERHEAD;
        let store = self.store.as_ref().map_or(0, Store::held_bytes);
        self.kept_bytes = FIXED + store + lists + needed_for(held.chain(self.ledger.records()));
        self.gathered_bytes = 0;
    }
}
