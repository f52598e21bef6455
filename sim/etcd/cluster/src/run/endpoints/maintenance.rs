//! Maintenance calls that affect the whole cluster. They need the user's permission and are not in the history.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use mettle_checker::history::{CompactRequest, Request};
use mettle_scenarios::time::SECOND;

use super::Shared;
use crate::target::real::Allowed;

/// Pause between two calls, and the timeout of each (ns).
const PERIOD_NS: u64 = 3 * SECOND;

/// Cycles through the allowed calls. Errors are ignored, because the user's own faults can cause them.
pub(super) async fn run(run: Arc<Shared>, allowed: Vec<Allowed>) {
    let mut client = run.unrecorded();
    let members =
        run.members().cycle().flat_map(|member| std::iter::repeat_n(member, allowed.len().max(1)));
    for (call, member) in allowed.iter().cycle().zip(members) {
        client.pause(PERIOD_NS).await;
        match call {
            Allowed::Compact => {
                let revision = run.delivered.load(Ordering::Relaxed);
                let compact = Request::Compact(CompactRequest { revision, physical: false });
                client.call(member, compact, PERIOD_NS).await;
            }
            Allowed::Defragment => drop(client.defragment(member, PERIOD_NS).await),
            // Only the leader accepts `MoveLeader`, so try every other member.
            Allowed::MoveLeader => {
                for leader in run.members().filter(|other| *other != member) {
                    let _ = client.hand_over(leader, member, PERIOD_NS).await;
                }
            }
        }
    }
}
