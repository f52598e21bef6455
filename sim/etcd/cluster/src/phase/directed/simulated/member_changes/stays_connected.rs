//! Checks that a leadership transfer does not reset how long a member considers its peers to have been connected.
//!
//! The new leader opens more streams, but none breaks. To test this, an invalid membership change is requested. A
//! member checks its connections before it validates a change, so the error shows whether it considers them too recent.

use tonic::Code;

use super::{Requester, UNHEALTHY};
use crate::phase::directed::simulated::prelude::*;

/// The probe for a membership change that is rejected because the connections are too recent.
const REFUSED: &str = "membership change refused, too few peers connected";

/// The probes for the end of a peer stream.
const BREAKS: [&str; 2] = ["peer stream restarted", "peer stream silent"];

impl Requester<'_> {
    /// Sends the request to the leader before and after a transfer. Needs three voters, so that every connection
    /// matters.
    pub(super) async fn stays_connected(&self, test: &Test<'_>) {
        let Requester { run, client, ref before, .. } = *self;
        let election_ns = run.election_ns();
        let (members, is_fast) =
            (&test.with_role(Role::Data), 4 * run.worst_latency_ns() < election_ns);
        let Some(leader) = test.leader().ok().filter(|_| is_fast && test.voters().len() == 3)
        else {
            return;
        };
        let Some(&successor) = members.iter().rfind(|member| **member != leader) else { return };
        let times = |probe: &str| run.observer.times_reached(probe);
        let unrest = || {
            let incarnations: Vec<_> =
                test.all().iter().map(|it| run.cluster.boot_number(*it)).collect();
            (BREAKS.map(times), incarnations, run.cluster.running())
        };
        let (unrest_before, leaders) = (unrest(), run.observer.leader_changes());
        // A write through each member shows that a stream from that member to the leader is alive.
        let mut writer = client.beside();
        for member in members {
            let put = put("converge.steady", format!("steady.{member}"));
            if writer.call(*member, put, run.spec.traffic.deadline_ns).await.response().is_none() {
                return;
            }
        }
        let url = &before[0].peer_urls[0];
        let first = client.member_add(leader, url, true, TIMEOUT_NS).await;
        let is_steady = first.is_err_and(|status| status.code() == Code::FailedPrecondition);
        if !is_steady || run.observer.leader_changes() != leaders {
            return;
        }
        let _ = client.hand_over(leader, successor, TIMEOUT_NS).await;
        // Wait for the new leader's first entry to arrive.
        run.sleep_ns(election_ns / 4).await;
        let refusals = times(REFUSED);
        let second = client.member_add(leader, url, true, TIMEOUT_NS).await;
        if second.as_ref().is_err_and(|status| status.code() == Code::FailedPrecondition) {
            run.count_case(checks::PEERS_CONNECTED);
        }
        let is_unhealthy = second.is_err_and(|status| status.message() == UNHEALTHY);
        if !is_unhealthy || times(REFUSED) == refusals {
            return;
        }
        // The sender of a broken stream may notice the break later than the receiver.
        run.sleep_ns(2 * election_ns).await;
        if unrest() == unrest_before {
            let reason = format!(
                "after transferring leadership to {successor}, {leader} rejected a membership change because its \
                 peer connections were too recent, although no stream broke"
            );
            run.verify(checks::PEERS_CONNECTED, [successor, leader], false, reason);
        }
    }
}
