//! Admission control on the leader: limits and deduplicates the proposals that are appended but not yet applied.
//!
//! When applying lags, the log accepts only as much as it can drain in a few ticks. A proposal that waits outside the
//! log can still be dropped when its caller gives up; one in the log cannot.
//!
//! A follower forwards its proposals again whenever its connection to the leader breaks, so a flapping connection would
//! fill the log with duplicates. The state machine rejects those, but only after they are committed.

use std::collections::{BTreeSet, VecDeque};

use crate::command::ProposalId;
use crate::consensus::types::{Index, Term};
use crate::peer::{ByteBudget, BytePermit};
use crate::{planted, probe};

/// The log counts as lagging while a proposal has stayed unapplied for this many ticks.
const BEHIND_TICKS: u64 = 4;
/// Minimum byte budget while the log lags, so that work is queued when a stalled disk recovers.
const WINDOW_MIN: usize = 64 << 10;

/// The leader's unapplied proposals, and the byte budget that limits them.
pub(crate) struct Intake {
    allowance: ByteBudget,
    /// The term in which this member is the leader, or 0.
    term: Term,
    taken: VecDeque<Taken>,
    names: BTreeSet<ProposalId>,
    ticks: u64,
    /// Bytes applied in each of the last `BEHIND_TICKS` ticks.
    applied_bytes: [usize; BEHIND_TICKS as usize],
    /// Whether proposals are throttled: the log has lagged, and demand is still high.
    is_limited: bool,
    /// The part of the budget that is withheld while proposals are throttled.
    withheld: BytePermit,
}

struct Taken {
    index: Index,
    id: Option<ProposalId>,
    /// The tick at which the proposal was appended.
    tick: u64,
    share: BytePermit,
}

impl Intake {
    pub(crate) fn new(allowance: ByteBudget) -> Intake {
        let withheld = allowance.nothing();
        Intake {
            allowance,
            term: 0,
            taken: VecDeque::new(),
            names: BTreeSet::new(),
            ticks: 0,
            applied_bytes: [0; BEHIND_TICKS as usize],
            is_limited: false,
            withheld,
        }
    }

    /// Sets the term in which this member leads, or 0. If it changes, the tracked proposals are dropped as maybe lost.
    pub(crate) fn leads_in(&mut self, term: Term) {
        if self.term != term {
            self.term = term;
            self.taken.clear();
            self.names.clear();
            self.is_limited = false;
            self.withheld.shrink_to(0);
        }
    }

    /// Adjusts the throttle; called on every tick.
    pub(crate) fn tick(&mut self) {
        if self.is_behind() {
            probe!("log is behind, proposals throttled");
            self.is_limited = true;
        } else if self.is_limited {
            let taken: usize = self.taken.iter().map(|taken| taken.share.bytes()).sum();
            self.is_limited = 2 * taken > self.window();
        }
        let withheld = self.to_withhold();
        self.withheld.shrink_to(withheld);
        if self.withheld.bytes() < withheld
            && let Some(rest) = self.allowance.rest()
        {
            self.withheld.fill_from(rest, withheld);
        }
        self.ticks += 1;
        self.applied_bytes[(self.ticks % BEHIND_TICKS) as usize] = 0;
    }

    /// Returns the throttled budget: twice the bytes applied in the last `BEHIND_TICKS` ticks.
    fn window(&self) -> usize {
        let applied_bytes: usize = self.applied_bytes.iter().sum();
        (2 * applied_bytes).max(WINDOW_MIN)
    }

    fn to_withhold(&self) -> usize {
        let window = if self.is_limited { self.window() } else { usize::MAX };
        self.allowance.bytes_max().saturating_sub(window)
    }

    fn is_behind(&self) -> bool {
        if planted!("no_wal_backpressure") {
            return false;
        }
        let is_old = |oldest: &Taken| oldest.tick + BEHIND_TICKS <= self.ticks;
        self.taken.front().is_some_and(is_old)
    }

    /// Returns the bytes of the budget in use, by proposals in the log or about to be appended.
    pub(crate) fn taken_bytes(&self) -> usize {
        self.allowance.taken_bytes()
    }

