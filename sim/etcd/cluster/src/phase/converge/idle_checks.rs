//! Checks that idle members free the resources of finished work and seal their WALs.

use futures_util::future::join;
use mettle_observe::check::IdlePeriod;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::member::Member;

use crate::context::RunContext;
use crate::phase::attempt::RETRY_NS;

/// Time allowed after the idle period to free everything, since a member must first notice that a client disconnected.
const TIMEOUT_NS: u64 = 2_000 * MILLISECOND;

/// Delay from the start of the idle period to the first WAL inspection. Most WALs are sealed by then.
const FIRST_INSPECTION_NS: u64 = 800 * MILLISECOND;

/// A WAL counts as idle after this long without a write.
const IDLE_NS: u64 = 1_100 * MILLISECOND;

/// Samples the members' resource usage during the idle period, and checks for leaks afterwards. `listening` lasts for
/// that period, and returns the member of each watcher that it closed.
pub(super) async fn look(
    run: &RunContext,
    members: &[Member],
    listening: impl Future<Output = Vec<Member>>,
) {
    if !run.capabilities().reports_events {
        return drop(listening.await);
    }
    run.observer.ask_what_is_left();
    let (gone, ()) = join(listening, inspect_wals(run, members)).await;
    let left_ns = run.now_ns();
    let period = |member: Member| IdlePeriod {
        closed_watchers: gone.iter().filter(|left| **left == member).count(),
        new_watchers: run.recorder.watchers_since(member, left_ns - RETRY_NS),
        lacks_peers: run.model().members().len() < run.model().peer_urls().len()
            || !run.cluster.gone().is_empty(),
    };
    while let Some(found) = members.iter().find_map(|it| run.observer.unsettled(*it, period(*it))) {
        if run.now_ns() >= left_ns + TIMEOUT_NS {
            return run.violate(found.rule, found.members, found.reason);
        }
        run.sleep_ns(RETRY_NS / 2).await;
    }
}

/// Inspects the WALs twice. A WAL that was not written in between must be sealed.
async fn inspect_wals(run: &RunContext, members: &[Member]) {
    for wait_ns in [FIRST_INSPECTION_NS, IDLE_NS] {
        run.sleep_ns(wait_ns).await;
        run.observer.look_at_tails(members);
    }
}
