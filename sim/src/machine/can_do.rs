//! Which faults a real machine can do to real processes.

use mettle_scenarios::fault::{Fault, LinkFault, OperatorAct, ProcessFault, Trigger};
use mettle_scenarios::plan::PlannedFault;

/// Whether a fault can be done to real processes; otherwise why not.
pub fn can_do(planned: &PlannedFault) -> Result<(), &'static str> {
    if let Some(Trigger::Probe(_)) = planned.trigger() {
        return Err("real processes tell nobody of their probes");
    }
    match &planned.fault {
        Fault::Process(
            ProcessFault::PowerLoss { .. }
            | ProcessFault::PowerLossMany { .. }
            | ProcessFault::LostUnsynced
            | ProcessFault::TornWrite
            | ProcessFault::LostRename,
        ) => Err("the machine keeps its power, and what was not synced"),
        Fault::Process(ProcessFault::CrashAt { .. }) => {
            Err("real processes tell nobody of their probes")
        }
        Fault::Disk(_)
        | Fault::Image(_)
        | Fault::Operator(
            OperatorAct::ReplaceMember | OperatorAct::RetireMember | OperatorAct::SnapshotRestore,
        ) => Err("the disk is the machine's own"),
        Fault::Operator(OperatorAct::MoveMember) => Err("a proxy stands at the member's port"),
        Fault::Clock(_) => Err("the clock is the machine's own"),
        Fault::Link(LinkFault::CorruptBytes { .. }) => {
            Err("the kernel's checksums let none through")
        }
        Fault::Link(LinkFault::Duplicate { .. } | LinkFault::Reorder { .. }) => {
            Err("a proxy sees bytes, not messages")
        }
        Fault::Process(_)
        | Fault::Network(_)
        | Fault::Cut(_)
        | Fault::Link(_)
        | Fault::Client(_)
        | Fault::Operator(_) => Ok(()),
    }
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
            "corrupt_bytes",
            "reorder",
            "replace_member",
        ] {
            assert!(!done(kind), "{kind}");
        }
    }
}
