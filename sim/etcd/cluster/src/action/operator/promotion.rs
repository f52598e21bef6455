//! Waits for a new learner to become a voter, and checks its promotion.

use mettle_observe::model::Impairment;
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::Operator;
use super::change::{Accepted, Change};
use crate::show::Show as _;

/// Retry interval for a manual promotion (ns). It is short because the leader soon promotes the learner automatically.
const RETRY_NS: u64 = SECOND / 5;

impl Operator {
    /// Waits until the member is listed as a voter, or the workload ends. Until then, neither the observer nor the
    /// availability checks count the member towards a quorum.
    pub(super) async fn until_it_votes(&self, member: Member) {
        let run = &self.run;
        let mut stream = run.environment.streams.open("by hand", u32::from(member).into(), 0);
        let is_manual = stream.below(2) == 0 || !self.run.capabilities().promotes_learners;
        for attempt in (0..).take_while(|_| run.now_ns() < self.gives_up_ns()) {
            self.start_given_up();
            let sent_ns = run.now_ns();
            let listed = self.member_at(self.receiver(member, attempt), member).await;
            let (listed, now_ns) = (listed.ok().flatten(), run.now_ns());
            // The list may show the voter that another replacement is removing. That one waits for the new member.
            if run.model().is_impaired(member, &[Impairment::ChangingMembership], now_ns) {
                return;
            }
            if listed.as_ref().is_some_and(|it| !it.is_learner) {
                run.observer.has_vote(member, true);
                return run.ledger.votes(member, now_ns);
            }
            // A killed leader never reports that it stepped down, so require a live process.
            if listed.is_some() && run.environment.is_alive(member) {
                run.count_case(checks::LEARNER_NOT_LEADER);
                let led = run.observer.in_office().get(&member).copied();
                if let Some((term, _)) = led.filter(|(_, since_ns)| *since_ns < sent_ns) {
                    let reason = format!(
                        "{member} is the leader of term {term}, but is listed as a learner"
                    );
                    run.violate(checks::LEARNER_NOT_LEADER, [member], reason);
                }
            }
            match listed {
                Some(learner) if is_manual => {
                    self.promote(self.receiver(member, attempt), member, learner.id).await;
                }
                _ => self.client.pause(SECOND).await,
            }
        }
    }

    /// Tries to promote the member on a machine for as long as it is a learner.
    pub(super) async fn keep_promoting(&self, member: Member) {
        for attempt in 0.. {
            self.client.pause(RETRY_NS).await;
            let at = self.receiver(member, attempt);
            match self.member_at(at, member).await {
                Ok(Some(listed)) if listed.is_learner => self.promote(at, member, listed.id).await,
                Ok(_) => return,
                Err(_) => {}
            }
        }
    }

    fn gives_up_ns(&self) -> u64 {
        self.run.spec.duration_ns
            + if self.run.capabilities().promotes_learners { 0 } else { self.run.spec.converge_ns }
    }

    /// Retries `MemberPromote` for about a second. A successful response must not list the member as a learner.
    async fn promote(&self, at: Member, member: Member, id: u64) {
        let until_ns = self.run.now_ns() + SECOND;
        while self.run.now_ns() < until_ns.min(self.gives_up_ns()) {
            let result = self.request(at, Change::Promote, (member, id), SECOND).await;
            if let Ok(Accepted { members, .. }) = result {
                let is_learner = members.iter().any(|member| member.id == id && member.is_learner);
                let reason = format!(
                    "{at} promoted {id:016x}, but its response still lists a learner: {}",
                    members.show()
                );
                return self.run.verify(checks::PROMOTED, [at], !is_learner, reason);
            }
            self.client.pause(RETRY_NS).await;
        }
    }
}
