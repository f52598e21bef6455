//! Directed test: a member restarts with a quota that its store exceeds. It must reject a put and raise NOSPACE.
//!
//! After the quota is removed and the alarm is disarmed, puts must succeed again.

use crate::outcome::Miss;
use mettle_api::etcdserverpb::AlarmType;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use tonic::Code;

use super::prelude::*;

/// This many consecutive failures are a violation. A single alarm proposal may be lost.
const TRIES: u32 = 4;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, members) = (test.run, test.members());
    test.require_all()?;
    let at = test.pick(&test.members())?;
    // Wait for the workload's last calls to finish, because the checker would treat a no-space error as a
    // violation.
    run.wait_until(run.last_call_ends_ns()).await;
    // This put ensures that the store is not empty.
    test.recover(client, vec![at]).await?;
    let from_ns = run.now_ns();
    run.cluster.set_quota(at, Some(1));
    test.restart(at);
    let id = id_once_current(test, client, at).await?;
    for number in 1..=TRIES {
        let Some(wrong) = find_violation(client, at, id).await else { break };
        if number == TRIES {
            run.violate(checks::QUOTA, [at], format!("{at} {wrong}"));
        }
    }
    run.cluster.set_quota(at, None);
    test.restart(at);
    test.restart_deadline();
    let disarm = AlarmAction::Deactivate;
    while client.alarm(at, disarm, AlarmType::Nospace, id, TIMEOUT_NS).await.is_err() {
        let reason = format!("{at} failed to disarm its NOSPACE alarm");
        test.retry(client, [at], reason).await?;
    }
    // A member rejects puts until it has applied the entry that disarms the alarm.
    for member in &members {
        id_once_current(test, client, *member).await?;
    }
    run.exempt_all_since(from_ns);
    test.recover(client, vec![at]).await
}

/// Waits until the member has applied all committed entries, and returns its id.
async fn id_once_current(test: &Test<'_>, client: &Client, at: Member) -> Result<u64, Miss> {
    let until_ns = test.run.now_ns() + test.run.spec.converge_ns;
    while test.run.now_ns() < until_ns {
        if let Ok(listed) = client.member_list(at, true, test.call_ns()).await {
            return Ok(listed.header.unwrap_or_default().member_id);
        }
        client.pause(RETRY_NS).await;
    }
    Err(Miss::on(
        [at],
        format!("MemberList kept failing at {at} after a restart with a different quota"),
    ))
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
