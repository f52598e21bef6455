//! Decides which faults can be injected into real processes.

use mettle_scenarios::fault::Trigger;
use mettle_scenarios::plan::PlannedFault;

/// Returns an error with the reason if a fault cannot be injected into real processes.
pub fn can_do(planned: &PlannedFault) -> Result<(), &'static str> {
    if let Some(Trigger::Probe(_) | Trigger::State(_)) = planned.trigger() {
        return Err("real processes do not report probes or states");
    }
    planned.fault.kind().only_simulated.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use mettle_server::probe::NAMES;

    use super::*;
    use crate::planner;

    #[test]
    fn what_touches_disks_and_clocks_is_left_out() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n[traffic]\nduration = '30s'\n";
        let done = |kind: &str| {
            let text = format!("{text}[[fault]]\nkind = '{kind}'\n");
            let scenario = mettle_scenarios::parse("x", "test/x", &text, NAMES).unwrap();
            can_do(&planner::plan(&scenario, 1, &[]).faults[0]).is_ok()
        };
        for kind in ["kill", "pause", "stop", "partition", "slow_link", "reset", "loss", "abandon"]
        {
            assert!(done(kind), "{kind}");
        }
        for kind in [
            "power_loss",
            "sync_error",
            "wipe",
            "clock_step",
            "suspend",
            "corrupt_bytes",
            "reorder",
            "replace_member",
        ] {
            assert!(!done(kind), "{kind}");
        }
    }
}
