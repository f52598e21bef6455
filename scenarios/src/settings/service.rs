//! `[service]`: the latency limits for a healthy cluster, and the deadlines for recovery after a fault.

use serde::{Deserialize, Serialize};

use super::settings;
use crate::error::LoadError;
use crate::reader::Keys;
use crate::time::{MILLISECOND, SECOND, written};

/// The largest valid value of `pending`: how long (ns) a write may still wait after an election.
const MAX_PENDING_NS: u64 = SECOND;

settings! {
    /// The limits of the availability checks.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct ServiceSettings {
        /// Maximum latency of a request in a steady window. With regions, the default grows by seven round trips.
        latency_ns as "latency": u64 = time_above_zero(SECOND),
        /// Maximum 90th percentile of latency in steady windows. With regions, the default grows by three round trips.
        usual_latency_ns as "usual_latency": u64 = time_above_zero(250 * MILLISECOND),
        /// Election timeouts within which a write must succeed once a quorum can communicate.
        recovery: u64 = number(1..=100, 5),
        /// Time after an election within which a pending write must get its response; at most 1 s.
        pending_ns as "pending": u64 = time_above_zero(SECOND),
        /// Leader changes that one fault may cause, at its start and its end together.
        changes_per_fault: u64 = number(1..=100, 2),
        /// While faults last, one more leader change is allowed for each such interval.
        change_every_ns as "change_every": u64 = time_above_zero(2 * SECOND),
        /// `true` is another way to write `directed_tests = "all"`.
        trials: bool = flag(false),
    }
}

impl ServiceSettings {
    /// Returns these limits for members that are up to `round_trip_ns` further apart. A request may travel to the
    /// leader, wait for the round under way, and then need a round of its own.
    #[must_use]
    pub fn across_regions(&self, round_trip_ns: u64) -> ServiceSettings {
        ServiceSettings {
            latency_ns: self.latency_ns + 7 * round_trip_ns,
            usual_latency_ns: self.usual_latency_ns + 3 * round_trip_ns,
            ..self.clone()
        }
    }

    /// Reads the table. The default latencies allow for `round_trip_ns` between regions.
    pub(crate) fn read(
        keys: &mut Keys<'_>,
        round_trip_ns: u64,
    ) -> Result<ServiceSettings, LoadError> {
        let mut service = ServiceSettings::read_keys(keys)?;
        let raised = service.across_regions(round_trip_ns);
        let is_default = |key| keys.written().is_none_or(|section| !section.has(key));
        if is_default("latency") {
            service.latency_ns = raised.latency_ns;
        }
        if is_default("usual_latency") {
            service.usual_latency_ns = raised.usual_latency_ns;
        }
        match keys.written() {
            Some(section) if service.pending_ns > MAX_PENDING_NS => Err(section
                .complain("pending", "`pending` exceeds its maximum of 1s")
                .remedy("write 1s or less; a slower response after an election is a server bug")
                .into()),
            Some(section)
                if section.has("usual_latency")
                    && service.usual_latency_ns > service.latency_ns =>
            {
                let (usual, longest) =
                    (written(service.usual_latency_ns), written(service.latency_ns));
                let problem =
                    format!("`usual_latency` ({usual}) exceeds the maximum `latency` ({longest})");
                Err(section
                    .complain("usual_latency", problem)
                    .remedy("lower `usual_latency`, or raise `latency`")
                    .into())
            }
            _ => Ok(service),
        }
    }
}

impl Default for ServiceSettings {
    fn default() -> ServiceSettings {
        Keys::defaults(ServiceSettings::read_keys)
    }
}
