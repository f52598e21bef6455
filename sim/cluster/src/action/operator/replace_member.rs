//! Replaces a failed or retired member: removes it, adds a new member with the same peer URL, and starts that member
//! with an empty disk.

use mettle_observe::model::{Impairment, Role};
use mettle_observe::wal::Damage;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::disk::FileClass;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::Operator;
use super::membership::{Change, Goal, is_on};
use crate::context::ledger::Effect;

/// Delay before a late new member starts, in election timeouts.
const LATE: u64 = 5;

/// How long to wait for a removed member to exit by itself (ns).
const EXIT_TIMEOUT_NS: u64 = 10 * SECOND;

impl Operator<'_> {
    /// Kills a member as if its machine had failed, replaces it, and starts the new one after the fault's duration.
    pub(super) async fn replace(&self, planned: &PlannedFault, member: Member) -> bool {
        let Some(mut place) = self.place(planned, member).await else { return false };
        self.run.cluster.take_down(member, FaultId(planned.id))
            && self.succeed(planned, &mut place).await
    }

    /// Removes a running member, waits for it to exit, and replaces it.
    pub(super) async fn retire(&self, planned: &PlannedFault, member: Member) -> bool {
        let (cluster, id) = (&self.run.cluster, FaultId(planned.id));
        let Some(mut place) = self.place(planned, member).await else { return false };
        if !cluster.retire(member, id) {
            return false;
        }
        let killed_ns = self.maybe_kill_before_removal(member, id).await;
        let is_removed = self.change(&mut place, Goal::Removed).await;
        if is_removed && let Some(since_ns) = killed_ns {
            self.check_removed_exits(member, id, since_ns).await;
        } else if is_removed {
            let until_ns = self.run.environment.now_ns() + EXIT_TIMEOUT_NS;
            while cluster.running().contains(&member) && self.run.environment.now_ns() < until_ns {
                self.client.pause(SECOND / 10).await;
            }
        }
        if !is_removed || !cluster.take_down(member, id) {
            cluster.release(member, id);
            return false;
        }
        self.succeed(planned, &mut place).await
    }

    /// Looks up the member's id, and draws how to replace it. Returns `None` if the lookup fails.
    async fn place(&self, planned: &PlannedFault, member: Member) -> Option<Change> {
        let old = Some(self.member_at(self.helper(member, 0), member).await.ok()??.id);
        Some(Change {
            old,
            as_learner: self.coin(planned, "learner"),
            is_sent_twice: self.coin(planned, "two operators"),
            ..Change::of(member)
        })
    }

    fn coin(&self, planned: &PlannedFault, what: &str) -> bool {
        self.run.environment.streams.open(what, planned.id.into(), 0).below(2) == 0
    }

    /// Replaces a member that is down by a new one with an empty disk.
    async fn succeed(&self, planned: &PlannedFault, place: &mut Change) -> bool {
        let (run, id, member) = (self.run, FaultId(planned.id), place.member);
        run.observer.disk_damaged(member, Damage::Once);
        run.cluster.disk_fault(member, id, FileClass::Any);
        run.environment.disk.wipe(id, member);
        run.cluster.joins(member);
        let is_replaced = self.change(place, Goal::Added).await;
        if !is_replaced && self.is_addition_blocked(member).await {
            let model = run.model();
            model.update(member, |it| (it.is_enabled, it.listed) = (false, None));
            model.set_impaired(member, Impairment::Stopped, true, run.environment.now_ns());
            model.not_checked(format!(
                "the replacement of {member}, which an absent member blocked"
            ));
            run.cluster.release(member, id);
            return false;
        }
        if place.is_learner {
            run.ledger.learns(member, run.environment.now_ns());
        }
        if self.coin(planned, "late machine") {
            run.sleep_until(run.environment.now_ns() + LATE * run.election_ns()).await;
        }
        run.sleep_until(planned.at_ns + planned.duration_ns).await;
        let since_ns = run.environment.now_ns();
        run.ledger.effect(planned.id, Effect::Started { member, since_ns });
        run.cluster.release(member, id);
        is_replaced
    }

    /// Returns whether the cluster lists no member on this machine, and may refuse to add one because the operator
    /// has stopped or displaced another. An absent learner blocks only a replica, which cannot join as a voter.
    async fn is_addition_blocked(&self, member: Member) -> bool {
        let (model, now_ns) = (self.run.model(), self.run.environment.now_ns());
        let is_replica = model.machine(member).role == Role::Replica;
        let mut absent = model.machines(|_| true);
        absent.retain(|it| {
            !model.machine(*it).is_enabled
                || model.is_impaired(*it, &[Impairment::Displaced], now_ns)
        });
        let mut asked = model.serving();
        asked.retain(|it| *it != member && !absent.contains(it));
        for at in asked {
            let Ok(list) = self.client.member_list(at, true, 3 * SECOND).await else { continue };
            let mut counted = list.members.iter().filter(|it| is_replica || !it.is_learner);
            return !list.members.iter().any(|it| is_on(it, member))
                && counted.any(|it| absent.iter().any(|machine| is_on(it, *machine)));
        }
        false
    }
}
