//! While the cluster is left alone, members give back what they hold for work that is over, and seal their logs.

use std::time::Duration;

use futures_util::future::join;
use mettle_scenarios::checks;

use super::{MILLISECOND_NS, RETRY_NS};
use crate::member::Member;
use crate::observe::Left;
use crate::run_context::RunContext;

/// How long it may take after the quiet time until all is given back: a client that left has to be noticed.
const PATIENCE_NS: u64 = 2_000 * MILLISECOND_NS;

/// From the begin of the quiet time to the first look at the logs: by then most have been sealed.
const FIRST_LOOK_NS: u64 = 800 * MILLISECOND_NS;

/// A log that was not written to for so long is idle.
const IDLE_NS: u64 = 1_100 * MILLISECOND_NS;

/// Asks the members what they hold, from now until the quiet time is over. `listening` lasts as long, and answers
/// whose watchers have left then.
pub(super) async fn look(
    run: &RunContext,
    members: &[Member],
    listening: impl Future<Output = Vec<Member>>,
) {
    run.observer.ask_what_is_left();
    let (gone, ()) = join(listening, look_at_logs(run, members)).await;
    let left_ns = run.environment.now_ns();
    let of = |member: Member| Left {
        watchers: gone.iter().filter(|left| **left == member).count(),
        newcomers: run.recorder.watchers_since(member, left_ns - RETRY_NS),
        lacks_peers: members.len() < run.plan.members as usize,
    };
    if !members.is_empty() {
        run.looked(checks::NOTHING_LEFT);
    }
    loop {
        let leftovers = run.observer.leftovers();
        let mut left = members.iter().filter_map(|member| leftovers.of(*member, of(*member)));
        let Some(reason) = left.next() else { return };
        if run.environment.now_ns() >= left_ns + PATIENCE_NS {
            return run.broken(checks::NOTHING_LEFT, reason);
        }
        run.sleep(Duration::from_nanos(RETRY_NS / 2)).await;
    }
}

/// Looks at the logs twice: the second time whoever was not written to since is to be sealed.
async fn look_at_logs(run: &RunContext, members: &[Member]) {
    for wait_ns in [FIRST_LOOK_NS, IDLE_NS] {
        run.sleep(Duration::from_nanos(wait_ns)).await;
        run.observer.look_at_tails(members);
    }
}
