//! Decides which faults can be injected into real processes.

use mettle_scenarios::fault::Trigger;
use mettle_scenarios::plan::PlannedFault;

/// Returns an error with the reason if a fault cannot be injected into real processes.
pub fn can_inject(planned: &PlannedFault) -> Result<(), &'static str> {
    if let Some(Trigger::Probe(_) | Trigger::State(_)) = planned.trigger() {
        return Err("real processes do not report probes or states");
    }
    planned.fault.kind().only_simulated.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::test_plan;

    #[test]
    fn what_touches_disks_and_clocks_is_left_out() {
        let done = |kind: &str| {
            let plan =
                test_plan(&format!("[traffic]\nduration = '30s'\n[[fault]]\nkind = '{kind}'"));
            can_inject(&plan.faults[0]).is_ok()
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
