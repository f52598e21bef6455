//! Replaces a failed or retired member: removes it, adds a new member with the same peer URL, and starts that member
//! with an empty disk.

use mettle_observe::model::{Impairment, Role};
use mettle_observe::wal::Damage;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::disk::FileClass;
use mettle_world::member::Member;

use super::Operator;
use super::change::{Change, is_on};
use super::membership::Progress;
use crate::context::ledger::Effect;

/// Delay before a late new member starts, in election timeouts.
const LATE: u64 = 5;

impl Operator {
    /// Kills a member as if its machine had failed, replaces it, and starts the new one after the fault's duration.
    pub(super) async fn replace(&self, planned: &PlannedFault, member: Member) -> bool {
        let Some(mut progress) = self.begin_replacement(member).await else { return false };
        self.run.cluster.take_down(member, self.fault)
            && self.add_replacement(planned, &mut progress).await
    }

    /// Removes a running member, waits for it to exit, and replaces it.
    pub(super) async fn retire(&self, planned: &PlannedFault, member: Member) -> bool {
        let (cluster, id) = (&self.run.cluster, self.fault);
        let Some(mut progress) = self.begin_replacement(member).await else { return false };
        if !cluster.retire(member, id) {
            return false;
        }
        let killed_ns = self.maybe_kill_before_removal(member).await;
        let is_removed = self.change(Change::Remove, &mut progress).await;
        if is_removed && let Some(since_ns) = killed_ns {
            self.check_removed_exits(member, since_ns).await;
        } else if is_removed {
            self.await_exit(member).await;
        }
        if !is_removed || !cluster.take_down(member, id) {
            cluster.release(member, id);
            return false;
        }
        self.add_replacement(planned, &mut progress).await
    }

    /// Looks up the member's id, and draws how to replace it. Returns `None` if the lookup fails.
    async fn begin_replacement(&self, member: Member) -> Option<Progress> {
        let (until_ns, mut attempt) = (self.retry_until_ns(), 0);
        let old = loop {
            match self.member_at(self.receiver(member, attempt), member).await {
                Ok(listed) => break Some(listed?.id),
                Err(_) if self.may_retry(until_ns).await => attempt += 1,
                Err(_) => return None,
            }
        };
        Some(Progress { old, is_sent_twice: self.flip("two operators"), ..Progress::of(member) })
    }

    pub(super) fn flip(&self, choice: &str) -> bool {
        self.stream(choice).below(2) == 0
    }

    /// Replaces a member that is down by a new one with an empty disk.
    async fn add_replacement(&self, planned: &PlannedFault, progress: &mut Progress) -> bool {
        let (run, id, member) = (&self.run, self.fault, progress.member);
        run.observer.disk_damaged(member, Damage::Once);
        run.cluster.disk_fault(member, id, FileClass::Any);
        run.environment.disk.wipe(id, member);
        run.cluster.joins(member);
        let add = Change::Add { is_learner: self.flip("learner") };
        let is_replaced = self.change(add, progress).await;
        if !is_replaced && self.is_addition_blocked(member).await {
            let model = run.model();
            model.update(member, |it| (it.is_enabled, it.listed) = (false, None));
            model.set_impaired(member, Impairment::Stopped, true, run.now_ns());
            model.not_checked(format!(
                "the replacement of {member}, which an absent member blocked"
            ));
            run.cluster.release(member, id);
            return false;
        }
        if progress.is_learner {
            run.ledger.learns(member, run.now_ns());
        }
        if self.flip("late machine") {
            run.sleep_until(run.now_ns() + LATE * run.election_ns()).await;
        }
        run.sleep_until(planned.at_ns + planned.duration_ns).await;
        let since_ns = run.now_ns();
        run.ledger.effect(planned.id, Effect::Started { member, since_ns });
        run.cluster.release(member, id);
        is_replaced
    }

    /// Returns whether the cluster lists no member on this machine, and may refuse to add one because the operator
    /// has stopped or displaced another. An absent learner blocks only a replica, which cannot join as a voter.
    async fn is_addition_blocked(&self, member: Member) -> bool {
        let (model, now_ns) = (self.run.model(), self.run.now_ns());
        let is_replica = model.machine(member).role == Role::Replica;
        let mut absent = model.machines(|_| true);
        absent.retain(|it| {
            !model.machine(*it).is_enabled
                || model.is_impaired(*it, &[Impairment::Displaced], now_ns)
        });
        let mut receivers = model.serving();
        receivers.retain(|it| *it != member && !absent.contains(it));
        for at in receivers {
            let Ok(list) = self.client.member_list(at, true, 3 * SECOND).await else { continue };
            let mut counted = list.members.iter().filter(|it| is_replica || !it.is_learner);
            return !list.members.iter().any(|it| is_on(it, member))
                && counted.any(|it| absent.iter().any(|machine| is_on(it, *machine)));
        }
        false
    }
}
