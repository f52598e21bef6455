//! The final checks of a maintenance run. After all faults, each member must serve or log why it cannot.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use super::SECOND_NS;
use super::site::Site;
use crate::member::Member;
use crate::outcome::Convergence;

/// The hook event that the server emits whenever it logs why it is waiting (`server/src/node/wait_reasons.rs`).
const WAITS: &str = "waits";
/// A waiting member repeats its log message at least this often (ns).
const REMINDER_NS: u64 = 15 * SECOND_NS;
/// Time allowed for separated members to reconnect.
const RECONNECT_TIME: Duration = Duration::from_secs(4);

impl Site {
    pub(super) async fn conclude(&mut self) -> Convergence {
        let began_ns = self.now_ns();
        self.run.observer.keep_facts();
        self.run.sleep(RECONNECT_TIME).await;
        let members = self.in_service();
        let mut serving = self.probe(&members).await;
        while serving.len() < members.len()
            && self.now_ns() < began_ns + self.run.plan.converge_ns.max(REMINDER_NS)
        {
            self.run.sleep(Duration::from_secs(2)).await;
            serving = self.probe(&members).await;
        }
        self.check_copies();
        self.check_one_cluster(&serving).await;
        let silent: Vec<_> =
            members.into_iter().filter(|member| !serving.contains_key(member)).collect();
        self.check_explained(&silent);
        if let Some(member) = self.required_to_serve(&silent) {
            let reason = format!(
                "{member} does not serve writes, although no operator action cost the cluster its quorum"
            );
            return Convergence::Missed { reason };
        }
        if let Some(member) = self.restored_quorum.iter().find(|it| silent.contains(it)) {
            let reason =
                format!("{member} does not serve writes, although it is in a restored quorum");
            return Convergence::Missed { reason };
        }
        if serving.is_empty() {
            self.check_recoverable().await;
        }
        Convergence::Converged {
            after_ns: self.now_ns() - began_ns,
            revision: self.run.recorder.revision(),
        }
    }

    /// Sends a write to each member. Returns those that acknowledge it, with their cluster ids.
    async fn probe(&self, members: &[Member]) -> BTreeMap<Member, u64> {
        let write = async |member: &Member| {
            self.writes.write(&mut self.client.beside(), *member, 2 * SECOND_NS).await
        };
        let acks = join_all(members.iter().map(write)).await;
        acks.into_iter().flatten().map(|ack| (ack.member, ack.cluster)).collect()
    }

    /// Returns a member of `silent` that should be serving without operator help, if there is one.
    fn required_to_serve(&self, silent: &[Member]) -> Option<Member> {
        // A joining member waits for enough of its peers, so a voter that never starts can block it.
        let is_absent = |(member, listed): (&Member, &super::site::Listed)| {
            !listed.is_learner && !self.machines[member].is_enabled
        };
        let is_owed = self.is_sound && !self.roster.iter().any(is_absent);
        silent.iter().copied().find(|member| is_owed && self.roster.contains_key(member))
    }

    fn check_explained(&self, silent: &[Member]) {
        let since_ns = self.now_ns().saturating_sub(REMINDER_NS);
        let (facts, exits) = (self.run.observer.take_facts(), self.run.cluster.exits());
        for &member in silent {
            let waits = facts.iter().any(|event| {
                event.member == member
                    && event.at_ns >= since_ns
                    && matches!(event.fact, Fact::Other { what: WAITS, .. })
            });
            let refuses =
                exits.iter().any(|exit| exit.member == u32::from(member) && exit.at_ns >= since_ns);
            self.run.looked(checks::SAYS_WHY);
            if !waits && !refuses {
                self.run.broken(
                    checks::SAYS_WHY,
                    format!("{member} is running but accepts no writes, and has not logged why"),
                );
            }
        }
    }

    /// Checks that no member serves as a single-member cluster while a cluster with the same id lists it.
    async fn check_one_cluster(&self, serving: &BTreeMap<Member, u64>) {
        let mut lists = BTreeMap::new();
        for &member in serving.keys() {
            lists.extend(self.list_at(member).await.map(|listed| (member, listed)));
        }
        for (lone, _) in lists.iter().filter(|(_, listed)| listed.len() == 1) {
            let url = &self.machines[lone].flags.peer_url;
            let rival = lists.iter().find(|(other, listed)| {
                *other != lone
                    && serving[other] == serving[lone]
                    && listed.iter().any(|(_, it)| it.url == *url)
            });
            self.run.looked(checks::ONE_CLUSTER);
            if let Some((other, _)) = rival {
                let reason = format!(
                    "{lone} serves as a single-member cluster, while {other} serves a cluster with the same id that \
                     lists {lone} as a member"
                );
                self.run.broken(checks::ONE_CLUSTER, reason);
            }
        }
    }

    /// Follows the documented disaster recovery: stops all members and tries `--force-new-cluster` on each, starting
    /// with the one that holds the most writes. If every attempt fails, salvages that member's directory.
    async fn check_recoverable(&mut self) {
        let mut members = self.in_service();
        members.retain(|member| !self.held_by(*member).is_empty());
        members.sort_by_cached_key(|member| std::cmp::Reverse(self.held_by(*member).len()));
        for &member in &members {
            self.run.looked(checks::RECOVERABLE);
            // `--force-new-cluster` takes effect again only after a start without it.
            self.kill(&self.in_service());
            self.machine(member).flags.force = false;
            self.start(&[member]);
            self.run.sleep(Duration::from_secs(1)).await;
            if self.force(member, false, true).await {
                return;
            }
        }
        let Some(&member) = members.first() else { return };
        self.kill(&self.in_service());
        if self.salvage(member).await {
            self.run.sleep(RECONNECT_TIME).await;
        }
        if self.probe(&[member]).await.is_empty() {
            self.run.broken(
                checks::RECOVERABLE,
                format!("no member serves, and neither --force-new-cluster nor --salvage recovers {member}"),
            );
        }
    }
}
