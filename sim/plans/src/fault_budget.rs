//! The fault budget, which limits disk damage so that a quorum of replicas stays intact.
//!
//! The cluster's guarantees hold only while a quorum is intact. A fault that would damage more replicas is skipped,
//! unless the plan is unrestricted or has an operator who can recover the cluster. A replica counts as damaged until
//! every fault that affected it is repaired.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::member::Member;

/// The fault budget of a run. Clones share the same state.
#[derive(Clone, Debug)]
pub struct FaultBudget(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    members: usize,
    /// Maximum number of members that may be damaged at the same time.
    most: usize,
    /// The damaged members, each with the number of its unrepaired faults.
    damaged: BTreeMap<Member, usize>,
    /// The members that were damaged at any time.
    ever_damaged: BTreeSet<Member>,
}

impl FaultBudget {
    /// Creates a budget in which every replica is intact.
    pub fn new(members: u32, unrestricted: bool) -> FaultBudget {
        let most = if unrestricted { members } else { (members - 1) / 2 } as usize;
        let members = members as usize;
        let state =
            State { members, most, damaged: BTreeMap::new(), ever_damaged: BTreeSet::new() };
        FaultBudget(Arc::new(Mutex::new(state)))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adapts the budget to a cluster that now has this many voters.
    pub fn resize(&self, voters: usize) {
        let mut state = self.state();
        if state.most < state.members && voters > 0 {
            (state.members, state.most) = (voters, (voters - 1) / 2);
        }
    }

    /// Returns those of `members` whose replica may be damaged without exceeding the budget.
    pub fn open_to(&self, members: &[Member]) -> Vec<Member> {
        let state = self.state();
        let full = state.damaged.len() >= state.most;
        let open = |member: &Member| !full || state.damaged.contains_key(member);
        members.iter().copied().filter(open).collect()
    }

    /// Marks the replicas of `group` as damaged, or marks none and fails if that would exceed the budget.
    /// The members in `empty` have no data yet, and count against the budget too.
    pub fn damage(&self, group: &[Member], empty: &[Member]) -> Result<(), BudgetExceeded> {
        let state = self.state();
        let all: BTreeSet<Member> = state.damaged.keys().chain(group).copied().collect();
        let without = empty.iter().filter(|member| !all.contains(member)).count();
        if all.len() + without > state.most && state.most < state.members {
            return Err(BudgetExceeded { damaged: all.len(), without, most: state.most });
        }
        drop(state);
        for member in group {
            self.overdraw(*member);
        }
        Ok(())
    }

    /// Marks a replica as damaged, even if that exceeds the budget.
    pub fn overdraw(&self, member: Member) {
        let mut state = self.state();
        *state.damaged.entry(member).or_default() += 1;
        state.ever_damaged.insert(member);
    }

    /// Records that one fault's damage to `member` is repaired. Returns whether its replica is now intact.
    pub fn repaired(&self, member: Member) -> bool {
        let mut state = self.state();
        if let Some(faults) = state.damaged.remove(&member).filter(|faults| *faults > 1) {
            state.damaged.insert(member, faults - 1);
            return false;
        }
        true
    }

    /// Returns whether a fault has ever damaged the replica of `member`, even if it was repaired since.
    pub fn was_damaged(&self, member: Member) -> bool {
        self.state().ever_damaged.contains(&member)
    }

    /// Returns whether the replica of `member` is intact, that is, has no unrepaired damage.
    pub fn is_whole(&self, member: Member) -> bool {
        !self.state().damaged.contains_key(&member)
    }

    /// Returns whether the intact replicas are fewer than a quorum.
    pub fn is_short(&self, members: u32) -> bool {
        self.state().damaged.len() > (members as usize - 1) / 2
    }
}

/// The error for a fault that would exceed the budget. Its text is part of the event hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{damaged} members would have damaged data and {without} no data; the fault budget allows {most} in total"
)]
pub struct BudgetExceeded {
    damaged: usize,
    without: usize,
    most: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(numbers: &[u32]) -> Vec<Member> {
        numbers.iter().copied().map(Member::of).collect()
    }

    #[test]
    fn a_quorum_of_replicas_stays_intact() {
        let atlas = FaultBudget::new(5, false);
        atlas.damage(&members(&[1, 2]), &[]).unwrap();
        atlas.damage(&members(&[2]), &members(&[1])).unwrap();
        let refused = atlas.damage(&members(&[2, 3]), &[]).unwrap_err().to_string();
        assert_eq!(
            refused,
            "3 members would have damaged data and 0 no data; the fault budget allows 2 in total"
        );
        assert_eq!(atlas.open_to(&members(&[1, 3, 5])), members(&[1]));
        assert!(!atlas.is_short(5));
    }

    #[test]
    fn another_copy_may_be_damaged_once_every_fault_is_repaired() {
        let (atlas, m1) = (FaultBudget::new(3, false), Member::of(1));
        atlas.damage(&[m1], &[]).unwrap();
        atlas.damage(&[m1], &[]).unwrap();
        assert!(!atlas.repaired(m1), "the second fault remains");
        assert!(atlas.damage(&members(&[2]), &[]).is_err());
        assert!(atlas.repaired(m1) && atlas.is_whole(m1) && atlas.was_damaged(m1));
        atlas.damage(&members(&[2]), &[]).unwrap();
        assert_eq!(atlas.open_to(&members(&[1, 2, 3])), members(&[2]));
    }

    #[test]
    fn a_member_without_data_counts_against_the_budget() {
        let atlas = FaultBudget::new(3, false);
        assert!(atlas.damage(&members(&[1]), &members(&[3])).is_err());
        atlas.damage(&members(&[1]), &members(&[1])).unwrap();
    }

    #[test]
    fn a_single_member_cluster_has_no_budget() {
        let atlas = FaultBudget::new(1, false);
        assert!(atlas.open_to(&members(&[1])).is_empty());
        assert!(atlas.damage(&members(&[1]), &[]).is_err());
    }

    #[test]
    fn an_unrestricted_plan_may_damage_all() {
        let atlas = FaultBudget::new(3, true);
        atlas.damage(&members(&[1, 2, 3]), &members(&[1, 2, 3])).unwrap();
        assert!(atlas.is_short(3));
    }
}
