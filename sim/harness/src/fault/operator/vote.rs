//! A new member learns first, and votes later.

use mettle_scenarios::checks;

use super::{Operator, SECOND_NS};
use crate::host::peer_url;
use crate::member::Member;

/// An operator who promotes by hand asks again after so long: the leader soon promotes by itself.
const AGAIN_NS: u64 = SECOND_NS / 5;

impl Operator<'_> {
    /// Waits until a quorum knows that the member votes, at most as long as the traffic lasts: until then the observer
    /// counts the member as absent, and the judge of the service counts a learner to no quorum.
    pub(super) async fn until_it_votes(&self, member: Member) {
        let (run, url) = (self.run, peer_url(member));
        let mut stream = run.environment.streams.open("by hand", u32::from(member).into(), 0);
        let by_hand = stream.below(2) == 0;
        for attempt in 0.. {
            if run.environment.now_ns() >= run.plan.duration_ns {
                return;
            }
            let asked_ns = run.environment.now_ns();
            let listed = self.member_at(self.helper(member, attempt), &url).await;
            let listed = listed.ok().flatten();
            let is_learner = listed.as_ref().map(|listed| listed.is_learner);
            if is_learner == Some(false) {
                run.observer.has_vote(member, true);
                run.ledger.votes(member, run.environment.now_ns());
                return;
            }
            if is_learner == Some(true) && run.environment.is_alive(member) {
                run.looked(checks::LEARNER_NOT_LEADER);
            }
            let led = run.observer.in_office().get(&member).copied();
            // A leader that was killed has left its office without a word.
            if let (Some(true), Some((term, since_ns))) = (is_learner, led)
                && since_ns < asked_ns
                && run.environment.is_alive(member)
            {
                run.broken(
                    checks::LEARNER_NOT_LEADER,
                    format!("{member} leads term {term}, and is a learner"),
                );
            }
            match listed {
                Some(learner) if by_hand => {
                    self.promote(self.helper(member, attempt), learner.id).await;
                }
                _ => self.client.pause(SECOND_NS).await,
            }
        }
    }

    /// Asks for the promotion of a learner for about a second. A yes does not name the member as a learner.
    async fn promote(&self, at: Member, id: u64) {
        let until_ns = self.run.environment.now_ns() + SECOND_NS;
        while self.run.environment.now_ns() < until_ns.min(self.run.plan.duration_ns) {
            if let Ok(members) = self.client.member_promote(at, id, SECOND_NS).await {
                self.run.looked(checks::PROMOTED);
                if members.iter().any(|member| member.id == id && member.is_learner) {
                    let reason = format!("{at} promoted {id:016x}, and answered with {members:?}");
                    self.run.broken(checks::PROMOTED, reason);
                }
                return;
            }
            self.client.pause(AGAIN_NS).await;
        }
    }
}
