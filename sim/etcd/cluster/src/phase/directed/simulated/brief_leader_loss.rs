//! Directed test: a member briefly loses its leader several times. A watch with `hasleader` must continue.
//!
//! Such a watch ends only after three consecutive polls, one election timeout apart, find no leader. Each loss here is
//! shorter than that.

use std::pin::pin;

use super::prelude::*;

/// Number of times that the member loses its leader.
const LOSSES: u64 = 4;

/// Time that must remain before the deadline once the watch has ended.
const MARGIN_NS: u64 = 10_000 * MILLISECOND;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;
    let election_ns = run.election_ns();
    let until_ns = run.now_ns() + 5 * LOSSES * election_ns;
    test.require_all()?;
    require(until_ns + MARGIN_NS <= test.deadline_ns, "20 election timeouts and 10 s to converge")?;
    let alone = test.pick(&test.members())?;
    let rest = without(&test.all(), alone);
    let incarnation = run.cluster.boot_number(alone);
    let mut beside = client.beside();
    let mut listening = pin!(beside.listen(leader_watch(alone, until_ns, test.call_ns()), |_| {}));
    for loss in 0..LOSSES {
        let is_led = tokio::select! {
            biased;
            _ = &mut listening => return require(loss > 0, "a stable leader"),
            is_led = has_stable_leader(test, client, alone) => is_led,
        };
        if !is_led {
            break;
        }
        let from_ns = run.now_ns();
        test.pause(&rest);
        let over = tokio::select! {
            biased;
            heard = &mut listening => heard.first().map(|heard| heard.over),
            () = run.sleep_ns(election_ns / 4 * 9) => None,
        };
        test.resume(&rest);
        let now_ns = run.now_ns();
        run.exempt_since(&rest, from_ns);
        // A member that finds corruption exits, which ends its watches. The `members_stay_up` check covers that
        // exit.
        if !run.is_still_running(alone, incarnation) {
            return Ok(());
        }
        if over != Some(WatchOver::Left) {
            let after_ms = (now_ns - from_ns) / MILLISECOND;
            let reason = format!(
                "{alone} ended a watch with `hasleader` only {after_ms} ms after its peers were frozen"
            );
            run.verify(checks::NO_LEADER_BRIEFLY, [alone], over.is_none(), reason);
        }
        if over.is_some() {
            return Ok(());
        }
    }
    listening.await;
    test.recover(client, test.all()).await
}

/// Waits until `member` has reported the same leader and term for two election timeouts. Returns false at the
/// deadline.
async fn has_stable_leader(test: &Test<'_>, client: &Client, member: Member) -> bool {
    let long_ns = 2 * test.run.election_ns();
    let (mut leadership, mut since_ns) = (None, 0);
    while !test.late() {
        let status = client.status(member, test.call_ns()).await.ok();
        let named = status.map(|status| (status.raft_term, status.leader));
        let named = named.filter(|(_, leader)| *leader != 0);
        let now_ns = test.run.now_ns();
        if named.is_none() || named != leadership {
            (leadership, since_ns) = (named, now_ns);
        } else if now_ns - since_ns >= long_ns {
            return true;
        }
        client.pause(RETRY_NS).await;
    }
    false
}
