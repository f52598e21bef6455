//! Downgrades the members one at a time, and upgrades them again (see `docs/mettled/operations.md`).
//!
//! A simulation has only one server version, so the previous one is modelled as this one without WAL segment recycling.
//! The real previous version rejects a WAL with recycled segments, so the operator checks the disk for them instead.
//! Executables are swapped for the real previous release.

use std::time::Duration;

use mettle_api::etcdserverpb::downgrade_request::DowngradeAction;
use mettle_observe::model::Impairment;
use mettle_observe::wal::{Segment, WalSource as _};
use mettle_scenarios::checks;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use tonic::Code;

use super::Operator;
use crate::action::named::rolling_restart::swap;

/// The storage version to downgrade to.
const EARLIER: &str = "3.6.0";
/// How long a member is down while its binary is replaced.
const DOWN: Duration = Duration::from_millis(200);
/// The time for the restart of one executable (ns).
const TURN_NS: u64 = 2 * SECOND;

impl Operator {
    /// Downgrades and upgrades again, stopping early if the workload ends. Returns whether a member was downgraded.
    pub(super) async fn downgrade(&self, planned: &PlannedFault, group: &[Member]) -> bool {
        let run = &self.run;
        run.model().impair(group[0], Impairment::Downgrading, run.now_ns());
        if !run.capabilities().has_linked_tools {
            let roll = || swap(run, planned.id, group, TURN_NS * group.len() as u64);
            let is_done = roll().await;
            run.sleep_until(run.now_ns() + planned.duration_ns).await;
            return is_done && roll().await;
        }
        if !self.request_downgrade(DowngradeAction::Enable).await {
            return false;
        }
        for member in group {
            self.check_downgrade_enabled(*member).await;
            if !self.await_downgraded_storage(*member).await {
                return false;
            }
        }
        let mut is_done = false;
        for member in group {
            is_done |= self.replace_binary(*member, true).await;
        }
        run.sleep_until(run.now_ns() + planned.duration_ns).await;
        for member in group {
            self.replace_binary(*member, false).await;
        }
        if self.request_downgrade(DowngradeAction::Cancel).await {
            run.model().restore(group[0], Impairment::Downgrading, run.now_ns());
        }
        is_done
    }

    fn has_time(&self) -> bool {
        self.run.now_ns() + SECOND < self.run.spec.duration_ns
    }

    /// Enables or cancels the downgrade, and retries until that is confirmed. Returns `false` if it never is.
    async fn request_downgrade(&self, action: DowngradeAction) -> bool {
        for at in self.run.model().endpoints().into_iter().cycle().take_while(|_| self.has_time()) {
            let response = self.client.downgrade(at, action, EARLIER, SECOND).await;
            match response.map_err(|status| status.code()) {
                // `FailedPrecondition` means that an earlier attempt succeeded.
                Ok(_) | Err(Code::FailedPrecondition) => return true,
                Err(Code::Unimplemented) => break,
                Err(_) => self.client.pause(SECOND / 10).await,
            }
        }
        false
    }

    /// Checks that a member rejects a second downgrade while one is enabled.
    async fn check_downgrade_enabled(&self, at: Member) {
        match self.client.downgrade(at, DowngradeAction::Validate, EARLIER, SECOND).await {
            Ok(_) => self.run.violate(
                checks::DOWNGRADE_KNOWN,
                [at],
                format!("{at} validated a second downgrade while one is enabled"),
            ),
            Err(status) if status.code() == Code::FailedPrecondition => {
                self.run.count_case(checks::DOWNGRADE_KNOWN);
            }
            Err(_) => {}
        }
    }

    /// Waits until a member has a leader and reports the downgraded storage version.
    async fn await_downgraded_storage(&self, member: Member) -> bool {
        while self.has_time() {
            let status = self.client.status(member, SECOND).await;
            if status
                .is_ok_and(|reported| reported.storage_version == EARLIER && reported.leader != 0)
            {
                self.check_wal_format(member);
                return true;
            }
            self.client.pause(SECOND / 10).await;
        }
        false
    }

    /// Restarts a member with the previous or the current version, and waits until it has a leader again.
    async fn replace_binary(&self, member: Member, is_earlier: bool) -> bool {
        let (run, from_ns) = (&self.run, self.run.now_ns());
        if !self.has_time() || !run.cluster.take_down(member, self.fault) {
            return false;
        }
        run.ledger.restarted(member, from_ns, from_ns + DOWN.as_nanos() as u64);
        self.check_wal_format(member);
        run.cluster.set_program(member, is_earlier);
        run.sleep(DOWN).await;
        run.cluster.release(member, self.fault);
        self.await_downgraded_storage(member).await
    }

    /// Checks that a member that reported the downgraded version has no recycled WAL segment, cached or durable.
    fn check_wal_format(&self, member: Member) {
        let (disk, mut newer) = (&self.run.environment.disk, None);
        let mut look = |segments: &[Segment<'_>]| {
            let found =
                segments.iter().find(|(.., bytes)| self.run.tools().is_recycled_segment(bytes));
            newer = newer.or(found.map(|(number, ..)| *number));
        };
        disk.readable_log(member, &mut look);
        disk.log(member, &mut look);
        self.run.count_case(checks::DOWNGRADE_FORMAT);
        if let Some(number) = newer {
            let reported = format!("{member} reported storage version {EARLIER}");
            self.run.violate(
                checks::DOWNGRADE_FORMAT, [member],
                format!("{reported}, but its WAL segment {number} is recycled, which that version cannot read"),
            );
        }
    }
}
