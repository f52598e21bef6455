//! Answers questions about leases, renewals among them, once a quorum has confirmed the leader.

use std::collections::BTreeSet;

use super::ends::End;
use super::times::seconds;
use super::{Ask, Lessor, Word};
use crate::command::{LeaseMark, LeaseNote};
use crate::mvcc::Lease;
use crate::peer::LeaseTime;
use crate::planted;

impl Lessor {
    pub(super) fn hear(&mut self, words: Vec<Word>) {
        let mut asks = Vec::new();
        for word in words {
            match word {
                Word::Granted(id) => self.begin_time(id),
                Word::Asked(ask) => asks.push(ask),
            }
        }
        if !asks.is_empty() {
            self.confirm(asks);
        }
    }

    /// Has a quorum confirm the leader before it answers.
    pub(super) fn confirm(&mut self, asks: Vec<Ask>) {
        self.renewed.extend(asks.iter().filter(|ask| ask.renews).map(|ask| ask.id));
        let node = self.node.clone();
        let is_trusted = if planted!("M69") { self.trusts_last_round() } else { planted!("X5") };
        self.confirmed
            .push(Box::pin(async move { (is_trusted || node.read_index().await.is_ok(), asks) }));
    }

    /// Only for the planted bug M69. No follower campaigns by itself a tenth of an election timeout after a round.
    /// But the clock of the leader may have stood still (docs/decisions/0037).
    fn trusts_last_round(&mut self) -> bool {
        let (now, (began, is_answered)) = (self.node.platform().clock.now(), self.last_round);
        let is_recent = is_answered && now < began + self.node.config().election_timeout / 10;
        if !is_recent {
            self.last_round = (now, false);
        }
        is_recent && self.node.store().applied().index >= self.node.status().commit_index
    }

    /// Answers in the name of the leader, or not at all.
    pub(super) fn answer(&mut self, asks: Vec<Ask>) {
        if !self.holds_office() {
            return;
        }
        let (now, store) = (self.node.platform().clock.now(), self.node.store());
        let extension = self.node.config().election_timeout;
        let mut outlived = Vec::new();
        for ask in asks {
            let lease = store.lease(ask.id);
            let is_noted = lease.is_some_and(|lease| lease.remaining != 0);
            if ask.renews && lease.is_some() && (is_noted || self.unsure.contains_key(&ask.id)) {
                if planted!("X6") {
                    self.looked_up.extend(lease.map(|lease| (ask.id, lease)));
                }
                outlived.push(ask);
                continue;
            }
            let is_stale = planted!("X6") && ask.renews;
            let lease = if is_stale { self.looked_up.remove(&ask.id).or(lease) } else { lease };
            let time = lease.map(|Lease { ttl, granted, .. }| {
                let known =
                    self.ends.get(ask.id).filter(|end| !ask.renews && end.granted == granted);
                let end = known.unwrap_or(End { granted, at: now + seconds(ttl) });
                self.ends.set(ask.id, end);
                self.node.metrics().leases_renewed.add(u64::from(ask.renews));
                // No more than a new leader would give it.
                let most = seconds(ttl) + extension;
                let left = end.at.saturating_duration_since(now).min(most);
                LeaseTime { granted: ttl, left }
            });
            let _ = ask.reply.send(time);
        }
        if !outlived.is_empty() {
            self.void(outlived);
        }
    }

    /// What was noted of a lease must not outlive its renewal, nor an end that was proposed before: a new note
    /// makes it void. The renewals wait for that.
    fn void(&mut self, asks: Vec<Ask>) {
        let (term, store) = (self.term, self.node.store());
        let ids: BTreeSet<i64> = asks.iter().map(|ask| ask.id).collect();
        let marks = ids.iter().filter_map(|id| Some((*id, store.lease(*id)?.mark(), 0)));
        let remaining: Vec<(i64, LeaseMark, i64)> = marks.collect();
        self.propose(LeaseNote { remaining, term }, ids.into_iter().collect(), asks);
    }
}