    /// Acquires a permit for a local proposal of size `bytes`. Returns `None` if the budget is exhausted.
    pub(crate) fn share(&self, bytes: usize) -> Option<BytePermit> {
        let share = self.allowance.take(bytes);
        if share.is_none() {
            probe!("proposal delayed by the throttle");
        }
        share
    }

    /// Returns whether proposal `id` is already in the log and not yet applied.
    pub(crate) fn has(&self, id: Option<ProposalId>) -> bool {
        let has = id.is_some_and(|id| self.names.contains(&id));
        if has {
            probe!("proposal is in the log already");
        }
        has
    }

    /// Records a proposal appended at `index`.
    pub(crate) fn took(&mut self, index: Index, id: Option<ProposalId>, share: BytePermit) {
        self.names.extend(id);
        self.taken.push_back(Taken { index, id, tick: self.ticks, share });
    }

    /// Releases the proposals up to `index`, which are now applied.
    pub(crate) fn applied(&mut self, index: Index) {
        while let Some(taken) = self.taken.pop_front_if(|taken| taken.index <= index) {
            if let Some(id) = taken.id {
                self.names.remove(&id);
            }
            self.applied_bytes[(self.ticks % BEHIND_TICKS) as usize] += taken.share.bytes();
            self.withheld.fill_from(taken.share, self.to_withhold());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[allow(clippy::unnecessary_wraps, reason = "`Intake` takes optional ids")]
    fn id(sequence: u64) -> Option<ProposalId> {
        Some(ProposalId { member: 1, boot: 1, sequence })
    }

    #[test]
    fn a_log_has_a_proposal_once_until_it_is_applied() {
        let mut intake = Intake::new(ByteBudget::new(10));
        intake.leads_in(3);
        for (index, sequence) in [(5, 1), (6, 2)] {
            let share = intake.share(5).expect("the budget suffices");
            intake.took(index, id(sequence), share);
        }
        assert!(intake.share(1).is_none());
        assert!(intake.has(id(1)) && intake.has(id(2)) && !intake.has(id(3)) && !intake.has(None));
        intake.applied(5);
        assert!(!intake.has(id(1)) && intake.has(id(2)));
        assert!(intake.share(5).is_some() && intake.share(6).is_none());
    }

    /// The log applies 1 MiB per tick under sustained overload.
    #[test]
    fn a_lagging_log_accepts_only_what_it_can_drain() {
        const MIB: usize = 1 << 20;
        let mut intake = Intake::new(ByteBudget::new(64 * MIB));
        intake.leads_in(3);
        let (mut last, mut done, mut most) = (0, 0, 0);
        for tick in 0..100 {
            while let Some(share) = intake.share(MIB) {
                last += 1;
                intake.took(last, id(last), share);
            }
            if tick >= 70 {
                most = most.max(last - done);
            }
            done += 1;
            intake.applied(done);
            intake.tick();
        }
        assert!((4..=10).contains(&most), "up to {most} unapplied proposals in the log");
        // Once the load stops, the full budget is available again.
        intake.applied(last);
        (0..2 * BEHIND_TICKS).for_each(|_| intake.tick());
        assert!(intake.share(64 * MIB).is_some());
    }

    #[test]
    fn a_stalled_log_is_throttled_until_leadership_changes() {
        let allowance = ByteBudget::new(10 * WINDOW_MIN);
        let mut intake = Intake::new(allowance.clone());
        intake.leads_in(3);
        intake.took(1, id(1), intake.share(WINDOW_MIN).expect("the budget suffices"));
        (0..=BEHIND_TICKS).for_each(|_| intake.tick());
        assert!(
            intake.share(1).is_none() && allowance.take(1).is_none(),
            "peers are throttled too"
        );
        intake.leads_in(0);
        assert!(intake.share(10 * WINDOW_MIN).is_some());
    }

    #[test]
    fn a_term_change_forgets_tracked_proposals() {
        let mut intake = Intake::new(ByteBudget::new(10));
        for term in [3, 0, 4] {
            intake.leads_in(term);
            assert!(!intake.has(id(1)), "in term {term}");
            let share = intake.share(10).expect("the whole budget is free");
            intake.took(5, id(1), share);
            intake.leads_in(term);
            assert!(intake.has(id(1)), "in term {term}");
        }
    }
}
