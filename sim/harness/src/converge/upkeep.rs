//! What an operator does with a whole cluster in a quiet hour: no member may tell of an error, and in some runs the
//! leader hands over, or every member is defragmented, and once more.
//!
//! The second time shows whether the first one has put away all that it needed.

use super::{Attempt, MILLISECOND_NS, RETRY_NS};
use crate::client::Client;
use crate::member::Member;

/// One run in so many defragments, and one in so many hands over.
const ONE_IN: u64 = 4;

/// The rule about leaders of whole clusters.
const AT_ONCE: &str = "who leads hands over at once";

/// A leader gives a handover up after so many election timeouts.
const ELECTIONS: u64 = 2;

/// The operator's own way: a connection, the question for the heir's id, and the order to hand over.
const ROUND_TRIPS: u64 = 3;

/// An operator waits so long for a member that writes its state anew: on a slow disk that takes seconds.
const PATIENCE_NS: u64 = 30_000_000_000;

impl Attempt<'_> {
    /// Hands over or defragments in some runs. In all runs every member must tell of no error, and say that it serves.
    pub(super) async fn upkeep(&self, client: &Client, members: &[Member]) -> Result<(), String> {
        self.hand_over(client, members).await?;
        self.defragment(client, members).await?;
        for member in members {
            loop {
                let status = client.status(*member, self.call_ns()).await;
                let is_learner = status.as_ref().is_ok_and(|it| it.is_learner);
                let errors =
                    status.map_or_else(|status| status.to_string(), |it| it.errors.join(", "));
                if is_learner {
                    self.is_listed_as_learner(client, *member).await?;
                }
                if errors.is_empty() {
                    break;
                }
                if self.late() {
                    return Err(format!("{member} tells of an error in a whole cluster: {errors}"));
                }
                client.pause(RETRY_NS).await;
            }
        }
        #[cfg(madsim)]
        self.are_where_they_say(client, members).await?;
        #[cfg(madsim)]
        self.moments_without_a_leader(client, members).await;
        self.serve(client, members).await
    }

    /// A member that calls itself a learner lists itself as one. A member that starts again may be behind for a moment.
    async fn is_listed_as_learner(&self, client: &Client, member: Member) -> Result<(), String> {
        let until_ns = self.run.environment.now_ns() + self.run.plan.converge_ns;
        while self.run.environment.now_ns() < until_ns {
            let Ok(listed) = client.member_list(member, true, self.call_ns()).await else {
                return Ok(());
            };
            let Ok(status) = client.status(member, self.call_ns()).await else { return Ok(()) };
            let id = status.header.unwrap_or_default().member_id;
            let votes = listed.members.iter().any(|it| it.id == id && !it.is_learner);
            if !(votes && status.is_learner) {
                return Ok(());
            }
            client.pause(RETRY_NS).await;
        }
        Err(format!("{member} lists itself as a voter, and its status says that it is a learner"))
    }

    /// Each member is listed at the client URL that it gave at its last start.
    #[cfg(madsim)]
    async fn are_where_they_say(&self, client: &Client, members: &[Member]) -> Result<(), String> {
        for (at, member) in members.iter().zip(members.iter().rev()) {
            loop {
                let url = crate::host::client_url(*member, self.run.cluster.life(*member));
                let listed = match client.member_list(*at, true, self.call_ns()).await {
                    Ok(answer) if answer.members.iter().any(|it| it.client_urls == [&url[..]]) => {
                        break;
                    }
                    Ok(answer) => format!("{:?}", answer.members),
                    Err(status) => status.message().to_owned(),
                };
                if self.late() {
                    return Err(format!("{at} does not list {member} at {url}: {listed}"));
                }
                client.pause(RETRY_NS).await;
            }
        }
        Ok(())
    }

    fn is_in(&self, purpose: &str) -> bool {
        self.run.environment.streams.open(purpose, 0, 0).below(ONE_IN) == 0
    }

    /// Whoever leads hands over to another member, as it is told to: in a whole cluster within two election timeouts.
    async fn hand_over(&self, client: &Client, members: &[Member]) -> Result<(), String> {
        if members.len() < 2 || !self.is_in("converge hand over") {
            return Ok(());
        }
        let known = self.run.observer.leader().filter(|leader| members.contains(leader));
        let Some(leader) = known else { return Ok(()) };
        let Some(&heir) = members.iter().find(|member| **member != leader) else { return Ok(()) };
        loop {
            let from_ns = self.run.environment.now_ns();
            let order = client.hand_over(leader, heir, self.call_ns());
            let told = self.run.judge_handover(leader, heir, order).await;
            let now_ns = self.run.environment.now_ns();
            self.run.ledger.asked("handover", leader, from_ns, now_ns);
            let took_ms = (now_ns - from_ns) / MILLISECOND_NS;
            let latency = self.run.plan.network.latency;
            let way_ns = 2 * (latency.base_ns + latency.jitter_ns + latency.tail_ns);
            let owed_ms = ELECTIONS * self.run.plan.cluster.election_ms;
            self.run.looked(AT_ONCE);
            if took_ms > owed_ms + ROUND_TRIPS * way_ns / MILLISECOND_NS {
                let so = if told.is_ok() { "handed" } else { "had not handed" };
                let reason = format!("{leader} {so} over to {heir} after {took_ms} ms");
                self.run.broken(AT_ONCE, reason);
            }
            let Err(status) = told else { return Ok(()) };
            // Another may lead by now.
            if self.run.observer.leader() != Some(leader) {
                return Ok(());
            }
            if self.late() {
                let why = status.message();
                return Err(format!("{leader} does not hand over to {heir}: {why}"));
            }
            client.pause(RETRY_NS).await;
        }
    }

    /// Every member is defragmented, one after the other, twice.
    async fn defragment(&self, client: &Client, members: &[Member]) -> Result<(), String> {
        if !self.is_in("converge defragment") {
            return Ok(());
        }
        for member in members.iter().chain(members) {
            let from_ns = self.run.environment.now_ns();
            while let Err(status) = client.defragment(*member, PATIENCE_NS).await {
                if self.late() {
                    return Err(format!("{member} is not defragmented: {}", status.message()));
                }
                client.pause(RETRY_NS).await;
            }
            let now_ns = self.run.environment.now_ns();
            self.run.ledger.asked("defragmentation", *member, from_ns, now_ns);
        }
        Ok(())
    }
}
