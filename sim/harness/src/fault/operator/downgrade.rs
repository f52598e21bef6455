//! An operator downgrades members one by one, and upgrades them again (`server/README.md`, "Another version").
//!
//! A run has one program. The *earlier program* is that one without recycled segments. The real one refuses a log that
//! has any, so the operator looks at the disk in its place.

use std::time::Duration;

use mettle_api::etcdserverpb::downgrade_request::DowngradeAction;
use mettle_scenarios::checks;
use mettle_scenarios::plan::PlannedFault;
use mettle_server::wal;
use tonic::Code;

use super::{Operator, SECOND_NS};
use crate::member::Member;
use crate::observe::{Media as _, Segment};
use crate::run_context::RunContext;
use crate::stream::FaultId;

/// The storage version of the earlier program.
const EARLIER: &str = "3.6.0";
/// How long a member is down while its program is replaced.
const DOWN: Duration = Duration::from_millis(200);

/// Why there is no downgrade now, if there is none.
pub(super) fn objection(run: &RunContext, planned: &PlannedFault) -> Option<&'static str> {
    let faults = || run.plan.faults.iter();
    if faults().any(|other| other.fault.damages()) {
        return Some("a member may lose the disk that it has said to be downgraded");
    }
    let is_second = faults().any(|other| other.fault == planned.fault && other.id < planned.id);
    is_second.then_some("a late call of the first downgrade could cancel this one")
}

impl Operator<'_> {
    /// Answers whether a member was downgraded. The operator stops wherever the end of the traffic finds the cluster.
    pub(super) async fn downgrade(&self, planned: &PlannedFault, group: &[Member]) -> bool {
        let (run, fault) = (self.run, FaultId(planned.id));
        if !self.switches(DowngradeAction::Enable).await {
            return false;
        }
        for member in group {
            self.knows_downgrade(*member).await;
            if !self.tells_earlier_storage(*member).await {
                return false;
            }
        }
        let mut is_done = false;
        for member in group {
            is_done |= self.replace_program(*member, fault, true).await;
        }
        run.sleep_until(run.environment.now_ns() + planned.duration_ns).await;
        for member in group {
            self.replace_program(*member, fault, false).await;
        }
        self.switches(DowngradeAction::Cancel).await;
        is_done
    }

    fn has_time(&self) -> bool {
        self.run.environment.now_ns() + SECOND_NS < self.run.plan.duration_ns
    }

    /// Enables or cancels, until that is certain.
    async fn switches(&self, action: DowngradeAction) -> bool {
        for at in Member::all(self.run.plan.members).cycle().take_while(|_| self.has_time()) {
            let answer = self.client.downgrade(at, action, EARLIER, SECOND_NS).await;
            match answer.map_err(|status| status.code()) {
                // The refusal says that an earlier call has done it.
                Ok(_) | Err(Code::FailedPrecondition) => return true,
                Err(Code::Unimplemented) => break,
                Err(_) => self.client.pause(SECOND_NS / 10).await,
            }
        }
        false
    }

    /// No member allows a second downgrade.
    async fn knows_downgrade(&self, at: Member) {
        match self.client.downgrade(at, DowngradeAction::Validate, EARLIER, SECOND_NS).await {
            Ok(_) => {
                self.run.broken(checks::DOWNGRADE_KNOWN, format!("{at} would allow another one"))
            }
            Err(status) if status.code() == Code::FailedPrecondition => {
                self.run.looked(checks::DOWNGRADE_KNOWN)
            }
            Err(_) => {}
        }
    }

    /// Waits until a member follows a leader, and says that the earlier program can read its storage.
    async fn tells_earlier_storage(&self, member: Member) -> bool {
        while self.has_time() {
            let status = self.client.status(member, SECOND_NS).await;
            if status.is_ok_and(|told| told.storage_version == EARLIER && told.leader != 0) {
                self.judge_log(member);
                return true;
            }
            self.client.pause(SECOND_NS / 10).await;
        }
        false
    }

    /// Restarts a member with one of the two programs, and waits until the member is back.
    async fn replace_program(&self, member: Member, fault: FaultId, is_earlier: bool) -> bool {
        let (run, from_ns) = (self.run, self.run.environment.now_ns());
        if !self.has_time() || !run.cluster.take_down(member, fault) {
            return false;
        }
        run.ledger.restarted(member, from_ns, from_ns + DOWN.as_nanos() as u64);
        self.judge_log(member);
        run.cluster.set_program(member, is_earlier);
        run.sleep(DOWN).await;
        run.cluster.release(member, fault);
        self.tells_earlier_storage(member).await
    }

    /// A member has told the earlier storage version. That holds from then on, with or without a power loss.
    fn judge_log(&self, member: Member) {
        let (disk, mut newer) = (&self.run.environment.disk, None);
        let mut look = |segments: &[Segment<'_>]| {
            let found = segments.iter().find(|(.., bytes)| wal::is_recycled(bytes));
            newer = newer.or(found.map(|(number, ..)| *number));
        };
        disk.readable_log(member, &mut look);
        disk.log(member, &mut look);
        self.run.looked(checks::DOWNGRADE_FORMAT);
        if let Some(number) = newer {
            let told = format!("{member} has told storage version {EARLIER}");
            self.run.broken(
                checks::DOWNGRADE_FORMAT,
                format!("{told}, and its segment {number} is recycled"),
            );
        }
    }
}
