//! Directed test: a member briefly loses its leader several times. A watch with `hasleader` must continue.
//!
//! Such a watch ends only after three consecutive polls, one election timeout apart, find no leader. Each loss here is
//! shorter than that.

use std::pin::pin;
use std::time::Duration;

use mettle_checker::history::{Blob, WatchCreateRequest};
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use crate::client::{Client, WatchOver, WatchSession};
use crate::converge::{Attempt, MILLISECOND_NS, RETRY_NS, Script};
use crate::member::Member;
use crate::stream::{FaultId, Stream};

const FREEZE: FaultId = FaultId(DirectedTest::BriefLeaderLoss.id());

/// Number of times that the member loses its leader.
const LOSSES: u64 = 4;

/// Time that must remain before the deadline once the watch has ended.
const MARGIN_NS: u64 = 10_000 * MILLISECOND_NS;

pub(super) struct BriefLeaderLoss;

impl Script for BriefLeaderLoss {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let until_ns = run.environment.now_ns() + 5 * LOSSES * election_ns;
        if !attempt.has_all_members() || until_ns + MARGIN_NS > attempt.deadline_ns {
            return Ok(());
        }
        let alone = members[stream.below(members.len() as u64) as usize];
        let rest: Vec<Member> = members.iter().copied().filter(|other| *other != alone).collect();
        let incarnation = run.cluster.life(alone);
        let mut beside = client.beside();
        let mut listening = pin!(beside.listen(watch(alone, until_ns, attempt.call_ns()), |_| {}));
        for _ in 0..LOSSES {
            let is_led = tokio::select! {
                biased;
                _ = &mut listening => return Ok(()),
                is_led = attempt.has_stable_leader(client, alone) => is_led,
            };
            if !is_led {
                break;
            }
            let from_ns = run.environment.now_ns();
            for member in &rest {
                let _ = run.cluster.pause(*member, FREEZE);
            }
            let over = tokio::select! {
                biased;
                heard = &mut listening => heard.first().map(|heard| heard.over),
                () = run.sleep(Duration::from_nanos(election_ns / 4 * 9)) => None,
            };
            for member in &rest {
                run.cluster.resume(*member, FREEZE);
            }
            let now_ns = run.environment.now_ns();
            run.exempt_since(&rest, from_ns);
            // A member that finds corruption exits, which ends its watches. The `members_stay_up` check covers that
            // exit.
            if run.cluster.life(alone) != incarnation || !run.cluster.running().contains(&alone) {
                return Ok(());
            }
            if over != Some(WatchOver::Left) {
                run.looked(checks::NO_LEADER_BRIEFLY);
            }
            let Some(over) = over else { continue };
            if over != WatchOver::Left {
                let after_ms = (now_ns - from_ns) / MILLISECOND_NS;
                let reason = format!(
                    "{alone} ended a watch with `hasleader` only {after_ms} ms after its peers were frozen"
                );
                run.broken(checks::NO_LEADER_BRIEFLY, reason);
            }
            return Ok(());
        }
        listening.await;
        attempt.recover(client, members.clone()).await
    }
}

impl Attempt<'_> {
    /// Waits until `member` has reported the same leader and term for two election timeouts. Returns false at the
    /// deadline.
    async fn has_stable_leader(&self, client: &Client, member: Member) -> bool {
        let long_ns = 2 * self.run.plan.cluster.election_ms * MILLISECOND_NS;
        let (mut leadership, mut since_ns) = (None, 0);
        while !self.late() {
            let status = client.status(member, self.call_ns()).await.ok();
            let named = status.map(|status| (status.raft_term, status.leader));
            let named = named.filter(|(_, leader)| *leader != 0);
            let now_ns = self.run.environment.now_ns();
            if named.is_none() || named != leadership {
                (leadership, since_ns) = (named, now_ns);
            } else if now_ns - since_ns >= long_ns {
                return true;
            }
            client.pause(RETRY_NS).await;
        }
        false
    }
}

/// Builds a watch with `hasleader`, which the member ends if it has no leader.
fn watch(member: Member, until_ns: u64, deadline_ns: u64) -> WatchSession {
    let request = WatchCreateRequest { key: Blob::from("converge"), ..Default::default() };
    WatchSession {
        member,
        requests: vec![request],
        acts: Vec::new(),
        until_ns,
        cancel: false,
        needs_leader: true,
        deadline_ns,
    }
}
