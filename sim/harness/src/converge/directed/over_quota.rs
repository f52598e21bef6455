//! Directed test: a member restarts with a quota that its store exceeds. It must reject a put and raise NOSPACE.
//!
//! After the quota is removed and the alarm is disarmed, puts must succeed again.

use std::time::Duration;

use mettle_api::etcdserverpb::AlarmType;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;
use tonic::Code;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, RETRY_NS, Script};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const RESTART: FaultId = FaultId(DirectedTest::OverQuota.id());

/// This many consecutive failures are a violation. A single alarm proposal may be lost.
const TRIES: u32 = 4;

/// Client timeout. It exceeds the server's own proposal timeout.
const TIMEOUT_NS: u64 = 30_000 * MILLISECOND_NS;

pub(super) struct OverQuota;

impl Script for OverQuota {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, attempt.members());
        if !attempt.has_all_members() {
            return Ok(());
        }
        let at = members[stream.below(members.len() as u64) as usize];
        // Wait for the workload's last calls to finish, because the checker would treat a no-space error as a
        // violation.
        let over_ns = run.plan.duration_ns + attempt.call_ns();
        run.sleep(Duration::from_nanos(over_ns.saturating_sub(run.environment.now_ns()))).await;
        // This put ensures that the store is not empty.
        attempt.recover(client, vec![at]).await?;
        let from_ns = run.environment.now_ns();
        restart(run, at, Some(1));
        let id = attempt.id_once_current(client, at).await?;
        for number in 1..=TRIES {
            let Some(wrong) = find_violation(client, at, id).await else { break };
            if number == TRIES {
                run.broken(checks::QUOTA, format!("{at} {wrong}"));
            }
        }
        restart(run, at, None);
        attempt.restart_deadline();
        let disarm = AlarmAction::Deactivate;
        while client.alarm(at, disarm, AlarmType::Nospace, id, TIMEOUT_NS).await.is_err() {
            if attempt.late() {
                return Err(format!("{at} failed to disarm its NOSPACE alarm"));
            }
            client.pause(RETRY_NS).await;
        }
        // A member rejects puts until it has applied the entry that disarms the alarm.
        for member in &members {
            attempt.id_once_current(client, *member).await?;
        }
        run.exempt_since(&members, from_ns);
        attempt.recover(client, vec![at]).await
    }
}

impl Attempt<'_> {
    /// Waits until the member has applied all committed entries, and returns its id.
    async fn id_once_current(&self, client: &Client, at: Member) -> Result<u64, String> {
        let until_ns = self.run.environment.now_ns() + self.run.plan.converge_ns;
        while self.run.environment.now_ns() < until_ns {
            if let Ok(listed) = client.member_list(at, true, self.call_ns()).await {
                return Ok(listed.header.unwrap_or_default().member_id);
            }
            client.pause(RETRY_NS).await;
        }
        Err(format!("MemberList kept failing at {at} after a restart with a different quota"))
    }
}

/// Kills a member and restarts it with the given quota.
fn restart(run: &RunContext, member: Member, quota_bytes: Option<u64>) {
    run.cluster.set_quota(member, quota_bytes);
    if run.cluster.kill(member, RESTART) {
        run.cluster.release(member, RESTART);
    }
}

/// Runs one attempt, and returns what the member did wrong, if anything.
async fn find_violation(client: &Client, at: Member, id: u64) -> Option<&'static str> {
    match client.put_in_vain(at, TIMEOUT_NS).await {
        Ok(()) => {
            client.recorder().looked(checks::QUOTA);
            return Some("accepted a put although it exceeded its quota");
        }
        Err(status) if status.code() == Code::ResourceExhausted => {}
        Err(_) => return None,
    }
    let listed = client.alarm(at, AlarmAction::Get, AlarmType::Nospace, 0, TIMEOUT_NS).await;
    let is_raised = listed.ok()?.alarms.iter().any(|alarm| alarm.member_id == id);
    client.recorder().looked(checks::QUOTA);
    (!is_raised).then_some("rejected a put for exceeding its quota, but raised no NOSPACE alarm")
}
