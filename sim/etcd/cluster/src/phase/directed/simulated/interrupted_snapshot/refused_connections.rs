//! Variant in which connections are briefly refused during a snapshot transfer. The sender must resume the transfer.
//!
//! A sender that starts over after each failure would never finish on a link that fails often.

use mettle_observe::wait::RunEvent;
use mettle_scenarios::fault::Trigger;
use tokio::sync::oneshot;

use super::{NEEDED, TIMEOUT};
use crate::phase::directed::simulated::prelude::*;

/// This many consecutive failed snapshots are a violation. A single one may fail for an unrelated reason.
const SNAPSHOTS: u64 = 3;

/// How long new connections are refused. This covers several attempts by the sender.
const REFUSED: Duration = Duration::from_millis(500);

/// The probes for a completed and a failed snapshot transfer.
const SENT: &str = "snapshot sent";
const FAILED: &str = "consensus snapshot failed";

/// Refuses connections during the snapshot that has just started, and during each retry as long as they fail. The
/// last snapshot is left undisturbed, to show that nothing else caused the failures.
pub(super) async fn refuse(test: &Test<'_>, leader: Member, behind: Member) {
    let run = test.run;
    let failures = || run.observer.times_reached(FAILED);
    let cast = || (run.observer.leader_changes(), run.cluster.boot_number(behind));
    let (failures_before, cast_before) = (failures(), cast());
    let (net, mut sent) = (&run.environment.net, reached(run, SENT));
    for number in 0..=SNAPSHOTS {
        if number < SNAPSHOTS {
            test.break_link(leader, behind, LinkFault::RefuseConnect);
            run.sleep(REFUSED).await;
            net.heal(test.fault);
        }
        let again = reached(run, NEEDED);
        tokio::select! {
            biased;
            _ = &mut sent => {}
            _ = again => continue,
            () = run.sleep(TIMEOUT) => return,
        }
        let has_resumed = number < SNAPSHOTS;
        if has_resumed || failures() >= failures_before + SNAPSHOTS && cast() == cast_before {
            let reason = format!(
                "{SNAPSHOTS} consecutive snapshots from {leader} to {behind} failed instead of resuming \
                 after connections were briefly refused; the next, undisturbed snapshot succeeded"
            );
            run.verify(checks::SNAPSHOT_RESUMES, [leader, behind], has_resumed, reason);
        }
        return;
    }
}

pub(super) fn reached(run: &RunContext, probe: &str) -> oneshot::Receiver<()> {
    run.observer.wait_for(RunEvent::Trigger(Trigger::Probe(probe.to_owned())))
}
