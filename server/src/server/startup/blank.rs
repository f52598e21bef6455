//! The first start: rules out that a blank directory's member has run before.

use std::collections::{BTreeMap, BTreeSet};

use mettle_core::node::membership::bootstrap::{Verdict, judge};
use mettle_core::node::wait_reasons::Wait;
use mettle_core::peer::{Caller, Condition, PeerStatus};

use super::{Boot, Effect, Exit, Phase, RETRY_DELAY, Reply, Startup};
use crate::probe;

impl Startup {
    pub(super) fn begin_blank(&mut self) {
        // An attempt that ended before its first boot does not fix the ids.
        if self.members.is_empty() {
            self.erase();
            return self.emit([Effect::List]);
        }
        if self.is_alone() {
            self.ask(BTreeSet::new(), Some(self.flags.dial_period.max(self.flags.founding_wait)));
        } else {
            self.survey();
        }
    }

    pub(super) fn decide_blank(&mut self) {
        if let Some((identity, members, has_leader)) = self.best_listing() {
            if identity != self.record.identity || self.record.phase == Phase::Erasing {
                return self.join(identity, members, has_leader);
            }
            self.peers.source = self.peers.source.max(Some(has_leader));
            if members != self.members {
                probe!("recovering member updates its peer list");
                self.set_members(members);
            }
        }
        if self.asks_new(self.contacts()) {
            return;
        }
        if !self.record.has_ids() {
            return self.wait_to_be_listed(self.unlisted());
        }
        if self.record.phase == Phase::Erasing {
            return self.wait(Wait::Conflict { peer: 0, has_state: false });
        }
        match self.first_start() {
            Verdict::Begin => self.begin_after_callers(),
            Verdict::Known(peer) => {
                probe!("wiped member does not bootstrap");
                self.record.phase = Phase::Wiped;
                self.spend_force();
                self.save();
                self.save_members();
                self.exit(Exit::Wiped(peer, self.peers.responses[&peer].status().life));
            }
            Verdict::Removed(by) if !self.flags.joins => self.exit(Exit::Removed(by)),
            Verdict::Removed(by) => self.look_up_again(by),
            // Do not warn at once: initial members rarely all start at the same time.
            Verdict::Wait if self.peers.waited < 2 * RETRY_DELAY => self.retry(),
            Verdict::Wait if self.flags.joins => self.wait(Wait::Joining { silent: self.silent() }),
            Verdict::Wait => self.wait(Wait::Witnesses { silent: self.silent() }),
        }
    }

    /// Applies the [`bootstrap`](mettle_core::node::membership::bootstrap) rule. Learners and members under repair
    /// count only if they know this member.
    fn first_start(&self) -> Verdict {
        let is_witness = |(id, reply): &(_, &Reply)| {
            let knows = reply.status().is_removed || reply.status().life.incarnation != 0;
            let is_usable = reply.is_running() || reply.condition() == Condition::Empty;
            knows || is_usable && self.other_voters().any(|voter| voter == *id)
        };
        // `--initial-cluster-state existing` never founds a cluster, so empty peers prove nothing.
        let status = |reply: &Reply| PeerStatus {
            is_empty: reply.status().is_empty && !self.flags.joins,
            ..reply.status()
        };
        let witnesses: BTreeMap<_, _> = self
            .listed_responses()
            .filter(is_witness)
            .map(|(id, reply)| (id, status(reply)))
            .collect();
        let members = self.other_voters().count() + 1;
        // Only the sole initial member itself can have added the others, even if none of them has met it.
        let has_grown = self.record.founders.len() == 1 && self.members.len() > 1;
        match judge(members, &witnesses) {
            Verdict::Begin | Verdict::Wait if has_grown => self
                .listed_responses()
                .next()
                .map_or(Verdict::Wait, |(peer, _)| Verdict::Known(peer)),
            Verdict::Begin if members == 1 && self.flags.joins => Verdict::Wait,
            // The silent member may hold the data that the empty ones have lost.
            Verdict::Begin
                if witnesses.values().all(|it| it.is_empty) && self.awaits_founders() =>
            {
                Verdict::Wait
            }
            verdict => verdict,
        }
    }

    /// Returns whether an initial member has yet to answer, before a cluster may be founded or first started.
    pub(super) fn awaits_founders(&self) -> bool {
        !self.flags.founds_with_quorum && !self.silent().is_empty()
    }

    /// Empty peers prove nothing while a member with data may be about to dial this one, such as a learner that the
    /// flags do not name.
    fn begin_after_callers(&mut self) {
        let has_empty_peer = self.listed_responses().any(|(_, reply)| reply.status().is_empty);
        let remaining = self.flags.dial_period.saturating_sub(self.peers.waited);
        let has_unheard_log = |caller: &Caller| {
            caller.identity == self.peer(caller.identity.member_id)
                && caller.history.as_ref().is_some_and(|history| history.committed.index > 0)
                && !self.peers.responses.contains_key(&caller.identity.member_id)
        };
        let unheard = self.peers.callers.iter().filter(|caller| has_unheard_log(caller));
        let silent: Vec<_> = unheard.map(|caller| caller.identity.member_id).collect();
        if !has_empty_peer || self.flags.joins {
            self.boot_first();
        } else if !remaining.is_zero() {
            self.peers.delay = remaining;
            self.ask(self.contacts(), Some(remaining));
        } else if self.may_have_stale_flags() {
            self.wait(Wait::Witnesses { silent: self.silent() });
        } else if silent.is_empty() {
            self.boot_first();
        } else {
            self.wait(Wait::Joining { silent });
        }
    }

    fn boot_first(&mut self) {
        self.spend_force();
        // The log supplies every later change.
        if !self.record.founders.is_empty() {
            self.members.clone_from(&self.record.founders);
        }
        // After a crash during the boot, the flags must lead to the ids in the WAL, or the record must.
        if self.flags.declared != Some(self.record.identity) {
            self.save();
            self.save_members();
        }
        self.boot(Boot::First { delay: self.peers.delay });
    }
}
