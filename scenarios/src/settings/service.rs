//! `[service]`: how well a cluster has to serve where nothing is wrong, and how soon after a fault.

use serde::{Deserialize, Serialize};

use crate::error::LoadError;
use crate::reader::Keys;
use crate::time::{MILLISECOND, SECOND, written};

/// No scenario lets a write wait longer after an election (ns).
const MOST_PENDING_NS: u64 = SECOND;

/// What is asked of the service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceSettings {
    /// The longest time to an answer where nothing is wrong (ns).
    pub latency_ns: u64,
    /// The time within which nine calls of ten are answered there (ns).
    pub usual_latency_ns: u64,
    /// Election timeouts from the moment that a quorum can talk to the first write that succeeds.
    pub recovery: u64,
    /// From an election to the answer to a write that waited for it (ns).
    pub pending_ns: u64,
    /// Changes of leader that a fault may cause when it comes and when it goes, together.
    pub changes_per_fault: u64,
    /// While faults hold, one more change of leader is granted for each such time (ns).
    pub change_every_ns: u64,
    /// Whether a run may put the cluster to further trials after the last fault, such as a handover that fails.
    pub trials: bool,
}

impl ServiceSettings {
    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<ServiceSettings, LoadError> {
        let service = ServiceSettings {
            latency_ns: keys.time_above_zero("latency", SECOND)?,
            usual_latency_ns: keys.time_above_zero("usual_latency", 250 * MILLISECOND)?,
            recovery: keys.number("recovery", 1..=100, 5)?,
            pending_ns: keys.time_above_zero("pending", SECOND)?,
            changes_per_fault: keys.number("changes_per_fault", 1..=100, 2)?,
            change_every_ns: keys.time_above_zero("change_every", 2 * SECOND)?,
            trials: keys.flag("trials", true)?,
        };
        match keys.written() {
            Some(section) if service.pending_ns > MOST_PENDING_NS => Err(section
                .complain("pending", "`pending` is above 1s, and this bound is never raised")
                .remedy("write 1s or less, and make the server answer in time")
                .into()),
            Some(section)
                if section.has("usual_latency")
                    && service.usual_latency_ns > service.latency_ns =>
            {
                let (usual, longest) =
                    (written(service.usual_latency_ns), written(service.latency_ns));
                let problem =
                    format!("`usual_latency` is {usual}, and no answer may take above {longest}");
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
        Keys::usual(ServiceSettings::read)
    }
}
