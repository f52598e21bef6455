//! Restarts a member with `--force-new-cluster`. The action takes effect if the member then acknowledges a write.

use mettle_observe::model::Impairment;
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::markers::key;
use super::members::list_at;
use super::{Maintainer, POLL, RETRY_NS, epochs, outsiders};
use crate::action::operator::oracle::Row;

/// The probe of a member that refuses the flag for good.
const SPENT: &str = "refused force is spent";

impl Maintainer {
    pub(super) async fn force_new_cluster(
        &mut self,
        member: Member,
        keep_flag: bool,
        stop_others: bool,
    ) -> bool {
        let calm_ns = self.now_ns().saturating_sub(SECOND);
        let has_quorum = !stop_others && self.must_refuse_force(member, calm_ns);
        let stopped = if stop_others { self.in_service() } else { vec![member] };
        self.operator.stop(&stopped).await;
        self.run.sleep_until(self.now_ns() + self.duration_ns).await;
        let (is_first, has_data) = (self.forced.insert(member), self.data.has_data(member));
        let is_whole = self.run.budget.is_whole(member);
        let inherited = self
            .data
            .epoch_of(member)
            .filter(|_| is_whole)
            .zip(self.run.observer.revision_of(member));
        let alone = [(member, self.operator.flags(member).peer_url)];
        let (started_ns, witnesses) = (self.now_ns(), self.peers_with_later_writes(member));
        self.operator.set_force(member, true);
        self.data.expose_forced(member);
        self.markers.displace(&self.run, member);
        // The flag acts once, etcd ignores it in an empty directory, and a damaged one may refuse it.
        let is_certain = is_first && has_data && is_whole;
        let has_begun = is_certain && self.in_service().is_empty();
        if has_begun {
            self.declare(&alone);
            epochs::begin(&self.run, inherited, &[]);
        }
        let refusals = self.run.observer.times_reached(SPENT);
        self.operator.start(&[member]);
        let (until_ns, mut is_served) = (self.now_ns() + RETRY_NS, false);
        while !is_served && self.now_ns() < until_ns {
            self.run.sleep(4 * POLL).await;
            is_served =
                self.markers.write(&self.run, &self.operator.client, member).await.is_some();
        }
        let listed =
            if is_served { list_at(&self.run, &self.operator.client, member).await } else { None };
        let size = listed.map_or(0, |it| it.len());
        // After such a refusal, the next start ignores the flag.
        let is_spent = !stop_others && self.run.observer.times_reached(SPENT) > refusals;
        let is_served = is_served && (!is_spent || size == 1);
        // A fault may have destroyed the directory since.
        let is_certain = is_certain && self.run.budget.is_whole(member);
        if is_certain && has_quorum && self.is_undisturbed(member, calm_ns) {
            self.run.ledger.count(Row::ForcedBesideQuorum.counter(), 1);
            let reason =
                format!("{member} applied --force-new-cluster, although the others have a quorum");
            self.run.verify(checks::MUST_REFUSE, [member], !is_served, reason);
            if !is_served
                && (is_spent || !keep_flag && !self.run.cluster.running().contains(&member))
            {
                // No process has the flag any more, so it permits no loss.
                self.markers.state().exposures.pop();
            }
        }
        if is_certain {
            self.check_force_was_allowed(member, &witnesses, started_ns, is_served && size == 1);
        }
        if is_certain && is_served && size > 0 {
            let reason = format!("{member} lists {size} members after --force-new-cluster");
            self.run.verify(checks::FORCED_ALONE, [member], size == 1, reason);
        }
        if (is_served || stop_others) && size <= 1 {
            self.move_to(&alone, outsiders::proof(&self.markers, u64::MAX).is_some());
        }
        if has_begun && is_served {
            self.markers.make_whole(&self.run);
        } else if has_begun {
            epochs::end(&self.run);
        }
        // This affects only the next start. The running process keeps its arguments.
        self.operator.set_force(member, keep_flag);
        is_served
    }

    /// Fails a force that has applied, although one of the `witnesses` could have told `member` of a later write.
    fn check_force_was_allowed(
        &self,
        member: Member,
        witnesses: &[(Member, u32)],
        since_ns: u64,
        has_applied: bool,
    ) {
        let witness = witnesses.iter().find(|(peer, _)| self.could_talk(member, *peer, since_ns));
        let Some((peer, marker)) = witness else { return };
        let reason = format!(
            "{member} applied --force-new-cluster beside {peer}, which was running and reachable, and held the \
             acknowledged write of {} that {member} lacks",
            key(*marker)
        );
        self.run.verify(checks::MUST_REFUSE, [member, *peer], !has_applied, reason);
    }

    /// Returns the running members of the same history that hold an acknowledged marker which `member` lacks.
    fn peers_with_later_writes(&self, member: Member) -> Vec<(Member, u32)> {
        let epoch = self.data.epoch_of(member).filter(|_| !self.markers.has_doubts());
        let is_peer = |peer: &Member| {
            epoch.is_some()
                && self.model().epoch_of(*peer) == epoch
                && self.run.budget.is_whole(*peer)
        };
        let (own, acks) = (self.data.held_by(member), self.markers.acks());
        let missing = acks.iter().filter(|ack| ack.is_inside && !own.contains(&ack.number));
        let running = self.run.cluster.running().into_iter().filter(|peer| *peer != member);
        let later = |peer| {
            let held = self.data.held_by(peer);
            Some((peer, missing.clone().find(|ack| held.contains(&ack.number))?.number))
        };
        running.filter(is_peer).filter_map(later).collect()
    }

    /// Returns whether no fault but the current action on `member` has touched the two members after `since_ns`.
    fn could_talk(&self, member: Member, peer: Member, since_ns: u64) -> bool {
        let periods = self.model().periods(Impairment::Targeted);
        let count =
            |of| periods.iter().filter(|(it, time)| *it == of && time.end > since_ns).count();
        count(member) == 1 && count(peer) == 0
    }
}
