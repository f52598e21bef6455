//! Checks that followers learn of a commit immediately, without waiting for the next append or heartbeat.
//!
//! Such a wait is below every latency limit that clients check, so this reads the followers' commit indexes from the
//! observer. The first prompt commit ends the check, so a correct server usually needs only one write.

use super::prelude::*;

/// A violation is reported after this many consecutive commits that no follower learns of in time.
const WRITES: u32 = 10;

/// The check is skipped above this rate of slow messages, at which `WRITES` late commits could happen by chance.
const TAIL_PERMILLE_MAX: u32 = 20;

/// Number of queued events that a member may process before the commit notice.
const EVENTS: u64 = 20;

/// Slack added to the network and event processing time.
const MARGIN_NS: u64 = 3 * MILLISECOND;

/// Interval at which the followers' commit indexes are polled.
const POLL: Duration = Duration::from_millis(1);

/// Writes sequentially at the leader until a follower learns of a commit in time.
pub(super) async fn check(run: &RunContext, client: &Client, members: &[Member]) {
    let Some(leader) = run.observer.leader() else { return };
    let latency = &run.spec.network.longest_latency();
    if latency.tail_permille > TAIL_PERMILLE_MAX {
        return;
    }
    let limit_ns =
        2 * (latency.base_ns + latency.jitter_ns) + EVENTS * run.spec.disk.event_ns + MARGIN_NS;
    let heartbeat_ns = run.spec.cluster.heartbeat_ms * MILLISECOND;
    let (changes, mut writer) = (run.observer.leader_changes(), client.beside());
    for number in 0..WRITES {
        let put = put("converge.promptly", format!("promptly.{number}"));
        let called = writer.call(leader, put, run.spec.traffic.deadline_ns).await;
        if called.response().is_none() {
            return;
        }
        let (index, answered_ns) = (run.observer.committed_by(leader), run.now_ns());
        let knows = |it: &Member| *it != leader && run.observer.committed_by(*it) >= index;
        let waited_ns = || run.now_ns() - answered_ns;
        // Write again as soon as the notice arrives. If a heartbeat carried it, the next heartbeat is then too far away
        // to make the next commit look prompt.
        while !members.iter().any(knows) && waited_ns() <= limit_ns + heartbeat_ns {
            run.sleep(POLL).await;
        }
        if waited_ns() <= limit_ns {
            return run.count_case(checks::PROMPT_COMMIT);
        }
        if run.observer.leader_changes() != changes {
            return;
        }
    }
    let reason = format!(
        "for {WRITES} consecutive writes, no follower knew of the commit {} ms after {leader} responded",
        limit_ns / MILLISECOND
    );
    run.verify(checks::PROMPT_COMMIT, [leader], false, reason);
}
