//! A member starts with a quota that its store is over. The member refuses a put and raises the alarm NOSPACE. Then
//! the operator takes the quota away and disarms the alarm, and puts succeed again.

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

/// The proposal of an alarm may get lost. A member is wrong when it is wrong so often in a row.
const TRIES: u32 = 4;

/// Longer than a member waits for its own proposal.
const PATIENCE_NS: u64 = 30_000 * MILLISECOND_NS;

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
        // The judge believes no refusal for want of space, so the last calls of the traffic have to be over.
        let over_ns = run.plan.duration_ns + attempt.call_ns();
        run.sleep(Duration::from_nanos(over_ns.saturating_sub(run.environment.now_ns()))).await;
        // The store is not empty after this put.
        attempt.recover(client, vec![at]).await?;
        let from_ns = run.environment.now_ns();
        restart(run, at, Some(1));
        let id = attempt.id_once_current(client, at).await?;
        for number in 1..=TRIES {
            let Some(wrong) = complaint(client, at, id).await else { break };
            if number == TRIES {
                run.broken(checks::QUOTA, format!("{at} {wrong}"));
            }
        }
        restart(run, at, None);
        attempt.restart_deadline();
        let disarm = AlarmAction::Deactivate;
        while client.alarm(at, disarm, AlarmType::Nospace, id, PATIENCE_NS).await.is_err() {
            if attempt.late() {
                return Err(format!("{at} does not disarm its alarm"));
            }
            client.pause(RETRY_NS).await;
        }
        // Whoever has not applied that yet still refuses puts.
        for member in &members {
            attempt.id_once_current(client, *member).await?;
        }
        run.exempt_since(&members, from_ns);
        attempt.recover(client, vec![at]).await
    }
}

impl Attempt<'_> {
    /// Waits until the member has applied all that is committed. Gives back the member's id.
    async fn id_once_current(&self, client: &Client, at: Member) -> Result<u64, String> {
        let until_ns = self.run.environment.now_ns() + self.run.plan.converge_ns;
        while self.run.environment.now_ns() < until_ns {
            if let Ok(listed) = client.member_list(at, true, self.call_ns()).await {
                return Ok(listed.header.unwrap_or_default().member_id);
            }
            client.pause(RETRY_NS).await;
        }
        Err(format!("{at} does not list the members after a change of quota"))
    }
}

/// Kills a member, and starts the member with this quota.
fn restart(run: &RunContext, member: Member, quota_bytes: Option<u64>) {
    run.cluster.set_quota(member, quota_bytes);
    if run.cluster.kill(member, RESTART) {
        run.cluster.release(member, RESTART);
    }
}

/// What the member does wrong in one try.
async fn complaint(client: &Client, at: Member, id: u64) -> Option<&'static str> {
    match client.put_in_vain(at, PATIENCE_NS).await {
        Ok(()) => {
            client.recorder().looked(checks::QUOTA);
            return Some("took a put over its quota");
        }
        Err(status) if status.code() == Code::ResourceExhausted => {}
        Err(_) => return None,
    }
    let listed = client.alarm(at, AlarmAction::Get, AlarmType::Nospace, 0, PATIENCE_NS).await;
    let is_raised = listed.ok()?.alarms.iter().any(|alarm| alarm.member_id == id);
    client.recorder().looked(checks::QUOTA);
    (!is_raised).then_some("refused a put over its quota, and lists no alarm of its own")
}
