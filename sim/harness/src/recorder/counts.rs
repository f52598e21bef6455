//! Workload counters, which are compared with a scenario's minimum activity (`[floor]`).

use std::collections::BTreeMap;

pub use mettle_scenarios::settings::Count;

/// The workload counters of one run.
#[derive(Debug, Default)]
pub(super) struct Counts {
    counts: BTreeMap<Count, u64>,
    in_flight: u64,
}

impl Counts {
    /// Increments a counter.
    pub(super) fn add(&mut self, what: Count) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// Records the start of a call and updates the peak number of calls in flight.
    pub(super) fn called(&mut self) {
        self.in_flight += 1;
        let most = self.counts.entry(Count::MostInFlight).or_default();
        *most = self.in_flight.max(*most);
    }

    /// Records the end of a call.
    pub(super) fn ended(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
    }

    /// Returns the counters by name.
    pub(super) fn by_name(&self) -> BTreeMap<String, u64> {
        self.counts.iter().map(|(count, number)| (count.word().to_owned(), *number)).collect()
    }
}
