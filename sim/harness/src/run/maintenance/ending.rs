//! The end of a maintenance run. All faults are over, and each member serves or says why it does not.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use super::SECOND_NS;
use super::site::Site;
use crate::member::Member;
use crate::outcome::Convergence;

/// The fact that a server emits whenever it logs what it waits for, and what an operator can do.
const WAITS: &str = "waits";
/// A waiting member repeats its message at least this often.
const REMINDER_NS: u64 = 15 * SECOND_NS;
/// Members that were apart have met after this long.
const MEETING: Duration = Duration::from_secs(4);

impl Site {
    pub(super) async fn conclude(&mut self) -> Convergence {
        let began_ns = self.now_ns();
        self.run.observer.keep_facts();
        self.run.sleep(MEETING).await;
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
        if let Some(member) = self.owed(&silent) {
            let reason =
                format!("{member} does not serve, though no action cost the cluster its quorum");
            return Convergence::Missed { reason };
        }
        if let Some(member) = self.restored_quorum.iter().find(|it| silent.contains(it)) {
            let reason = format!("{member} does not serve, though it was restored with a quorum");
            return Convergence::Missed { reason };
        }
        if serving.is_empty() {
            self.find_way_out().await;
        }
        Convergence::Converged {
            after_ns: self.now_ns() - began_ns,
            revision: self.run.recorder.revision(),
        }
    }

    /// The members that acknowledge a write, with their cluster ids.
    async fn probe(&self, members: &[Member]) -> BTreeMap<Member, u64> {
        let write = async |member: &Member| {
            self.writes.write(&mut self.client.beside(), *member, 2 * SECOND_NS).await
        };
        let acks = join_all(members.iter().map(write)).await;
        acks.into_iter().flatten().map(|ack| (ack.member, ack.cluster)).collect()
    }

    /// A member that had to serve without help, and does not.
    fn owed(&self, silent: &[Member]) -> Option<Member> {
        // A member that joins needs all its witnesses, so one voter that never starts may hold up another.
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
            let waits = facts.iter().any(|told| {
                told.member == member
                    && told.at_ns >= since_ns
                    && matches!(told.fact, Fact::Other { what: WAITS, .. })
            });
            let refuses =
                exits.iter().any(|exit| exit.member == u32::from(member) && exit.at_ns >= since_ns);
            self.run.looked(checks::SAYS_WHY);
            if !waits && !refuses {
                self.run.broken(
                    checks::SAYS_WHY,
                    format!("{member} runs, takes no write, and does not say what it waits for"),
                );
            }
        }
    }

    /// A lone member does not serve beside a cluster of the same id that lists it, and so can reach it.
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
                    "split brain: {lone} serves alone, and {other} serves a cluster of the same id that lists it"
                );
                self.run.broken(checks::ONE_CLUSTER, reason);
            }
        }
    }

    /// Follows the manual: stops all members, and forces a new cluster on one, the most complete first. Where that is
    /// refused, it salvages a directory.
    async fn find_way_out(&mut self) {
        let mut members = self.in_service();
        members.retain(|member| !self.held_by(*member).is_empty());
        members.sort_by_cached_key(|member| std::cmp::Reverse(self.held_by(*member).len()));
        for &member in &members {
            self.run.looked(checks::RECOVERABLE);
            // A start without the flag arms it again.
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
            self.run.sleep(MEETING).await;
        }
        if self.probe(&[member]).await.is_empty() {
            self.run.broken(
                checks::RECOVERABLE,
                format!("no member serves, and {member} can be neither forced nor salvaged"),
            );
        }
    }
}
