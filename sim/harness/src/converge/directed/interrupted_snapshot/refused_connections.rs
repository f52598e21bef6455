//! Nobody ends, and the connections of a snapshot fail for a moment. The sender goes on with the same snapshot.
//!
//! A sender that has to begin anew never finishes over a link that breaks often.

use std::time::Duration;

use mettle_scenarios::checks;
use mettle_scenarios::fault::Trigger;
use tokio::sync::oneshot;

use super::{ENDS, NEEDED, PATIENCE};
use crate::host::Host;
use crate::member::Member;
use crate::net::LinkFault;
use crate::observe::Happening;
use crate::run_context::RunContext;

/// The rule is broken by so many snapshots in a row: one snapshot may fail for another reason.
const SNAPSHOTS: u64 = 3;

/// New connections are refused for so long: the sender tries several.
const REFUSED: Duration = Duration::from_millis(500);

/// The two ends of a sending.
const SENT: &str = "snapshot sent";
const FAILED: &str = "consensus snapshot failed";

/// Hinders the snapshot that was just asked for, and the next ones while they fail. The last one is left alone, and
/// shows that nothing else was in the way.
pub(super) async fn hinder(run: &RunContext, leader: Member, behind: Member) {
    let failures = || run.observer.times_reached(FAILED);
    let cast = || (run.observer.leader_changes(), run.cluster.life(behind));
    let (failures_before, cast_before) = (failures(), cast());
    let (net, mut sent) = (&run.environment.net, reached(run, SENT));
    for number in 0..=SNAPSHOTS {
        if number < SNAPSHOTS {
            net.inject(ENDS, Host::Member(leader), Host::Member(behind), LinkFault::RefuseConnect);
            run.sleep(REFUSED).await;
            net.heal(ENDS);
        }
        let again = reached(run, NEEDED);
        let is_sent = tokio::select! {
            biased;
            _ = &mut sent => true,
            _ = again => false,
            () = run.sleep(PATIENCE) => return,
        };
        if !is_sent {
            continue;
        }
        if number < SNAPSHOTS {
            run.looked(checks::SNAPSHOT_RESUMES);
        }
        let have_failed = number == SNAPSHOTS && failures() >= failures_before + SNAPSHOTS;
        if have_failed && cast() == cast_before {
            run.looked(checks::SNAPSHOT_RESUMES);
            let reason = format!(
                "{SNAPSHOTS} snapshots in a row from {leader} to {behind} failed after connections \
                 were refused for a moment; the next one was left alone, and arrived"
            );
            run.broken(checks::SNAPSHOT_RESUMES, reason);
        }
        return;
    }
}

fn reached(run: &RunContext, probe: &str) -> oneshot::Receiver<()> {
    run.observer.wait_for(Happening::Trigger(Trigger::Probe(probe.to_owned())))
}
