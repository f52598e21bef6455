//! Serves keep-alive and time-to-live requests, after a quorum has confirmed the leader.

use std::collections::BTreeSet;

use super::deadlines::Deadline;
use super::tracking::seconds;
use super::{Lessor, LessorMessage, LessorRequest};
use crate::command::{LeaseNote, LeaseVersion};
use crate::mvcc::Lease;
use crate::peer::LeaseTime;
use crate::planted;

impl Lessor {
    pub(super) fn handle_messages(&mut self, messages: Vec<LessorMessage>) {
        let mut asks = Vec::new();
        for message in messages {
            match message {
                LessorMessage::Granted(id) => self.begin_time(id),
                LessorMessage::Asked(ask) => asks.push(ask),
            }
        }
        if !asks.is_empty() {
            self.confirm(asks);
        }
    }

    /// Starts a `ReadIndex` round to confirm leadership before `asks` are served.
    pub(super) fn confirm(&mut self, asks: Vec<LessorRequest>) {
        self.renewed.extend(asks.iter().filter(|ask| ask.renews).map(|ask| ask.id));
        if planted!("renewal_without_quorum") && self.trusts_last_round() {
            self.confirmed.push(Box::pin(std::future::ready((true, asks))));
            return;
        }
        if planted!("renewal_before_apply") {
            self.confirmed.push(Box::pin(std::future::ready((true, asks))));
            return;
        }
        let node = self.node.clone();
        self.confirmed.push(Box::pin(async move { (node.read_index().await.is_ok(), asks) }));
    }

    /// Only for planted bug M69. Assumes that no follower campaigns within a tenth of an election timeout after a
    /// `ReadIndex` round. That is unsafe, because the leader's clock may have been paused.
    fn trusts_last_round(&mut self) -> bool {
        let (now, (began, is_answered)) = (self.node.platform().clock.now(), self.last_round);
        let is_recent = is_answered && now < began + self.node.config().election_timeout / 10;
        if !is_recent {
            self.last_round = (now, false);
        }
        is_recent && self.node.store().applied().index >= self.node.status().commit_index
    }

    /// Serves `asks` if this member is still the leader, and drops them otherwise.
    pub(super) fn answer(&mut self, asks: Vec<LessorRequest>) {
        if !self.is_active_leader() {
            return;
        }
        let (now, store) = (self.node.platform().clock.now(), self.node.store());
        let extension = self.node.config().election_timeout;
        let mut outlived = Vec::new();
        for ask in asks {
            let lease = store.lease(ask.id);
            let is_noted = lease.is_some_and(|lease| lease.remaining != 0);
            if ask.renews && lease.is_some() && (is_noted || self.unsure.contains_key(&ask.id)) {
                if planted!("renewal_uses_stale_lease") {
                    self.looked_up.extend(lease.map(|lease| (ask.id, lease)));
                }
                outlived.push(ask);
                continue;
            }
            let lease = if planted!("renewal_uses_stale_lease") {
                ask.renews.then(|| self.looked_up.remove(&ask.id)).flatten().or(lease)
            } else {
                lease
            };
            let time = lease.map(|Lease { ttl, granted, .. }| {
                let known =
                    self.deadlines.get(ask.id).filter(|end| !ask.renews && end.granted == granted);
                let end = known.unwrap_or(Deadline { granted, at: now + seconds(ttl) });
                self.deadlines.set(ask.id, end);
                self.node.metrics().leases_renewed.add(u64::from(ask.renews));
                // Report no more than a new leader would grant.
                let most = seconds(ttl) + extension;
                let left = end.at.saturating_duration_since(now).min(most);
                LeaseTime { granted: ttl, left }
            });
            let _ = ask.reply.send(time);
        }
        if !outlived.is_empty() {
            self.invalidate(outlived);
        }
    }

    /// Proposes an empty checkpoint for these leases, and defers their renewals until it is applied. It invalidates
    /// earlier checkpoints and expiry proposals, which must not take effect after a renewal.
    fn invalidate(&mut self, asks: Vec<LessorRequest>) {
        let (term, store) = (self.term, self.node.store());
        let ids: BTreeSet<i64> = asks.iter().map(|ask| ask.id).collect();
        let marks = ids.iter().filter_map(|id| Some((*id, store.lease(*id)?.mark(), 0)));
        let remaining: Vec<(i64, LeaseVersion, i64)> = marks.collect();
        self.propose(LeaseNote { remaining, term }, ids.into_iter().collect(), asks);
    }
}
