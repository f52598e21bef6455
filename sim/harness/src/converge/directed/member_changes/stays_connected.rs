//! A member that has been connected to its peers for long enough stays so while no stream breaks: also when another
//! member begins to lead, and opens further streams.
//!
//! The question is a change that makes no sense. A member looks at its connections first, so the refusal tells.

use std::time::Duration;

use mettle_scenarios::checks;
use tonic::Code;

use super::{Asker, PATIENCE_NS, UNHEALTHY};
use crate::converge::{MILLISECOND_NS, put};
use crate::member::Member;

/// A member finds its connections too new.
const REFUSED: &str = "membership change refused for want of connections";

/// A stream between members ends.
const BREAKS: [&str; 2] = ["peer stream restarted", "peer stream silent"];

impl Asker<'_> {
    /// Asks the leader before and after a handover. Only of three members does every peer count.
    pub(super) async fn stays_connected(&self, members: &[Member]) {
        let Asker { run, client, ref before, .. } = *self;
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let latency = run.plan.network.latency;
        let is_fast = 4 * (latency.base_ns + latency.jitter_ns + latency.tail_ns) < election_ns;
        let Some(leader) = run.observer.leader().filter(|_| is_fast && members.len() == 3) else {
            return;
        };
        let Some(&heir) = members.iter().rfind(|member| **member != leader) else { return };
        let times = |probe: &str| run.observer.times_reached(probe);
        let unrest = || {
            let lives: Vec<u64> = members.iter().map(|member| run.cluster.life(*member)).collect();
            (BREAKS.map(times), lives, run.cluster.running())
        };
        let (unrest_before, leaders) = (unrest(), run.observer.leader_changes());
        // A write through each member shows that a stream from that member to the leader is alive.
        let mut writer = client.beside();
        for member in members {
            let put = put("converge.steady", format!("steady.{member}"));
            if writer.call(*member, put, run.plan.traffic.deadline_ns).await.response().is_none() {
                return;
            }
        }
        let url = &before[0].peer_urls[0];
        let first = client.member_add(leader, url, true, PATIENCE_NS).await;
        let is_steady = first.is_err_and(|status| status.code() == Code::FailedPrecondition);
        if !is_steady || run.observer.leader_changes() != leaders {
            return;
        }
        let _ = client.hand_over(leader, heir, PATIENCE_NS).await;
        // The heir's first entry arrives.
        run.sleep(Duration::from_nanos(election_ns / 4)).await;
        let refusals = times(REFUSED);
        let second = client.member_add(leader, url, true, PATIENCE_NS).await;
        if second.as_ref().is_err_and(|status| status.code() == Code::FailedPrecondition) {
            run.looked(checks::PEERS_CONNECTED);
        }
        let is_unhealthy = second.is_err_and(|status| status.message() == UNHEALTHY);
        if !is_unhealthy || times(REFUSED) == refusals {
            return;
        }
        // The sender of a broken stream may hear of the break later than the receiver.
        run.sleep(Duration::from_nanos(2 * election_ns)).await;
        if unrest() == unrest_before {
            run.looked(checks::PEERS_CONNECTED);
            let reason = format!(
                "{leader} had been connected for long enough; after a handover to {heir} it refuses \
                 a change of members for want of connections"
            );
            run.broken(checks::PEERS_CONNECTED, reason);
        }
    }
}
