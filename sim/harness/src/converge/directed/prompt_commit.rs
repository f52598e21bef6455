//! Followers hear of a commit at once, and do not wait for the next append or heartbeat.
//!
//! Such a wait is shorter than any latency that clients are promised, so the observer is asked what followers know.
//! One prompt commit ends the trial: a correct server pays with one write.

use std::time::Duration;

use mettle_scenarios::checks;

use crate::client::Client;
use crate::converge::{MILLISECOND_NS, put};
use crate::member::Member;
use crate::run_context::RunContext;

/// The rule is broken when no follower hears in time of so many commits in a row.
const WRITES: u32 = 10;

/// With a greater chance in 1000 of a slow message, so many in a row could be bad luck.
const TAIL_PERMILLE_MAX: u32 = 20;

/// A member may work off so many events before the news.
const EVENTS: u64 = 20;

/// Granted beside the time of network and events.
const SPARED_NS: u64 = 3 * MILLISECOND_NS;

/// Between two looks at what followers know.
const LOOK: Duration = Duration::from_millis(1);

/// Writes at the leader, one write at a time, until a follower hears of a commit in time.
pub(super) async fn hear(run: &RunContext, client: &Client, members: &[Member]) {
    let Some(leader) = run.observer.leader() else { return };
    let latency = &run.plan.network.latency;
    if latency.tail_permille > TAIL_PERMILLE_MAX {
        return;
    }
    let owed_ns =
        2 * (latency.base_ns + latency.jitter_ns) + EVENTS * run.plan.disk.event_ns + SPARED_NS;
    let heartbeat_ns = run.plan.cluster.heartbeat_ms * MILLISECOND_NS;
    let (changes, mut writer) = (run.observer.leader_changes(), client.beside());
    for number in 0..WRITES {
        let put = put("converge.promptly", format!("promptly.{number}"));
        let called = writer.call(leader, put, run.plan.traffic.deadline_ns).await;
        if called.response().is_none() {
            return;
        }
        let (index, answered_ns) = (run.observer.committed_by(leader), run.environment.now_ns());
        let knows = |it: &Member| *it != leader && run.observer.committed_by(*it) >= index;
        let waited_ns = || run.environment.now_ns() - answered_ns;
        // The next write follows the news at once, so a heartbeat that brought the news is far from the next commit.
        while !members.iter().any(knows) && waited_ns() <= owed_ns + heartbeat_ns {
            run.sleep(LOOK).await;
        }
        if waited_ns() <= owed_ns {
            return run.looked(checks::PROMPT_COMMIT);
        }
        if run.observer.leader_changes() != changes {
            return;
        }
    }
    run.looked(checks::PROMPT_COMMIT);
    let reason = format!(
        "{leader} answered {WRITES} writes in a row, and each time no follower knew of the commit {} ms later",
        owed_ns / MILLISECOND_NS
    );
    run.broken(checks::PROMPT_COMMIT, reason);
}
