//! Nobody leads for a moment, again and again: whoever asked for a leader goes on with its watch. The watch ends when
//! three looks in a row, an election timeout apart, find no leader; a moment here is shorter than that.

use std::pin::pin;
use std::time::Duration;

use mettle_checker::history::{Blob, WatchCreateRequest};
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use crate::client::{Client, Listen, WatchOver};
use crate::converge::{Attempt, MILLISECOND_NS, RETRY_NS, Script};
use crate::member::Member;
use crate::stream::{FaultId, Stream};

const FREEZE: FaultId = FaultId(DirectedTest::BriefLeaderLoss.id());

/// So often nobody leads.
const MOMENTS: u64 = 4;

/// What comes afterwards needs so long.
const SPARED_NS: u64 = 10_000 * MILLISECOND_NS;

pub(super) struct BriefLeaderLoss;

impl Script for BriefLeaderLoss {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let until_ns = run.environment.now_ns() + 5 * MOMENTS * election_ns;
        if !attempt.has_all_members() || until_ns + SPARED_NS > attempt.deadline_ns {
            return Ok(());
        }
        let alone = members[stream.below(members.len() as u64) as usize];
        let rest: Vec<Member> = members.iter().copied().filter(|other| *other != alone).collect();
        let life = run.cluster.life(alone);
        let mut beside = client.beside();
        let mut listening = pin!(beside.listen(watch(alone, until_ns, attempt.call_ns()), |_| {}));
        for _ in 0..MOMENTS {
            let is_led = tokio::select! {
                biased;
                _ = &mut listening => return Ok(()),
                is_led = attempt.is_led_for_long(client, alone) => is_led,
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
            // A member that finds rot in its state ends, and all its watches with it. `members_stay_up` judges that end.
            if run.cluster.life(alone) != life || !run.cluster.running().contains(&alone) {
                return Ok(());
            }
            if over != Some(WatchOver::Left) {
                run.looked(checks::NO_LEADER_BRIEFLY);
            }
            let Some(over) = over else { continue };
            if over != WatchOver::Left {
                let after_ms = (now_ns - from_ns) / MILLISECOND_NS;
                let reason = format!(
                    "{alone} ended a watch that asked for a leader {after_ms} ms after the others fell silent"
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
    /// Waits until a member has named one leader of one term for two election timeouts.
    async fn is_led_for_long(&self, client: &Client, member: Member) -> bool {
        let long_ns = 2 * self.run.plan.cluster.election_ms * MILLISECOND_NS;
        let (mut office, mut since_ns) = (None, 0);
        while !self.late() {
            let status = client.status(member, self.call_ns()).await.ok();
            let named = status.map(|status| (status.raft_term, status.leader));
            let named = named.filter(|(_, leader)| *leader != 0);
            let now_ns = self.run.environment.now_ns();
            if named.is_none() || named != office {
                (office, since_ns) = (named, now_ns);
            } else if now_ns - since_ns >= long_ns {
                return true;
            }
            client.pause(RETRY_NS).await;
        }
        false
    }
}

/// A watch that is to end when nobody leads.
fn watch(member: Member, until_ns: u64, deadline_ns: u64) -> Listen {
    let request = WatchCreateRequest { key: Blob::from("converge"), ..Default::default() };
    Listen {
        member,
        requests: vec![request],
        acts: Vec::new(),
        until_ns,
        cancel: false,
        needs_leader: true,
        deadline_ns,
    }
}
