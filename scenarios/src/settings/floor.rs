//! `[floor]`: the minimum activity that a run must reach, so that an idle run cannot pass.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::error::LoadError;
use crate::reader::Keys;
use crate::settings::{Traffic, settings};
use crate::time::Draw;

/// The minimum activity of a run. Below it, the verdict is `unknown`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Floor {
    /// The minimum number of successful operations.
    pub ok_operations: u64,
    /// The minimum number of the plan's `faults` that fire, including any [switches](crate::fault::is_switch).
    pub faults_fired: u64,
    /// The minimum number of delivered watch events.
    pub watch_events: u64,
    /// The minimum value of each traffic counter, by its [`Count::word`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub traffic: BTreeMap<String, u64>,
    /// The history checks that may find nothing to examine without making the verdict `unknown`.
    #[serde(default)]
    pub not_examined: Vec<String>,
}

macro_rules! counts {
    ($(#[doc = $doc:literal] $count:ident = $key:literal,)*) => {
        /// A traffic counter for which a scenario can set a minimum.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Count {
            $(#[doc = $doc] $count),*
        }

        impl Count {
            /// All counters.
            pub const ALL: [Count; COUNTS.len()] = [$(Count::$count),*];
        }

        /// The key and the description of each counter.
        const COUNTS: [(&str, &str); 13] = [$(($key, $doc)),*];
    };
}

counts! {
    /// Peak number of operations in flight.
    MostInFlight = "most_in_flight",
    /// Operations of an open loop that were skipped because too many were in flight.
    StartsSkipped = "starts_skipped",
    /// Calls that their client cancelled in flight.
    Abandoned = "abandoned",
    /// Calls whose short deadline expired.
    HurriedLate = "hurried_late",
    /// Pages of a list after the first.
    PagesRead = "pages_read",
    /// Malformed requests that were rejected.
    MalformedRefused = "malformed_refused",
    /// Responses to `MemberList`, `Status`, `HashKV` and health requests.
    QuestionsAnswered = "questions_answered",
    /// Completed transactions of more than 64 operations.
    LargeTxns = "large_txns",
    /// Completed puts of more than 64 KiB.
    LargeValues = "large_values",
    /// Watchers that were created on a shared stream.
    WatchersBeside = "watchers_beside",
    /// Fragments of watch responses, without the last of each.
    Fragments = "fragments",
    /// Times that a client stopped reading a stream.
    StoppedReading = "stopped_reading",
    /// Watchers that a compaction cancelled.
    WatchesCompacted = "watches_compacted",
}

impl Count {
    /// Returns the counter's key in `[floor.traffic]` and in a verdict.
    pub const fn word(self) -> &'static str {
        COUNTS[self as usize].0
    }

    /// Returns the `[traffic]` key that keeps this counter at zero, if there is one.
    pub(crate) fn lacks(self, traffic: &Traffic<Draw>) -> Option<&'static str> {
        let Traffic { weights, calls, watch, .. } = traffic;
        let (key, most) = match self {
            Count::StartsSkipped => ("rate", traffic.rate.most()),
            Count::HurriedLate => ("calls.hurried_permille", calls.hurried_permille.most()),
            Count::PagesRead => ("weights.paged", u64::from(weights.paged)),
            Count::QuestionsAnswered => ("calls.questions", calls.questions.most()),
            Count::LargeTxns => ("weights.large_txn", u64::from(weights.large_txn)),
            Count::Fragments => ("watch.fragment_permille", watch.fragment_permille.most()),
            Count::StoppedReading => ("watch.slow_permille", watch.slow_permille.most()),
            // Faults or chance can raise these counters under any settings.
            Count::MostInFlight
            | Count::Abandoned
            | Count::MalformedRefused
            | Count::LargeValues
            | Count::WatchersBeside
            | Count::WatchesCompacted => return None,
        };
        (most == 0).then_some(key)
    }
}

settings! {
    /// The minimum activity that a scenario asks of a run. What it omits is derived from the plan.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct FloorRule {
        /// Minimum number of successful operations that are checked; 200 if omitted.
        ok_operations: Option<u64> = perhaps(0..=1_000_000_000),
        /// Minimum number of faults that fire; if omitted, all that wait for no trigger.
        faults_fired: Option<u64> = perhaps(0..=1_000_000),
        /// Minimum number of watch events; if omitted, 1 when there are watchers.
        watch_events: Option<u64> = perhaps(0..=1_000_000_000),
        /// Minimum values of the traffic counters.
        traffic: BTreeMap<String, u64> = table("[floor.traffic]", FloorRule::traffic),
        /// Checks of the history that may have no case.
        not_examined: Vec<String> = texts(),
    }
}

impl FloorRule {
    /// The default minimum number of successful operations.
    pub(crate) const OK_OPERATIONS: u64 = 200;

    fn traffic(keys: &mut Keys<'_>) -> Result<BTreeMap<String, u64>, LoadError> {
        let mut floors = BTreeMap::new();
        for (word, description) in COUNTS {
            if let Some(floor) = keys.perhaps(word, 1..=1_000_000_000)? {
                floors.insert(word.to_owned(), floor);
            }
            keys.describe(word, description);
        }
        Ok(floors)
    }

    /// Returns the minimum activity for a plan with `faults` faults, and with watchers if `watched`.
    pub fn of(&self, faults: usize, watched: bool) -> Floor {
        Floor {
            ok_operations: self.ok_operations.unwrap_or(FloorRule::OK_OPERATIONS),
            faults_fired: self.faults_fired.unwrap_or(faults as u64),
            watch_events: self.watch_events.unwrap_or(u64::from(watched)),
            traffic: self.traffic.clone(),
            not_examined: self.not_examined.clone(),
        }
    }
}

impl Floor {
    /// The key in `traffic` for the number of `[[fault]]` tables, of which every step must run.
    pub const WRITTEN_FAULTS: &str = "written_faults";
    /// The key in `traffic` that is 1 if the scenario names its directed tests, so that each must run.
    pub const NAMED_TESTS: &str = "named_tests";
    /// The key in `traffic` that is 1 if the scenario has a script, so that each operation must begin, and one must be served.
    pub const WRITTEN_OPERATIONS: &str = "written_operations";
}
