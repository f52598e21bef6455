//! Finds the point at which a replay must stop to show the state just before a violation.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use mettle_scenarios::time::SECOND;
use serde::Deserialize;

use crate::error::HarnessError;
use mettle_world::trace::Stop;

/// Events less than this far apart count as one simulation step (ns).
const STEP_NS: u64 = 20_000;

/// The only field of a trace line that is needed here.
#[derive(Deserialize)]
struct Event {
    at_ns: u64,
}

/// Returns a stop after the last event of the step that precedes `at_ns`. Very long traces are truncated; if the trace
/// does not reach `at_ns`, returns a stop by time instead.
pub(super) fn before(trace: &Path, at_ns: u64) -> Result<Stop, HarnessError> {
    let is_recorded = |times: &[u64]| times.last().is_some_and(|last| at_ns - last < SECOND);
    let times = times(trace, at_ns)?;
    let stop = if is_recorded(&times) {
        Stop::After(step_before(&times, at_ns))
    } else {
        Stop::At(at_ns.saturating_sub(STEP_NS))
    };
    Ok(stop)
}

fn step_before(times: &[u64], at_ns: u64) -> u64 {
    let mut later_ns = at_ns;
    let mut left = times.len();
    while let Some(time) = left.checked_sub(1).map(|last| times[last]) {
        if later_ns - time >= STEP_NS {
            break;
        }
        (later_ns, left) = (time, left - 1);
    }
    left.max(1) as u64
}

/// Reads the times of all trace events up to `until_ns`.
fn times(trace: &Path, until_ns: u64) -> Result<Vec<u64>, HarnessError> {
    let wrong = |cause| HarnessError::NoReport { path: trace.to_owned(), cause };
    let mut times = Vec::new();
    for line in BufReader::new(File::open(trace).map_err(wrong)?).lines() {
        let Event { at_ns } =
            serde_json::from_str(&line.map_err(wrong)?).map_err(|cause| wrong(cause.into()))?;
        if at_ns > until_ns {
            break;
        }
        times.push(at_ns);
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stop_precedes_the_step_of_the_violation() {
        let times = [1_000, 500_000, 900_000, 905_000, 910_000];
        assert_eq!(step_before(&times, 915_000), 2);
        assert_eq!(step_before(&times, 950_000), 5);
        assert_eq!(step_before(&times[..1], 1_500), 1, "there is nothing before the first event");
    }
}
