//! Checks that a removed member exits, even if it has missed its removal. Its former peers must reject it, so that it
//! exits instead of serving stale data forever.

use mettle_observe::model::Impairment;
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::Operator;

/// Number of election timeouts after which a leader stops contacting a removed member.
const FORGET_AFTER_ELECTIONS: u64 = 2;

/// A member that serves clients must have contacted its peers within this time plus one election timeout (ns).
const CONTACT_NS: u64 = 2 * SECOND;

/// How long to wait for a removed member to exit by itself (ns).
const EXIT_TIMEOUT_NS: u64 = 10 * SECOND;

impl Operator {
    /// Randomly decides whether to kill a member before its removal. If so, returns when this step began.
    pub(super) async fn maybe_kill_before_removal(&self, member: Member) -> Option<u64> {
        let (run, since_ns) = (&self.run, self.run.now_ns());
        let is_drawn = self.stream("missed removal").below(3) != 0;
        if !is_drawn
            || run.model().members().iter().any(|it| *it != member && run.budget.was_damaged(*it))
            || run.model().is_impaired(member, &[Impairment::FaultyDisk], 0)
            || !self.is_only_fault(since_ns)
        {
            return None;
        }
        // A linearizable `MemberList` ensures that the member knows its peers and their URLs.
        self.client.member_list(member, true, SECOND).await.ok()?;
        run.cluster.kill(member, self.fault).then_some(since_ns)
    }

    /// Restarts the member that was removed while down, and checks that it exits unless another fault interferes.
    pub(super) async fn check_removed_exits(&self, member: Member, since_ns: u64) {
        let (run, election_ns) = (&self.run, self.run.election_ns());
        self.client.pause(FORGET_AFTER_ELECTIONS * election_ns).await;
        if !self.is_only_fault(since_ns) {
            return;
        }
        run.cluster.release(member, self.fault);
        run.cluster.retire(member, self.fault);
        let mut serves_since_ns = None;
        while run.cluster.running().contains(&member) {
            let sent_ns = run.now_ns();
            let serves = self.client.status(member, SECOND).await.is_ok();
            if !self.is_only_fault(since_ns) {
                return;
            }
            if serves {
                let first_ns = *serves_since_ns.get_or_insert(run.now_ns());
                if sent_ns > first_ns + CONTACT_NS + election_ns {
                    return self.still_serves(member, sent_ns - first_ns).await;
                }
            }
            self.client.pause(SECOND / 10).await;
        }
        run.count_case(checks::REMOVED_EXITS);
    }

    /// Waits for a member that was running at its removal. It must exit if the second half of the wait has no other fault.
    pub(super) async fn await_exit(&self, member: Member) {
        let (run, until_ns) = (&self.run, self.run.now_ns() + EXIT_TIMEOUT_NS);
        while run.cluster.running().contains(&member) {
            if run.now_ns() >= until_ns {
                if self.is_only_fault(until_ns - EXIT_TIMEOUT_NS / 2)
                    && self.client.status(member, SECOND).await.is_ok()
                {
                    self.still_serves(member, EXIT_TIMEOUT_NS).await;
                }
                return;
            }
            self.client.pause(SECOND / 10).await;
        }
    }

    /// Reports that the removed member still serves, provided that a quorum was available to reject it.
    async fn still_serves(&self, member: Member, for_ns: u64) {
        if self.client.member_list(self.receiver(member, 0), true, SECOND).await.is_ok() {
            self.run.count_case(checks::REMOVED_EXITS);
            let for_ms = for_ns / 1_000_000;
            let reason =
                format!("{member} was removed, but has served for {for_ms} ms instead of exiting");
            self.run.violate(checks::REMOVED_EXITS, [member], reason);
        }
    }

    /// Returns whether the workload is still running and no other fault has been active since `since_ns`.
    fn is_only_fault(&self, since_ns: u64) -> bool {
        let spans = self.run.ledger.spans();
        let mut others = spans.iter().filter(|span| span.id != self.fault.0);
        self.run.now_ns() < self.run.spec.duration_ns
            && others.all(|span| span.end_ns.is_some_and(|end_ns| end_ns < since_ns))
    }
}
